//! One member's part in a secret rotation. Every step can be repeated.
//!
//! Only the most recently installed secret can be activated, and nothing is retired while a newer
//! one is installed. So if two rotations run concurrently, at most one proceeds, and neither splits
//! the cluster.

use serde::{Deserialize, Serialize};
use thiserror::Error;

use crate::identity::fingerprint;
use crate::secret::{Keyring, SECRETS_MAX, Secret};
use crate::security::CredentialStatus;

/// A rotation step, sent by RPC. Only `Install` carries a secret; every string is a fingerprint.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Step {
    Install {
        #[serde(with = "text")]
        secret: Secret,
        /// The secrets that are active on some member. If the keyring is full, the other secrets
        /// are dropped.
        in_use: Vec<String>,
    },
    Switch(String),
    Retire(String),
}

/// Sent by RPC. Each error message is worded to follow the member's name.
#[derive(Clone, Debug, PartialEq, Eq, Error, Serialize, Deserialize)]
pub(crate) enum StepError {
    #[error("has no writable secret file: rotate by editing the file, as the manual describes")]
    NoFile,
    #[error(
        "does not have this rotation's secret as its latest: another rotation has started, or the member has just joined"
    )]
    Superseded,
    #[error("does not list the initiating node as a running member")]
    NotAMember,
    #[error("failed: {0}")]
    Failed(String),
}

impl Step {
    pub(super) fn apply(&self, mut keyring: Keyring) -> Result<Keyring, StepError> {
        let active = fingerprint(keyring.active());
        let next = keyring.next().map(fingerprint);
        match self {
            Self::Install { secret, .. } if keyring.next() == Some(secret) => {}
            Self::Install { secret, .. } if keyring.secrets().contains(secret) => {
                return Err(StepError::Superseded);
            }
            Self::Install { secret, in_use } => {
                if keyring.secrets().len() == SECRETS_MAX {
                    keyring.retain(|secret| in_use.contains(&fingerprint(secret)));
                }
                let installed = keyring.install(secret.clone());
                installed.map_err(|error| StepError::Failed(error.to_string()))?;
            }
            Self::Switch(new) if *new == active => {}
            Self::Switch(new) if Some(new) == next.as_ref() => keyring.activate_next(),
            Self::Retire(new) if *new == active && next.is_none() => keyring.retain(|_| false),
            Self::Switch(_) | Self::Retire(_) => return Err(StepError::Superseded),
        }
        Ok(keyring)
    }

    /// Whether a member with this status has taken the step.
    pub(crate) fn is_done(&self, status: &CredentialStatus) -> bool {
        match self {
            Self::Install { secret, .. } => status.next_secret == Some(fingerprint(secret)),
            Self::Switch(new) => status.secrets.first() == Some(new),
            Self::Retire(new) => status.secrets == [new.as_str()],
        }
    }
}

mod text {
    use serde::{Deserialize, Deserializer, Serializer, de};
    use zeroize::Zeroizing;

    use crate::secret::Secret;

    pub(super) fn serialize<S: Serializer>(secret: &Secret, to: S) -> Result<S::Ok, S::Error> {
        to.serialize_str(&Zeroizing::new(secret.to_text()))
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Secret, D::Error> {
        <&str>::deserialize(from)?
            .parse()
            .map_err(de::Error::custom)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn install(secret: &Secret) -> Step {
        let (secret, in_use) = (secret.clone(), Vec::new());
        Step::Install { secret, in_use }
    }

    #[test]
    fn every_step_can_be_repeated() {
        let (mut keyring, new) = (Keyring::from(Secret::generate()), Secret::generate());
        for step in [
            install(&new),
            Step::Switch(fingerprint(&new)),
            Step::Retire(fingerprint(&new)),
        ] {
            keyring = step.apply(keyring).unwrap();
            assert_eq!(step.apply(keyring.clone()).as_ref(), Ok(&keyring));
        }
        assert_eq!(keyring, Keyring::from(new));
    }

    #[test]
    fn a_newer_rotation_stops_an_older_one() {
        let [old, first, second] = [(); 3].map(|()| Secret::generate());
        let installed = install(&first).apply(old.into()).unwrap();
        let (switch, retire) = (
            Step::Switch(fingerprint(&first)),
            Step::Retire(fingerprint(&first)),
        );
        assert_eq!(retire.apply(installed.clone()), Err(StepError::Superseded));
        let overtaken = install(&second).apply(installed.clone()).unwrap();
        assert_eq!(switch.apply(overtaken.clone()), Err(StepError::Superseded));
        assert_eq!(install(&first).apply(overtaken), Err(StepError::Superseded));
        let overtaken = install(&second)
            .apply(switch.apply(installed).unwrap())
            .unwrap();
        assert_eq!(retire.apply(overtaken), Err(StepError::Superseded));
    }

    #[test]
    fn abandoned_secrets_give_way_and_those_in_use_stay() {
        let [active, elsewhere] = [(); 2].map(|()| Secret::generate());
        let mut keyring = Keyring::new(active.clone(), [elsewhere.clone()]).unwrap();
        for _ in 0..3 * SECRETS_MAX {
            let (secret, in_use) = (Secret::generate(), vec![fingerprint(&elsewhere)]);
            keyring = Step::Install { secret, in_use }.apply(keyring).unwrap();
            assert_eq!(keyring.secrets()[..2], [active.clone(), elsewhere.clone()]);
        }
    }
}
