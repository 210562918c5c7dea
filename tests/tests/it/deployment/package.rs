//! The Debian package and the archive, built from the program under test and unpacked.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use convoke_tests::{Fleet, Run, artifact, run, run_within};

use crate::manual::links::assert_links_resolve;

const PATIENCE: Duration = Duration::from_secs(240);
const RELEASE_HEADING: &str = concat!("\n## ", env!("CARGO_PKG_VERSION"), "\n");

fn build(binary: &Path, out: &Path) -> Run {
    convoke_tests::require("dpkg-shlibdeps");
    let mut command = Command::new(super::file("release"));
    command.arg("--binary").arg(binary).arg("--out").arg(out);
    // Compression would take most of the time.
    command.envs([("DPKG_DEB_COMPRESSOR_TYPE", "none"), ("GZIP", "-1")]);
    run_within(&mut command, PATIENCE)
}

#[test]
fn the_release_is_complete_and_its_program_runs_the_demo() {
    let fleet = Fleet::new();
    let root = fleet.folder().join("root");
    let built = build(&artifact("convoke"), &fleet.folder().join("my packages"));
    let paths = Vec::from_iter(built.expect_code(0).stdout.lines());
    let [archive, package, checksums, image] = paths[..] else {
        panic!("{built:?}");
    };
    let checked = run(Command::new("sha256sum")
        .args(["--check", checksums])
        .current_dir(fleet.folder().join("my packages")));
    assert_eq!(checked.expect_code(0).stdout.matches(": OK").count(), 3);
    assert!(checked.stdout.contains(".oci.tar: OK") && image.ends_with(".oci.tar"));
    run(Command::new("dpkg-deb")
        .args(["--raw-extract", package])
        .arg(&root))
    .expect_code(0);

    for (path, expected) in [
        (
            "DEBIAN/control",
            concat!("Version: ", env!("CARGO_PKG_VERSION")),
        ),
        ("DEBIAN/control", "Depends: libc6"),
        ("usr/share/convoke/convoke.toml", "[cluster]"),
        (
            "usr/lib/systemd/system/convoke.service",
            "ExecStart=/usr/bin/convoke start",
        ),
        (
            "usr/share/bash-completion/completions/convoke",
            "force-leave",
        ),
        (
            "usr/share/fish/vendor_completions.d/convoke.fish",
            "force-leave",
        ),
        ("usr/share/zsh/vendor-completions/_convoke", "force-leave"),
        ("usr/share/convoke/alerts.yml", "ConvokePartition"),
        ("usr/lib/sysusers.d/convoke.conf", "u convoke "),
        ("usr/share/doc/convoke/CHANGELOG.md", RELEASE_HEADING),
        ("usr/share/doc/convoke/NOTICES", "\n=== ring-"),
        ("usr/share/doc/convoke/NOTICES", "Tokio Contributors"),
        ("usr/share/doc/convoke/README.md", "](cli/docs/commands.md)"),
        (
            "usr/share/doc/convoke/copyright",
            "Permission is hereby granted",
        ),
    ] {
        let text = fs::read_to_string(root.join(path)).expect(path);
        assert!(text.contains(expected), "no {expected:?} in {path}");
    }
    assert_links_resolve(&root.join("usr/share/doc/convoke"));
    for page in ["convoke.1.gz", "convoke-cluster-join.1.gz"] {
        let page = run(Command::new("zcat").arg(root.join("usr/share/man/man1").join(page)));
        assert!(page.stdout.contains(".SH SYNOPSIS"), "{page:?}");
    }

    expect_same_in_archive(archive, &root, &fleet.folder().join("unpacked"));

    let packaged = fleet.launch(1).binary(Some(&root.join("usr/bin/convoke")));
    run(packaged
        .command(&["config", "check"])
        .arg(root.join("usr/share/convoke/convoke.toml")))
    .expect_code(0);
    let demo = run_within(&mut packaged.command(&["demo", "--nodes", "8"]), PATIENCE);
    assert!(demo.expect_code(0).stdout.contains("heal"), "{demo:?}");
}

/// The archive has the files of the package in `root`, and a unit for `/usr/local`.
fn expect_same_in_archive(archive: &str, root: &Path, folder: &Path) {
    fs::create_dir(folder).expect("a writable folder");
    run(Command::new("tar").args(["-xf", archive, "-C"]).arg(folder)).expect_code(0);
    let (version, machine) = (env!("CARGO_PKG_VERSION"), std::env::consts::ARCH);
    let prefix = folder.join(format!("convoke-{version}-{machine}-linux"));
    let read = |folder: &Path, path: &str| fs::read(folder.join(path)).expect(path);
    for path in [
        "bin/convoke",
        "share/bash-completion/completions/convoke",
        "share/fish/vendor_completions.d/convoke.fish",
        "share/man/man1/convoke.1.gz",
        "share/doc/convoke/NOTICES",
        "share/doc/convoke/cli/deploy/helm/files/alerts.yml",
    ] {
        assert!(
            read(&prefix, path) == read(&root.join("usr"), path),
            "{path}"
        );
    }
    for (path, expected) in [
        (
            "lib/systemd/system/convoke.service",
            "=/usr/local/bin/convoke start",
        ),
        ("share/convoke/convoke.toml", "[cluster]"),
        ("share/zsh/site-functions/_convoke", "force-leave"),
        ("lib/sysusers.d/convoke.conf", "u convoke "),
        ("share/doc/convoke/CHANGELOG.md", RELEASE_HEADING),
        ("share/doc/convoke/LICENSE", "Apache License"),
    ] {
        let text = fs::read_to_string(prefix.join(path)).expect(path);
        assert!(text.contains(expected), "no {expected:?} in {path}");
    }
    run(Command::new(prefix.join("bin/convoke")).arg("--version")).expect_code(0);
}

/// Builds `earlier.deb`, whose configuration is a conffile as in the packages up to 0.1.4, and
/// `current.deb` and `later.deb`, whose default configurations differ.
const PACKAGES: &str = r#"mv "$("$0" --binary "$1" --out .)" current.deb
dpkg-deb --raw-extract current.deb tree
pack() {
    sed -i "s/^Version: .*/Version: $1/" tree/DEBIAN/control
    echo "$2" | sed 's/^/#/' >>tree/usr/share/convoke/convoke.toml
    dpkg-deb --root-owner-group --build tree "$2.deb"
}
: >tree/usr/bin/convoke
pack 99 later
mv tree/usr/share/convoke/convoke.toml tree/etc/convoke/
echo /etc/convoke/convoke.toml >tree/DEBIAN/conffiles
rm tree/DEBIAN/postinst
pack 0.1.4 earlier"#;

#[test]
fn an_upgrade_keeps_the_operators_configuration_without_a_prompt() {
    convoke_tests::require("dpkg-shlibdeps");
    let folder = tempfile::tempdir().unwrap();
    let mut pack = Command::new("sh");
    pack.args(["-ec", PACKAGES])
        .args([super::file("debian/build"), artifact("convoke")])
        .env("DPKG_DEB_COMPRESSOR_TYPE", "none");
    run_within(pack.current_dir(&folder), PATIENCE).expect_code(0);

    let root = folder.path().join("root");
    for directory in ["updates", "info"] {
        fs::create_dir_all(root.join("var/lib/dpkg").join(directory)).unwrap();
    }
    fs::write(root.join("var/lib/dpkg/status"), "").unwrap();
    // Without a terminal, a question fails the command. `--refuse` overrides the machine's dpkg.cfg.
    let dpkg = |action: &str, package: &str| {
        let mut dpkg = Command::new("dpkg");
        dpkg.arg(format!("--root={}", root.display()))
            .args(["--log=/dev/null", "--refuse-confold,confdef,confnew"])
            .arg("--force-depends,script-chrootless,not-root,bad-path")
            .args([action, package]);
        run_within(dpkg.current_dir(&folder), PATIENCE).expect_code(0);
    };
    let (config, mine) = (root.join("etc/convoke/convoke.toml"), "[node]\n");
    for (first, upgrades) in [
        ("earlier.deb", &["current.deb", "later.deb"][..]),
        ("current.deb", &["later.deb"]),
    ] {
        dpkg("--install", first);
        assert!(fs::read_to_string(&config).unwrap().contains("[cluster]"));
        fs::write(&config, mine).unwrap();
        for package in upgrades {
            dpkg("--install", package);
            assert_eq!(fs::read_to_string(&config).unwrap(), mine, "{package}");
        }
        dpkg("--purge", "convoke");
        assert!(!config.exists(), "a purge deletes it, after {first}");
    }
}

/// Fills the state directory `$1` and the configuration's with credentials and data.
const USED_HOST: &str = r#"mkdir -p etc/convoke "$1/convoke@h"
[ "$1" = var/lib/convoke ] || ln -s private/convoke var/lib/convoke
"$0" secret generate | tee "$1/secret" etc/convoke/release.sha256 etc/shared.key >etc/convoke/cluster.key
echo 0123456789abcdef | tee etc/convoke/read-token etc/convoke/renew.token.sh >etc/convoke/convoke@h.key
printf '%s\r\n' '[security]' 'secret_file = "/etc/convoke/cluster.key" # Ours' '[http]' \
    "read_token_file = '/etc/convoke/read-token'" 'key = "/etc/shared.key"' >etc/convoke/convoke.toml
cd "$1"
for file in convoke-read.token http.key convoke@h/http.token convoke@h/http.read-token convoke@h/http.service-token; do
    echo 0123456789abcdef >$file
done
cp secret convoke@h/kv.log
echo {} >convoke@h/state.json"#;

#[test]
fn a_purge_deletes_the_credentials_and_names_the_keys() {
    for state in ["var/lib/convoke", "var/lib/private/convoke"] {
        let root = tempfile::tempdir().unwrap();
        let shell = |script: &str| {
            let mut shell = Command::new("sh");
            shell.args(["-ec", script]).arg(artifact("convoke"));
            shell.arg(state).env("DPKG_ROOT", root.path());
            let done = run(shell.current_dir(&root));
            done.expect_code(0);
            done
        };
        let postrm = super::file("debian/postrm");
        let postrm = |action| shell(&format!("sh '{}' {action}", postrm.display()));
        let files = || shell("find etc var -type f | sort").stdout;
        shell(USED_HOST);
        let before = files();
        postrm("remove");
        assert_eq!(files(), before);

        let purged = postrm("purge");
        let (keys, state) = (
            format!("{state}/convoke@h/kv.log"),
            format!("{state}/convoke@h/state.json"),
        );
        let kept = [
            "etc/convoke/release.sha256",
            "etc/convoke/renew.token.sh",
            "etc/shared.key",
            &keys,
        ];
        assert_eq!(files(), format!("{}\n{state}\n", kept.join("\n")));
        purged.expect_complaint(&kept);
        shell(purged.stderr.split('\'').nth(1).expect("a command"));
        assert_eq!(shell("find var -name 'convoke*'").stdout, "");
    }
}

#[test]
fn only_a_convoke_program_is_packaged() {
    let out = tempfile::tempdir().unwrap();
    for (binary, complaint) in [
        ("/nonexistent", "not an executable"),
        ("/bin/true", "not a convoke program"),
    ] {
        build(binary.as_ref(), out.path())
            .expect_code(1)
            .expect_complaint(&[binary, complaint]);
    }
}
