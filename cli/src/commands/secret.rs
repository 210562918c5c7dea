//! `convoke secret`: generates, rotates and fingerprints the cluster secret.

use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _, fchown};
use std::path::Path;

use anyhow::anyhow;
use convoke::secret::Keyring;
use convoke::{Secret, identity};
use rustix::process::geteuid;
use serde_json::json;

use super::{Wanted, block_on, config, print_json, print_result, rotate};
use crate::args::{SecretCommand, StartArgs};

pub(super) fn run(
    command: &SecretCommand,
    wanted: &Wanted,
    out: &mut dyn Write,
) -> anyhow::Result<()> {
    match command {
        SecretCommand::Generate {
            out: file,
            token,
            json,
        } => generate(file.as_deref(), *token, *json, out),
        SecretCommand::Rotate(args) => block_on(rotate::run(args, wanted, out)),
        SecretCommand::Fingerprint { file, json } => show_fingerprint(file.as_deref(), *json, out),
    }
}

fn show_fingerprint(file: Option<&Path>, json: bool, out: &mut dyn Write) -> anyhow::Result<()> {
    let file = match file {
        Some(file) => file.to_path_buf(),
        None => config::load(&StartArgs::default())?
            .settings
            .security
            .secret_path(),
    };
    let keyring = Keyring::load(&file)?;
    let fingerprint = identity::fingerprint(keyring.active());
    print_result(
        out,
        json,
        &json!({"fingerprint": fingerprint}),
        &fingerprint,
    )
}

/// A secret ends with a newline, so that another secret can be appended for a rotation. A token
/// does not: Kubernetes passes a file's bytes on untrimmed, and a header cannot hold a newline.
fn generate(
    file: Option<&Path>,
    is_token: bool,
    json: bool,
    out: &mut dyn Write,
) -> anyhow::Result<()> {
    let name = file.and_then(Path::file_name).unwrap_or_default();
    let (kind, end) = match is_token || name.to_string_lossy().to_lowercase().contains("token") {
        true => ("token", ""),
        false => ("secret", "\n"),
    };
    let text = Secret::generate().to_text() + end;
    let Some(file) = file else {
        if json {
            return print_json(out, &json!({"kind": kind, "value": text.trim_end()}));
        }
        return Ok(out.write_all(text.as_bytes())?);
    };
    write(file, &text).map_err(|error| write_error(file, &error))?;
    let file = file.to_string_lossy();
    let text = format!("Wrote the {kind} to {file} (mode 0600). Copy it to every node.");
    print_result(out, json, &json!({"kind": kind, "file": file}), text)
}

/// An existing file is never overwritten: it may be the only copy of a cluster's secret. The file is written
/// in place, because some volumes cannot rename a draft without the risk of overwriting one.
fn write(file: &Path, text: &str) -> io::Result<()> {
    let directory = std::path::absolute(file)?.with_file_name("");
    let mut options = File::options();
    let created = options
        .write(true)
        .create_new(true)
        .mode(0o600)
        .open(file)?;
    fill(created, &directory, text).inspect_err(|_| {
        let _ = fs::remove_file(file);
    })
}

fn fill(mut created: File, directory: &Path, text: &str) -> io::Result<()> {
    if geteuid().is_root() {
        // A service's own directory has files for that service, which may not run as root.
        let owner = directory.metadata()?;
        // This fails in a user namespace that does not map the owner.
        let _ = fchown(&created, Some(owner.uid()), Some(owner.gid()));
    }
    created.write_all(text.as_bytes())?;
    created.sync_all()?;
    convoke::atomic_file::sync_directory(directory)
}

fn write_error(file: &Path, error: &io::Error) -> anyhow::Error {
    let file = file.display();
    match error.kind() {
        io::ErrorKind::AlreadyExists => anyhow!(
            "{file} already exists and may be the only copy of a cluster secret: choose \
             another file, or move it first"
        ),
        _ => anyhow!("cannot write the secret to {file}: {error}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::PermissionsExt;

    #[test]
    fn a_generated_file_is_a_valid_secret_and_is_never_overwritten() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("secret");
        generate(Some(&file), false, false, &mut Vec::new()).unwrap();
        assert_eq!(
            fs::metadata(&file).unwrap().permissions().mode() & 0o777,
            0o600
        );
        let first = Secret::load(&file).unwrap();
        let again = generate(Some(&file), false, false, &mut Vec::new())
            .unwrap_err()
            .to_string();
        assert!(again.contains("choose another file"), "{again}");
        assert!(Secret::load(&file).unwrap() == first);
    }

    #[test]
    fn a_secret_ends_its_line_and_a_token_does_not() {
        let folder = tempfile::tempdir().unwrap();
        for (name, is_token, end) in [
            ("secret", false, "\n"),
            ("scraper", true, ""),
            ("read-token", false, ""),
            ("convoke-read.token", false, ""),
        ] {
            let file = folder.path().join(name);
            generate(Some(&file), is_token, false, &mut Vec::new()).unwrap();
            assert_eq!(&fs::read_to_string(file).unwrap()[64..], end, "{name}");
        }
    }

    #[test]
    fn a_fingerprint_depends_only_on_the_secret_and_does_not_reveal_it() {
        let folder = tempfile::tempdir().unwrap();
        let fingerprint = |secret: &Secret, name: &str| {
            let file = folder.path().join(name);
            write(&file, &secret.to_text()).unwrap();
            let mut text = Vec::new();
            show_fingerprint(Some(&file), false, &mut text).unwrap();
            String::from_utf8(text).unwrap()
        };
        let (one, other) = (Secret::generate(), Secret::generate());
        let shown = fingerprint(&one, "a");
        assert_eq!(shown.len(), 17);
        assert_eq!(shown, fingerprint(&one, "b"));
        assert_ne!(shown, fingerprint(&other, "c"));
        assert!(!one.to_text().contains(shown.trim()));
    }

    #[test]
    fn a_printed_secret_is_valid_and_differs_each_time() {
        let print = || {
            let mut text = Vec::new();
            generate(None, false, false, &mut text).unwrap();
            String::from_utf8(text).unwrap()
        };
        assert!(print().trim_end().parse::<Secret>().is_ok());
        assert_ne!(print(), print());
    }
}
