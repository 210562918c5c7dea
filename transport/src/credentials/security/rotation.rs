//! The progress and outcome of a secret rotation.

use std::fmt;

use convoke_core::NodeName;
use thiserror::Error;

/// How many members an error message names.
const NAMED_MAX: usize = 20;

/// A stage of a rotation. Each ends on all members before the next begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Stage {
    /// Every member is asked whether it can take part. Nothing changes.
    Check,
    /// Members store the new secret and accept it.
    Install,
    /// Members authenticate with the new secret.
    Switch,
    /// Members delete all other secrets.
    Retire,
}

/// How far a rotation has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Progress {
    /// The current stage.
    pub stage: Stage,
    /// Members that have completed it.
    pub done: usize,
    /// Members that take part.
    pub members: usize,
}

/// A member that cannot take part in a rotation.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Obstacle {
    /// The member.
    pub node: NodeName,
    /// Why it cannot take part, and what to do. May contain text from that member.
    pub reason: String,
    /// Whether it is no longer in the member list, as after autoclean.
    pub reaped: bool,
}

/// A completed rotation.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Rotated {
    /// The fingerprint of the new secret.
    pub fingerprint: String,
    /// How many members have it.
    pub members: usize,
    /// Whether members still held secrets of an interrupted rotation, which are now retired too.
    pub resumed: bool,
    /// Reaped members, and those that a forced rotation left out. They are locked out until they get
    /// the new secret.
    pub skipped: Vec<Obstacle>,
    /// Reasons why further members, whose names are not known, may be locked out.
    pub warnings: Vec<String>,
}

/// Why a rotation stopped. The members that took part can still authenticate each other, and
/// another rotation, started on any of them, completes the work.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum RotationError {
    /// Some members cannot complete a stage.
    #[error("the rotation stopped at the {stage} stage, and {}:{}", consequence(*stage), list(obstacles))]
    Blocked {
        /// The stage.
        stage: Stage,
        /// The members, sorted by name.
        obstacles: Vec<Obstacle>,
    },
    /// The local node cannot lead a rotation now.
    #[error("cannot rotate the secret: {0}")]
    Refused(String),
}

fn consequence(stage: Stage) -> &'static str {
    match stage {
        Stage::Check => "nothing was changed",
        Stage::Install | Stage::Switch => "no secret was retired",
        Stage::Retire => "these members may still accept the old secret",
    }
}

fn list(obstacles: &[Obstacle]) -> String {
    let named = obstacles.iter().take(NAMED_MAX);
    let mut text: String = named.map(|obstacle| format!("\n  {obstacle}")).collect();
    if obstacles.len() > NAMED_MAX {
        text += &format!("\n  and {} more", obstacles.len() - NAMED_MAX);
    }
    text
}

impl fmt::Display for Obstacle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.node, self.reason)
    }
}

impl fmt::Display for Stage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Self::Check => "check",
            Self::Install => "install",
            Self::Switch => "switch",
            Self::Retire => "retire",
        })
    }
}
