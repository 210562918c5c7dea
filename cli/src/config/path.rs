//! Values that are file system paths.

use std::path::{Path, PathBuf};

use super::value::{Caveat, Parse, Raw};

impl Parse for PathBuf {
    fn expects() -> String {
        "a path".into()
    }

    fn parse(raw: &Raw) -> Result<Self, String> {
        String::parse(raw).map(|text| expand_home(Path::new(&text)))
    }

    fn print(&self) -> String {
        self.to_string_lossy().into_owned().print()
    }

    fn caveat(raw: &Raw) -> Option<Caveat> {
        let text = raw.text()?;
        let is_literal = text.starts_with(['~', '$']) && Self::parse(raw).ok()?.is_relative();
        (is_literal || text.contains("${")).then(|| {
            let path = std::path::absolute(text).unwrap_or_else(|_| text.into());
            Caveat::Surprising(format!(
                "{} is not expanded and means {}: write the full path",
                raw.describe(),
                path.display()
            ))
        })
    }
}

/// Expands a leading `~/`, unless the literal path exists: release 0.1.0 created a directory
/// named `~`, which holds such a node's secret and state.
pub(super) fn expand_home(path: &Path) -> PathBuf {
    let rest = path.strip_prefix("~").ok().filter(|_| !path.exists());
    rest.and_then(|rest| Some(std::env::home_dir()?.join(rest)))
        .unwrap_or_else(|| path.to_path_buf())
}
