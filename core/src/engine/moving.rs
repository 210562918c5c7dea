//! What the driver stores about [moves](crate::meeting::Moves) and replaced secrets.

use serde::{Deserialize, Serialize};

use super::Engine;
use crate::formation::SecretState;
use crate::meeting::FormerCluster;

/// What a node stores so that it brings no keys to another cluster. Not a stable API.
#[doc(hidden)]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Separation {
    former: Option<FormerCluster>,
    has_replaced_secret: bool,
}

impl Separation {
    /// Whether there is nothing to store.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

impl Engine {
    /// The state to store, and to pass to [`Engine::restore_separation`] at the next start.
    #[doc(hidden)]
    pub fn separation(&self) -> Separation {
        Separation {
            former: self.moves.former().cloned(),
            has_replaced_secret: self.formation.secret.is_in_doubt(),
        }
    }

    #[doc(hidden)]
    pub fn restore_separation(&mut self, stored: Separation) {
        self.moves.restore(stored.former);
        if stored.has_replaced_secret {
            self.handle_secret_replaced();
        }
    }

    /// Reports that the node has none of the secrets that it last ran with. Until its seeds lead to its
    /// own cluster again, discovery does not take its keys to strangers that have keys too.
    #[doc(hidden)]
    pub fn handle_secret_replaced(&mut self) {
        self.formation.secret = SecretState::Replaced;
    }

    /// How many joins have moved this process alone. Its keys are then to be replaced, even if the
    /// cluster id stays the same.
    #[doc(hidden)]
    pub fn moves(&self) -> u32 {
        self.moves.count()
    }
}
