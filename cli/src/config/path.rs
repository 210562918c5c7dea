//! Values that are file system paths.

use std::path::{Path, PathBuf};

use super::screen::Content;
use super::value::{Parse, Raw};

/// Where systemd puts the files of `LoadCredential=`.
const CREDENTIALS: &str = "CREDENTIALS_DIRECTORY";
/// The longest path that Linux accepts.
const BYTES_MAX: usize = 4095;

impl Parse for PathBuf {
    const CONTENT: Content = Content::Path;

    fn expects() -> String {
        "a path".into()
    }

    fn parse(raw: &Raw) -> Result<Self, String> {
        if raw.text().is_some_and(|text| text.contains("-----BEGIN")) {
            return Err("give the name of a file, not its content".into());
        }
        let text = String::parse(raw)?;
        if matches!(raw, Raw::Word(_)) && text.trim() != text {
            return Err("it begins or ends with white space: remove that".into());
        }
        if text.len() > BYTES_MAX {
            return Err(format!("the limit is {BYTES_MAX} bytes"));
        }
        let directory = || std::env::var_os(CREDENTIALS).filter(|it| !it.is_empty());
        let expanded = credential(&text).and_then(|name| Some(Path::new(&directory()?).join(name)));
        Ok(expanded.unwrap_or_else(|| expand_home(Path::new(&text))))
    }

    fn print(&self) -> String {
        self.to_string_lossy().into_owned().print()
    }

    fn caveat(raw: &Raw) -> Option<String> {
        let text = raw.text()?;
        if credential(text).is_some() {
            let message = format!(
                "${CREDENTIALS} is not set: systemd sets it for a service with LoadCredential="
            );
            let is_unset = Self::parse(raw).ok()? == Path::new(text);
            return is_unset.then_some(message);
        }
        let is_literal = text.starts_with(['~', '$']) && Self::parse(raw).ok()?.is_relative();
        (is_literal || text.contains("${")).then(|| {
            let path = std::path::absolute(text).unwrap_or_else(|_| text.into());
            format!(
                "{} is not expanded and means {}: write the full path",
                raw.describe(),
                path.display()
            )
        })
    }
}

/// The rest of a path that starts with the variable [`CREDENTIALS`], with or without braces.
fn credential(path: &str) -> Option<&str> {
    let (variable, name) = path.strip_prefix('$')?.split_once('/')?;
    let braced = variable.strip_circumfix('{', '}');
    (braced.unwrap_or(variable) == CREDENTIALS).then_some(name.trim_start_matches('/'))
}

/// Expands a leading `~/`, unless the literal path exists: a node may have its secret and state in a
/// directory named `~`.
pub(super) fn expand_home(path: &Path) -> PathBuf {
    let rest = path.strip_prefix("~").ok().filter(|_| !path.exists());
    rest.and_then(|rest| Some(std::env::home_dir()?.join(rest)))
        .unwrap_or_else(|| path.to_path_buf())
}
