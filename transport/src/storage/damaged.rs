//! Keeps a damaged file as `<name>.damaged`, then `<name>.damaged.2`, and so on.
//!
//! A name is reused only for identical content, so repeated starts neither overwrite an earlier copy
//! nor add duplicates. The functions block.

use std::fs;
use std::path::Path;

use super::whole_file;
use crate::error::{StoreError, failed};
use crate::host::excerpt;
use crate::host::warning::Warning;

/// Renames a damaged file whose content is `bytes`. A rename needs no free disk space. The warning
/// ends with `consequence`.
pub(super) fn set_aside(
    dir: &Path,
    name: &str,
    bytes: &[u8],
    cause: &str,
    consequence: &str,
) -> Result<Warning, StoreError> {
    let (path, aside) = (dir.join(name), name_for(dir, name, bytes));
    fs::rename(&path, dir.join(&aside)).map_err(failed("set aside", &path))?;
    // Log now: the node's start may still fail, and the returned warning would then be lost.
    tracing::warn!("renamed the damaged file {} to {aside}", path.display());
    let state = match bytes {
        [] => "empty".to_owned(),
        _ => format!("damaged ({})", excerpt::message(cause)),
    };
    let path = path.display();
    Ok(Warning::DamagedFile {
        message: format!("{path} was {state} and was renamed to {aside}: {consequence}"),
        copy: dir.join(aside),
    })
}

/// Copies a damaged file whose intact part stays in use. Returns the name of the copy.
pub(super) fn copy(dir: &Path, name: &str, bytes: &[u8]) -> Result<String, StoreError> {
    let aside = name_for(dir, name, bytes);
    if !dir.join(&aside).exists() {
        whole_file::replace(dir, &aside, [bytes])?;
    }
    Ok(aside)
}

/// The name under which a damaged file with this content is kept.
pub(super) fn name_for(dir: &Path, name: &str, bytes: &[u8]) -> String {
    let is_usable = |aside: &String| {
        let path = dir.join(aside);
        let Ok(file) = fs::symlink_metadata(&path) else {
            return true;
        };
        file.is_file()
            && file.len() == bytes.len() as u64
            && fs::read(&path).is_ok_and(|kept| kept == bytes)
    };
    let mut names = (1..=u64::MAX).map(|number| match number {
        1 => format!("{name}.damaged"),
        _ => format!("{name}.damaged.{number}"),
    });
    names.find(is_usable).expect("a directory is finite")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_distinct_content_is_kept_once() {
        let dir = tempfile::tempdir().unwrap();
        let dir = dir.path();
        for bytes in [b"one", b"two", b"one"] {
            fs::write(dir.join("f"), bytes).unwrap();
            set_aside(dir, "f", bytes, "cause", "consequence").unwrap();
        }
        assert_eq!(copy(dir, "f", b"two").unwrap(), "f.damaged.2");
        assert_eq!(copy(dir, "f", b"six").unwrap(), "f.damaged.3");
        let kept = ["f.damaged", "f.damaged.2", "f.damaged.3"];
        let kept = kept.map(|name| fs::read(dir.join(name)).unwrap());
        assert_eq!(kept, [b"one", b"two", b"six"]);
        assert_eq!(fs::read_dir(dir).unwrap().count(), 3);
    }
}
