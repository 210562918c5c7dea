//! The JSON of credentials and secret rotation. It holds fingerprints, never a secret.

use std::time::{Duration, SystemTime};

use convoke::security::{CredentialStatus, Obstacle, Progress, Rotated, RotationError};
use convoke_core::NodeName;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::rfc3339;

/// A running member's credentials, or why they are unknown.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub(crate) struct MemberCredentials {
    #[schema(value_type = String)]
    pub(crate) name: NodeName,
    pub(crate) credentials: Option<Credentials>,
    pub(crate) error: Option<String>,
}

/// What a node presents and accepts.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub(crate) struct Credentials {
    /// What it presents: `secret` or `pki`.
    pub(crate) mode: String,
    /// Fingerprints of the secrets that it accepts, the active one first.
    pub(crate) secrets: Vec<String>,
    /// Whether a rotation can rewrite its secret file.
    pub(crate) secret_writable: bool,
    /// Fingerprints of the CAs that it trusts.
    pub(crate) authorities: Vec<String>,
    /// The CA that its certificate chains to.
    pub(crate) issuer: Option<String>,
    /// When the first certificate of its chain expires.
    pub(crate) expires: Option<String>,
    /// The number of entries in its revocation lists.
    pub(crate) revoked: u64,
    /// Why its changed files cannot be loaded.
    pub(crate) reload_error: Option<String>,
}

/// `POST /v1/secret/rotate`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct RotateRequest {
    /// Continue without members that cannot take part, which locks them out.
    #[serde(default)]
    pub(crate) force: bool,
}

/// The latest rotation that this process has led.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub(crate) struct Rotation {
    pub(crate) state: RotationState,
    /// The stages begun so far, in order.
    pub(crate) stages: Vec<RotationStage>,
    /// The new secret's fingerprint, once the rotation is done.
    pub(crate) fingerprint: Option<String>,
    /// Whether secrets of an interrupted rotation were retired too.
    pub(crate) resumed: bool,
    /// Members that are locked out: reaped ones, and those that a forced rotation left out.
    pub(crate) skipped: Vec<RotationObstacle>,
    /// Why further members, whose names are not known, may be locked out.
    #[serde(default)]
    pub(crate) warnings: Vec<String>,
    /// Why the rotation failed.
    pub(crate) error: Option<String>,
    /// The members that made it fail.
    pub(crate) blocked: Vec<RotationObstacle>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub(crate) enum RotationState {
    #[default]
    None,
    Done,
    Failed,
    // A command also reads a state of a later release as this one.
    #[serde(other)]
    Running,
}

#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub(crate) struct RotationStage {
    /// `check`, `install`, `switch` or `retire`.
    pub(crate) stage: String,
    pub(crate) done: usize,
    pub(crate) members: usize,
}

/// A member that cannot take part in a rotation.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub(crate) struct RotationObstacle {
    #[schema(value_type = String)]
    pub(crate) name: NodeName,
    pub(crate) reason: String,
    /// Whether it is no longer in the member list, as after autoclean.
    #[serde(default)]
    pub(crate) reaped: bool,
}

impl From<CredentialStatus> for Credentials {
    fn from(status: CredentialStatus) -> Self {
        let time = |seconds| SystemTime::UNIX_EPOCH.checked_add(Duration::from_secs(seconds));
        let expires = status.certificate.as_ref().and_then(|it| time(it.expires));
        Self {
            mode: status.mode.to_string(),
            secrets: status.secrets,
            secret_writable: status.secret_writable,
            authorities: status.authorities,
            issuer: status.certificate.map(|it| it.authority),
            expires: expires.map(rfc3339),
            revoked: status.revoked,
            reload_error: status.reload_error,
        }
    }
}

impl Rotation {
    pub(crate) fn advance(&mut self, progress: Progress) {
        let stage = progress.stage.to_string();
        self.stages.retain(|earlier| earlier.stage != stage);
        self.stages.push(RotationStage {
            stage,
            done: progress.done,
            members: progress.members,
        });
    }

    pub(crate) fn end(&mut self, outcome: Result<Rotated, RotationError>) {
        let convert = |obstacles: Vec<Obstacle>| {
            let each = |it: Obstacle| RotationObstacle {
                name: it.node,
                reason: it.reason,
                reaped: it.reaped,
            };
            obstacles.into_iter().map(each).collect()
        };
        match outcome {
            Ok(rotated) => {
                self.state = RotationState::Done;
                self.fingerprint = Some(rotated.fingerprint);
                self.resumed = rotated.resumed;
                self.skipped = convert(rotated.skipped);
                self.warnings = rotated.warnings;
            }
            Err(error) => {
                self.state = RotationState::Failed;
                self.error = Some(error.to_string());
                if let RotationError::Blocked { obstacles, .. } = error {
                    self.blocked = convert(obstacles);
                }
            }
        }
    }
}
