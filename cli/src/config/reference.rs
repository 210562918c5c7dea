//! Renders the configuration and tuning references from the key table, and checks that the committed
//! pages match.

use std::fs;
use std::path::Path;
use std::time::Duration;

use super::key::{self, Key};
use super::value::Parse;
use super::{Flag, Settings, detector, from_flags, is_reloadable, validate};

/// Set this variable to rewrite the page.
const UPDATE: &str = "UPDATE_DOCS";
const FILTER: &str = "config::reference";

const INTRODUCTION: &str = r#"# Configuration reference

A node starts without any configuration. Every key can be set in a TOML file, in the environment or
on the command line.

`convoke config default` prints a commented template, and `convoke config show` the effective value and the source of every key. `convoke config import` converts a configuration of [Serf](serf.md#configuration) or [EMQX](emqx.md).

## Precedence

From highest to lowest:

1. Flags: `--set KEY=VALUE`, or a dedicated flag such as `--node-name`.
2. Environment variables. An empty variable counts as unset.
3. One configuration file, the first of `--config FILE`, `$CONVOKE_CONFIG`, `./convoke.toml` and
   `/etc/convoke/convoke.toml`. A file that is named explicitly must exist; `/dev/null` selects none.
   A node does not start if its user may not enter `/etc/convoke`, unless an earlier file is found.
4. Defaults.

Within `[detector]`, individual keys override the values derived from `detect_within` and
`tolerate_pause`, which override `profile`, regardless of where each is set.

An unknown key, an unknown `CONVOKE_*` variable or an invalid value stops `convoke start` with exit
code 78, even if another source overrides it. The variables that Kubernetes injects for Services
(`*_SERVICE_HOST`, `*_PORT=udp://...` and the like) are ignored.

If `cluster.discovery` is unset, seeds select `static`, and the source of another strategy, such as `cluster.dns.name`, is an error.
A setting of a strategy or feature that is off gets a warning from `config check`, from `config show` and in the log.

## Value syntax

| Type | In TOML | In a variable, flag or flat file |
|---|---|---|
| String | `"production"` | `production` |
| Path (only a leading `~/` or `${CREDENTIALS_DIRECTORY}/` is expanded) | `"~/convoke"` | `~/convoke` |
| Integer | `4` | `4` |
| Boolean | `true` or `false` | also `on`, `off`, `yes`, `no`, `1`, `0` |
| Duration (unit required) | `"200ms"`, `"2.5s"`, `"1m 30s"`, `"1d 12h"` | `200ms` |
| Address (IP, not hostname) | `"10.0.0.7:4370"`, `"[::1]:4370"` | `10.0.0.7:4370` |
| List | `["zone=eu-1", "role=db"]` | `zone=eu-1,role=db` |

Keywords are case-insensitive. `1,800s` is refused as ambiguous.
A list replaces the list from a lower-precedence source, and two flags may not set the same list. Ranges are inclusive.

```toml
[node]
name = "convoke@10.0.0.7"
tags = ["zone=eu-1", "role=db"]

[cluster]
name = "production"
autoclean = "1d"
```

A file without `[table]` headers may use the flat form, with one setting per line and optional quotes.
A `#` after a space starts a comment. A second value for a key is an error.

```ini
node.name = convoke@10.0.0.7
node.tags.zone = eu-1
cluster.discovery = static
cluster.static.seeds = 10.0.0.7, two.example.org, three.example.org:4999
```

Files are UTF-8, or UTF-16 with a byte order mark, and may have CRLF line ends.

A value in a variable, flag or flat file is refused if it seems to include quotes or a comment, as `docker run --env-file` passes them on. If such characters belong to a value, write it as a string in a TOML file.

## Credentials in settings

Errors, the log, the status, `convoke why` and `config show` never show `cluster.etcd.password`, the user, password or query in the URL of a server or check, a header's value or a command's arguments.

A failed program's message is reported with `(hidden)` for each argument that it repeats, other than paths, option names and words under 6 bytes.
So is an HTTP check's response, for the values of its query and headers. Anything else in such output is reported unchanged.
Tags are public, so keep credentials out of them.

## Seeds and join targets

Seeds, `cluster join` and `diagnose` accept the same forms. `cluster join A B C` tries its targets in order
until one succeeds.

| Form | Meaning |
|---|---|
| `convoke2@host` | That node, at the [port for its name](ports.md#node-names) |
| `convoke2@host:4999` | That node, at that port |
| `10.0.0.7`, `fd00::7`, `one.example.org` | Any node at port 4370 of that host |
| `host:4999`, `[fd00::7]:4999` | Any node at that port |
| `web01` | The node `web01@127.0.0.1` if it runs, otherwise the host `web01` |

Seed hosts are resolved in every discovery pass, and all their addresses are tried. Each address of one
family counts as a seed for the [first quorum](first-start.md), unless a member is named after the host. Set
`cluster.expect` if a name has addresses where no node runs. Until a seed of one word is found, a node on
loopback waits for `web01@127.0.0.1`, and any other node for the host `web01`.

## Secret file

The file holds 32 random bytes in hexadecimal or base64, from `convoke secret generate` or
`openssl rand -base64 32`. Only its owner may write it, and its group may read it. It may be
world-readable only on a read-only mount or under `/run/secrets`, which is how Kubernetes and Docker
provide secrets. Its group may write it only in a directory of that group that is set-group-ID or
group-writable, as a pod's volume is. The same holds for `security.key`. For files with several secrets, see
[Rotating the secret](rotation.md). A container needs [its own mode](install.md#mounting-the-secret).

## Checking

`convoke config check` runs the checks of a start without binding a port or changing a file, so it is safe
beside a running node. It covers the values, the configured addresses, the secret file, the
[certificate files](pki.md#pem-files), the HTTP token files, etcd's TLS files and the data directory's `state.json`.

It exits with code 78 if a start would fail, and also for an expired or revoked certificate, a revocation
list that cannot take effect, or an unused PEM block. Without a file argument, it checks a start on this host and by this user.
With one, a file that is missing or unreadable here is only a warning, because the node may run elsewhere. So is a certificate or data directory of another node, unless
`node.name` is set.

If the node has a data directory on this host, its owner is taken to be the agent's user. A file that this
user cannot read is an error, also when root runs the check.
When root creates a secret, token or
certificate with `convoke`, the file gets the owner of its directory.

## Limits

| Input | Limit |
|---|---|
| Configuration file | 1 MiB; the first 20 errors are reported |
| List | 4,096 entries |
| Addresses tried per host | 32 |
| Node name | 64 bytes before the `@`, 253 after it |
| Cluster name | 255 bytes |
| Tags | 512 bytes per node, including those of its checks |
| Checks | 32 |
| Secret file | 64 KiB, 8 secrets |
| PEM file | 16 MiB; 64 CAs, 64 revocation lists, or a chain of 8 certificates |

## Reloading

On SIGHUP, a node re-reads its configuration and applies the keys marked as reloadable. Changes to
other keys take effect at the next start.

A reload applies all changes or none. The node refuses it, logs the cause and keeps its settings in these cases:

- The configuration is invalid, or it or a file that it names would stop the next start.
- The file had settings, and is now empty or gone. To return to the defaults, write only a comment into it.
- The new credentials are unusable, or the new tags do not fit beside those that were set at run time.

In the first two cases, the node reports `reload_refused` until that is corrected. `convoke health --safe-to-stop` repeats that test, and warns.

Keys that `convoke tags` has changed [override](tags.md#tags)
`node.tags`, and [checks](checks.md#checks) and [handlers](handlers.md) that remain are not interrupted. The secret, certificate and revocation files are also reloaded
without a signal, within 3 s of a change.
"#;

const TUNING_LINK: &str = "
The other `detector` keys are in the [tuning reference](../../core/docs/tuning.md).
";

const TUNING_INTRODUCTION: &str = "# Tuning reference

These keys set single timers and limits of the [protocol](protocol.md). Most clusters need none of them:
`detector.profile`, `detect_within` and `tolerate_pause` in the [configuration](../../cli/docs/configuration.md#detector) derive consistent values.
";

const TABLE_HEADER: &str = "\
| Key and environment variable | Type | Default | Reloadable | Description |
|---|---|---|---|---|
";

/// Whether only someone who knows the protocol would set the key.
fn is_tuning(key: &Key) -> bool {
    let everyday = [
        detector::PROFILE,
        detector::DETECT_WITHIN,
        detector::TOLERATE_PAUSE,
        "detector.crash_hints",
    ];
    key.split().0 == "detector" && !everyday.contains(&key.path)
}

fn page(introduction: &str, keys: &[&Key]) -> String {
    let update = update_command(FILTER);
    let mut page =
        format!("<!-- Generated from cli/src/config. To update: {update} -->\n\n{introduction}");
    for keys in keys.chunk_by(|a, b| a.split().0 == b.split().0) {
        page += &format!("\n## `[{}]`\n\n{TABLE_HEADER}", keys[0].split().0);
        page.extend(keys.iter().copied().map(row));
    }
    page
}

fn row(key: &Key) -> String {
    let reloadable = if is_reloadable(key.path) { "yes" } else { "no" };
    format!(
        "| `{}`<br>`{}` | {} | {} | {reloadable} | {} |\n",
        key.path,
        key.variable(),
        markdown(&value_type(key)),
        default(key),
        markdown(key.doc),
    )
}

/// The accepted values, in the words of the error messages.
fn value_type(key: &Key) -> String {
    let mut settings = Settings::default();
    let field = (key.field)(&mut settings);
    let expected = field.expects().replace(&Duration::expects(), "duration");
    let name = expected.trim_start_matches("an ").trim_start_matches("a ");
    match key.within {
        Some(range) => format!("{name}; {}", validate::show_range(range, field)),
        None => name.to_owned(),
    }
}

/// The default, followed by the value in each detector profile that changes it.
fn default(key: &Key) -> String {
    let Some(default) = value(key, Settings::default()) else {
        let computed = key.doc.contains("Default:");
        return if computed { "see description" } else { "unset" }.to_owned();
    };
    let overrides = ["local", "wan"].into_iter().filter_map(|profile| {
        let value = value(key, with_profile(profile))?;
        (value != default && key.path != detector::PROFILE)
            .then(|| format!("<br>{profile}: `{value}`"))
    });
    format!("`{default}`{}", overrides.collect::<String>())
}

fn with_profile(profile: &str) -> Settings {
    let flag = Flag {
        key: detector::PROFILE.into(),
        value: profile.into(),
        flag: "--set".into(),
    };
    from_flags(&[flag]).expect("the profile exists").settings
}

fn value(key: &Key, mut settings: Settings) -> Option<String> {
    match key.path {
        detector::DETECT_WITHIN => Some(settings.engine.detect_within().print()),
        detector::TOLERATE_PAUSE => Some(settings.engine.tolerate_pause().print()),
        _ => (key.field)(&mut settings).show(),
    }
}

/// Puts literals, identifiers and paths in code spans, so that Markdown does not interpret them.
fn markdown(text: &str) -> String {
    let words = text.split(' ').map(|word| {
        let bare = word.trim_matches(['(', ')', ',', '.', ';']);
        match bare.contains(['"', '<', '$', '_', '/', '.']) {
            true => word.replacen(bare, &format!("`{bare}`"), 1),
            false => word.to_owned(),
        }
    });
    words.collect::<Vec<_>>().join(" ").replace('|', "\\|")
}

#[test]
fn the_reference_pages_are_up_to_date() {
    let (tuning, others): (Vec<_>, Vec<_>) = key::all().iter().partition(|key| is_tuning(key));
    let configuration = page(INTRODUCTION, &others) + TUNING_LINK;
    assert_page("docs/configuration.md", &configuration, FILTER);
    assert_page(
        "../core/docs/tuning.md",
        &page(TUNING_INTRODUCTION, &tuning),
        FILTER,
    );
}

/// The command that rewrites the pages of the tests that `filter` selects.
fn update_command(filter: &str) -> String {
    format!("{UPDATE}=1 cargo test --workspace --lib {filter}")
}

/// Checks a generated page, whose `path` is relative to this crate.
fn assert_page(path: &str, expected: &str, filter: &str) {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(path);
    if std::env::var_os(UPDATE).is_some() {
        fs::write(&path, expected).unwrap();
    }
    assert!(
        fs::read_to_string(&path).is_ok_and(|found| found == expected),
        "{} is missing or stale. Regenerate it with:\n  {}",
        path.display(),
        update_command(filter)
    );
}

#[test]
fn every_key_has_a_description() {
    for key in key::all() {
        assert!(!key.doc.is_empty(), "{} has no description", key.path);
    }
}
