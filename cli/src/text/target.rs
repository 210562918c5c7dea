//! Node names as an operator writes them.

use std::sync::LazyLock;

pub(crate) use convoke::seeds::Target;
use convoke_core::NodeName;

/// In a node name, this stands for the name of the local host.
pub(crate) const HOSTNAME: &str = "{hostname}";

/// Reads a node name, with [`HOSTNAME`] expanded. A bare `name` gets the host 127.0.0.1.
///
/// # Errors
/// If the text is not a node name.
pub(crate) fn local_name(text: &str) -> Result<NodeName, convoke_core::name::NameError> {
    match text.split_once('@') {
        Some((name, host)) if host.contains(HOSTNAME) => {
            format!("{name}@{}", host.replace(HOSTNAME, &HOST)).parse()
        }
        None if !text.is_empty() => format!("{text}@127.0.0.1").parse(),
        _ => text.parse(),
    }
}

/// The lines of a list of seeds, without blank ones, `#` comments and byte order marks.
pub(crate) fn seed_lines(text: &str) -> impl Iterator<Item = &str> {
    text.split(['\n', '\r'])
        .map(|line| line.split_once('#').map_or(line, |(seeds, _)| seeds))
        .map(|line| line.trim_start_matches('\u{feff}').trim())
        .filter(|line| !line.is_empty())
}

/// Tests whether `word` is the host of a name, or its part before the `@`.
pub(crate) fn has_short_name(word: &str) -> impl Fn(&&NodeName) -> bool {
    let at_host = format!("node@{word}").parse::<NodeName>().ok();
    move |name| {
        name.local_part().eq_ignore_ascii_case(word)
            || at_host
                .as_ref()
                .is_some_and(|other| other.host() == name.host())
    }
}

/// The name that the agent's node would have after a restart, if the host has been renamed since it
/// started as `current`. `template` is `node.name` as it is written.
pub(crate) fn name_after_renaming(template: &str, current: &NodeName) -> Option<String> {
    let is_current = |text: &String| text.parse::<NodeName>().is_ok_and(|it| it == *current);
    let [started, next] = [&*HOST, &host_name()].map(|host| template.replace(HOSTNAME, host));
    (is_current(&started) && !is_current(&next)).then_some(next)
}

/// Read once, so that a reload does not rename the node.
static HOST: LazyLock<String> = LazyLock::new(host_name);

fn host_name() -> String {
    let name = nix::unistd::gethostname().unwrap_or_default();
    name.to_string_lossy().into_owned()
}
