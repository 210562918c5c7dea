//! The plot's file, which is checked before the simulation and replaced atomically after it.

use std::fs::File;
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use anyhow::Context as _;

use crate::exit::{Code, Exit};

/// Disk space to reserve before a simulation that may take hours. Most plots are smaller.
const ROOM_BYTES: usize = 1 << 20;

/// A path that was writable when it was checked.
#[derive(Debug)]
pub(in crate::commands) struct Target {
    path: PathBuf,
    /// An unnamed file that reserves the space until the plot is written.
    room: File,
}

impl Target {
    /// Checks that a plot can be written to `path`.
    ///
    /// # Errors
    /// If it cannot. An unsuitable path is a usage error.
    pub(in crate::commands) fn new(path: &Path) -> anyhow::Result<Self> {
        let is_svg = path
            .extension()
            .is_some_and(|end| end.eq_ignore_ascii_case("svg"));
        if !is_svg {
            return Err(refused(
                path,
                "plots are SVG: use a file name that ends in .svg",
            ));
        }
        // A symbolic link is kept, and its target is replaced.
        let path = match std::fs::canonicalize(path) {
            Ok(path) if path.is_file() => path,
            Ok(path) if path.is_dir() => {
                return Err(refused(&path, "is a directory: specify a file"));
            }
            Ok(path) => return Err(refused(&path, "not a regular file: choose another path")),
            Err(_) => path.to_path_buf(),
        };
        let room = reserve(folder(&path)).map_err(|error| unwritable(&path, &error))?;
        Ok(Self { path, room })
    }

    /// Writes the plot atomically.
    ///
    /// # Errors
    /// If writing fails. An existing file is then unchanged.
    pub(in crate::commands) fn write(self, svg: &str) -> anyhow::Result<()> {
        let Self { path, room } = self;
        drop(room);
        replace(&path, svg).with_context(|| format!("cannot write the plot to {}", path.display()))
    }
}

fn folder(path: &Path) -> &Path {
    let folder = path
        .parent()
        .filter(|folder| !folder.as_os_str().is_empty());
    folder.unwrap_or(Path::new("."))
}

/// Creates an unnamed file and fills it with zeros. An empty file could be created even on a full disk.
fn reserve(folder: &Path) -> io::Result<File> {
    let mut file = tempfile::tempfile_in(folder)?;
    file.write_all(&vec![0; ROOM_BYTES])?;
    file.flush()?;
    Ok(file)
}

fn replace(path: &Path, svg: &str) -> io::Result<()> {
    let mut file = tempfile::Builder::new()
        .prefix(".convoke-plot-")
        .permissions(readable())
        .tempfile_in(folder(path))?;
    file.write_all(svg.as_bytes())?;
    file.as_file().sync_all()?;
    file.persist(path).map_err(|error| error.error)?;
    Ok(())
}

/// The usual mode of a new file, which the umask then restricts.
fn readable() -> std::fs::Permissions {
    std::os::unix::fs::PermissionsExt::from_mode(0o666)
}

fn refused(path: &Path, why: &str) -> anyhow::Error {
    Exit::error(Code::Usage, format!("--plot {}: {why}", path.display()))
}

fn unwritable(path: &Path, error: &io::Error) -> anyhow::Error {
    let folder = folder(path).display();
    match error.kind() {
        io::ErrorKind::NotFound => refused(
            path,
            &format!("directory {folder} does not exist: create it, or choose another path"),
        ),
        io::ErrorKind::NotADirectory => refused(
            path,
            &format!("{folder} is not a directory: choose another path"),
        ),
        io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => Exit::error(
            Code::Refused,
            format!(
                "--plot {}: not enough space in {folder}: free some, or choose another directory",
                path.display()
            ),
        ),
        _ => Exit::error(
            Code::Refused,
            format!(
                "--plot {}: cannot write to {folder}: {error}",
                path.display()
            ),
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::PermissionsExt as _;

    #[test]
    fn a_plot_replaces_what_was_there_and_leaves_nothing_else_behind() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("a.svg");
        for text in ["first", "second, and longer"] {
            Target::new(&path).unwrap().write(text).unwrap();
            assert_eq!(std::fs::read_to_string(&path).unwrap(), text);
        }
        assert_eq!(std::fs::read_dir(folder.path()).unwrap().count(), 1);
        let mode = std::fs::metadata(&path).unwrap().permissions().mode();
        assert_eq!(mode & 0o400, 0o400, "its owner can read it");
    }

    #[test]
    fn checking_the_path_creates_no_file() {
        let folder = tempfile::tempdir().unwrap();
        drop(Target::new(&folder.path().join("a.svg")).unwrap());
        assert_eq!(std::fs::read_dir(folder.path()).unwrap().count(), 0);
    }

    #[test]
    fn a_link_stays_a_link() {
        let folder = tempfile::tempdir().unwrap();
        let (file, link) = (folder.path().join("a.svg"), folder.path().join("b.svg"));
        std::fs::write(&file, "old").unwrap();
        std::os::unix::fs::symlink(&file, &link).unwrap();
        Target::new(&link).unwrap().write("new").unwrap();
        assert_eq!(std::fs::read_to_string(&file).unwrap(), "new");
        assert!(link.is_symlink());
    }

    #[test]
    fn an_unsuitable_path_is_refused_with_the_reason() {
        let folder = tempfile::tempdir().unwrap();
        std::fs::create_dir(folder.path().join("dir.svg")).unwrap();
        std::fs::write(folder.path().join("file"), "").unwrap();
        std::os::unix::fs::symlink("/dev/full", folder.path().join("full.svg")).unwrap();
        for (name, expected) in [
            ("a.png", "ends in .svg"),
            ("svg", "ends in .svg"),
            ("dir.svg", "is a directory"),
            ("none/a.svg", "does not exist"),
            ("file/a.svg", "is not a directory"),
            ("full.svg", "not a regular file"),
        ] {
            let error = Target::new(&folder.path().join(name)).expect_err(name);
            assert!(error.to_string().contains(expected), "{name}: {error}");
            let exit = error.downcast_ref::<Exit>().expect("an exit code");
            assert_eq!(exit.code, Code::Usage, "{name}");
        }
    }
}
