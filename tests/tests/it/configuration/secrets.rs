//! Secret files as tools write them and container runtimes mount them.

use std::fs::{Permissions, set_permissions};
use std::os::unix::fs::PermissionsExt;
use std::process::Command;

use convoke_tests::{Fleet, Run, run};

use super::write;

const HEX: &str = "fbf1b584f07100fac45c3abd762fca0888200ef260cac3dd82f0419c3a9951b0";
const BASE64: &str = "+/G1hPBxAPrEXDq9di/KCIggDvJgysPdgvBBnDqZUbA=";

fn store(fleet: &Fleet, content: impl AsRef<[u8]>, mode: u32) {
    write(fleet, "secret", content);
    // Set the mode explicitly, so that the directory is not group-writable whatever the umask is.
    set_permissions(fleet.folder(), Permissions::from_mode(0o755)).expect("our directory");
    set_permissions(fleet.folder().join("secret"), Permissions::from_mode(mode)).expect("our file");
}

fn fingerprint(content: impl AsRef<[u8]>, mode: u32) -> Run {
    let fleet = Fleet::new();
    store(&fleet, content, mode);
    fleet.convoke(&["secret", "fingerprint", "secret"])
}

#[test]
fn every_encoding_gives_the_same_secret() {
    let expected = fingerprint(HEX, 0o600).stdout;
    let with_bom = format!("\u{feff}{}\r\n", HEX.to_uppercase());
    let url_safe = BASE64.replace('+', "-").replace('/', "_").replace('=', "");
    let utf16: Vec<_> = with_bom.encode_utf16().flat_map(u16::to_le_bytes).collect();
    for content in [
        BASE64.as_bytes(),
        url_safe.as_bytes(),
        with_bom.as_bytes(),
        &utf16,
    ] {
        assert_eq!(fingerprint(content, 0o600).expect_code(0).stdout, expected);
    }
    fingerprint("ZXhhbXBsZS1vbmx5LW5vdC1hLXJlYWwtc2VjcmV0ISE=\n", 0o600).expect_code(0);
    fingerprint(format!("\u{feff}{}", "0123456789abcdef".repeat(4)), 0o600)
        .expect_complaint(&["too weak"]);
    fingerprint("A".repeat(43), 0o600).expect_complaint(&["too weak"]);
    fingerprint(&BASE64[..40], 0o600).expect_complaint(&["32 bytes in base64"]);
}

#[test]
fn the_group_may_read_a_secret_and_others_may_not() {
    for (mode, code) in [(0o440, 0), (0o640, 0), (0o660, 1), (0o444, 1), (0o644, 1)] {
        fingerprint(HEX, mode).expect_code(code);
    }
}

#[test]
fn a_mounted_secret_may_be_world_readable() {
    let kubernetes = "mkdir run/..data && cp -p secret run/..data && ln -s ..data/secret run \
        && mount --bind run run && mount -o remount,bind,ro run && file=run/secret";
    let podman = "mount -t tmpfs tmpfs /run && mkdir /run/secrets \
        && cp -p secret /run/secrets && file=/run/secrets/secret";
    let expected = fingerprint(HEX, 0o600).stdout;
    for (mount, mode) in [(kubernetes, 0o644), (kubernetes, 0o444), (podman, 0o444)] {
        let fleet = Fleet::new();
        store(&fleet, HEX, mode);
        let script = format!("{mount} && \"$0\" secret fingerprint $file");
        convoke_tests::require("namespaces");
        let read = run(Command::new("unshare")
            .args(["--mount", "sh", "-c", &script])
            .arg(fleet.command(&[]).get_program())
            .current_dir(fleet.folder()));
        assert_eq!(read.expect_code(0).stdout, expected);
    }
}

#[test]
fn config_check_reports_a_secret_that_a_node_would_refuse() {
    let fleet = Fleet::new();
    store(&fleet, "hunter2", 0o600);
    let check = |file| {
        run(fleet
            .command(&["config", "check"])
            .env("CONVOKE_SECURITY_SECRET_FILE", file))
    };
    for (file, reason) in [
        ("secret", "64 hexadecimal digits"),
        ("/dev/zero", "is not a regular file"),
        ("run", "is not a regular file"),
    ] {
        check(file)
            .expect_code(78)
            .expect_complaint(&[file, reason]);
    }
    check("new").expect_code(0);
    assert!(!fleet.folder().join("new").exists());
}
