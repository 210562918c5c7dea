//! The accepted instruction counts, and how a new count compares with them.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};

/// The relative increase above which a count is a regression. The counts of one build differ by
/// less than 1% between machines. A new compiler, or a libc with another `memcpy`, changes them by
/// a few percent.
const TOLERANCE: f64 = 0.1;

/// The accepted counts for one CPU architecture.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Accepted {
    /// The compiler version that produced them.
    pub compiler: String,
    /// Instructions per iteration, by path name.
    pub paths: BTreeMap<String, u64>,
}

/// How a count compares with the accepted one.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Verdict {
    /// Within the tolerance.
    Kept {
        /// The relative change.
        change: f64,
    },
    /// Higher by more than the tolerance.
    Dearer {
        /// The accepted count.
        accepted: u64,
        /// The relative change.
        change: f64,
    },
    /// Lower by more than the tolerance, so worth accepting as the new count.
    Cheaper {
        /// The relative change.
        change: f64,
    },
    /// The path has no accepted count.
    Unknown,
}

impl Accepted {
    /// Compares a path's count with the accepted one.
    pub fn judge(&self, path: &str, count: u64) -> Verdict {
        let Some(&accepted) = self.paths.get(path) else {
            return Verdict::Unknown;
        };
        let change = (count as f64 - accepted as f64) / accepted.max(1) as f64;
        if change > TOLERANCE {
            Verdict::Dearer { accepted, change }
        } else if change < -TOLERANCE {
            Verdict::Cheaper { change }
        } else {
            Verdict::Kept { change }
        }
    }
}

impl Verdict {
    /// Whether the check fails: the path has regressed, or has no accepted count.
    pub fn is_bad(self) -> bool {
        matches!(self, Self::Dearer { .. } | Self::Unknown)
    }
}

impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let percent = |change: f64| change * 100.0;
        match *self {
            Self::Kept { change } => write!(f, "{:+.1} %", percent(change)),
            Self::Dearer { accepted, change } => {
                write!(
                    f,
                    "{:+.1} %: REGRESSED from the accepted {accepted}",
                    percent(change)
                )
            }
            Self::Cheaper { change } => {
                write!(f, "{:+.1} %: cheaper, worth accepting", percent(change))
            }
            Self::Unknown => f.write_str("NO ACCEPTED COUNT"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn judge(count: u64) -> Verdict {
        let accepted = Accepted {
            compiler: "rustc".to_owned(),
            paths: [("known".to_owned(), 1000)].into(),
        };
        accepted.judge("known", count)
    }

    #[test]
    fn a_count_may_rise_by_at_most_ten_percent() {
        assert!(!judge(1100).is_bad());
        assert!(judge(1101).is_bad());
        assert_eq!(
            judge(1500).to_string(),
            "+50.0 %: REGRESSED from the accepted 1000"
        );
    }

    #[test]
    fn a_lower_count_is_reported_but_passes() {
        assert_eq!(judge(950).to_string(), "-5.0 %");
        assert_eq!(judge(800).to_string(), "-20.0 %: cheaper, worth accepting");
        assert!(!judge(800).is_bad());
    }

    #[test]
    fn a_path_without_an_accepted_count_fails() {
        assert!(Accepted::default().judge("new", 1).is_bad());
    }
}
