//! A network of a process's own: a namespace that only holds its loopback interface, goes away with
//! the process, and in which nftables loses what is to be lost.

use std::ffi::{OsStr, OsString};
use std::fmt::Write as _;
use std::io::Write as _;
use std::net::Ipv4Addr;
use std::path::Path;
use std::process::{Command, Stdio};

use super::error::Error;

/// Packets are dropped where they arrive: who sends them is told nothing.
const TABLE: &str = "table inet convergence";

/// Names the network that the bench was started in, which no round may touch.
const HOST: &str = "CONVERGENCE_HOST_NETWORK";

/// A command that runs `program` in a fresh namespace, of processes too: what it leaves behind ends
/// with it. Root makes it by right, others where the system lets them.
///
/// # Errors
/// Where the system has no `/proc`.
pub(crate) fn apart(program: &Path) -> Result<Command, Error> {
    let mut command = Command::new("unshare");
    command.env(HOST, network()?);
    command.args(["--net", "--pid", "--fork", "--kill-child", "--mount-proc"]);
    if !rustix::process::geteuid().is_root() {
        command.arg("--map-root-user");
    }
    command.arg("--").arg(program);
    Ok(command)
}

/// Whether the programs run that make a network and lose packets.
///
/// # Errors
/// Where one does not.
pub(super) fn find_tools() -> Result<(), Error> {
    run("ip", "iproute2", &["-Version"], "")?;
    run("nft", "nftables", &["--version"], "")
}

/// The namespace that this process is in. Only [`Ground::new`] makes one, where it is sure that it
/// is not the host's.
#[derive(Debug)]
pub(crate) struct Ground(());

impl Ground {
    /// Takes the namespace into use that [`apart`] made.
    ///
    /// # Errors
    /// Where this process is in no namespace of its own, or `ip` or `nft` is missing.
    pub(crate) fn new() -> Result<Self, Error> {
        if !is_apart(std::env::var_os(HOST), &network()?) {
            return Err(Error::NoNamespace("the round is on the host's".to_owned()));
        }
        run("ip", "iproute2", &["link", "set", "lo", "up"], "")?;
        let ground = Self(());
        ground.mend()?;
        Ok(ground)
    }

    /// The address of node `number`.
    pub(crate) fn address(number: usize) -> Ipv4Addr {
        let [_, a, b, c] = u32::try_from(number + 1)
            .expect("arguments bound the nodes")
            .to_be_bytes();
        Ipv4Addr::new(127, 77 + a, b, c)
    }

    /// No packet passes to or from these nodes.
    ///
    /// # Errors
    /// When `nft` fails.
    pub(super) fn silence(&self, nodes: &[usize]) -> Result<(), Error> {
        let nodes = set(nodes);
        self.lose(&format!("ip saddr {nodes} drop\nip daddr {nodes} drop\n"))
    }

    /// No packet passes between these sides.
    ///
    /// # Errors
    /// When `nft` fails.
    pub(super) fn cut(&self, left: &[usize], right: &[usize]) -> Result<(), Error> {
        let (left, right) = (set(left), set(right));
        self.lose(&format!(
            "ip saddr {left} ip daddr {right} drop\nip saddr {right} ip daddr {left} drop\n"
        ))
    }

    /// So many of a hundred packets are lost.
    ///
    /// # Errors
    /// When `nft` fails.
    pub(super) fn lose_percent(&self, percent: u8) -> Result<(), Error> {
        self.lose(&format!("numgen random mod 100 < {percent} drop\n"))
    }

    /// All packets pass.
    ///
    /// # Errors
    /// When `nft` fails.
    pub(super) fn mend(&self) -> Result<(), Error> {
        self.lose("")
    }

    /// What is lost by these rules, in place of what was before.
    fn lose(&self, rules: &str) -> Result<(), Error> {
        let text = format!(
            "{TABLE}\ndelete {TABLE}\n{TABLE} {{ chain in {{\n\
             type filter hook input priority 0; policy accept;\n{rules}}}\n}}\n"
        );
        run("nft", "nftables", &["-f", "-"], &text)
    }
}

/// The addresses of these nodes, as nftables writes sets.
fn set(nodes: &[usize]) -> String {
    let mut text = String::from("{");
    for (n, node) in nodes.iter().enumerate() {
        let comma = if n > 0 { "," } else { "" };
        write!(text, "{comma}{}", Ground::address(*node)).expect("a string takes all");
    }
    text + "}"
}

/// Whether a process in this network is surely not in the host's.
fn is_apart(host: Option<OsString>, own: &OsStr) -> bool {
    host.is_some_and(|host| !host.is_empty() && host != own)
}

/// The name of this process's network, as the system has it.
fn network() -> Result<OsString, Error> {
    let path = "/proc/self/ns/net";
    let name = std::fs::read_link(path).map_err(|cause| Error::File {
        path: path.to_owned(),
        cause,
    })?;
    Ok(name.into())
}

/// Where programs are: Debian keeps these two where only root looks.
fn path() -> OsString {
    let mut path = std::env::var_os("PATH").unwrap_or_default();
    path.push(":/usr/sbin:/sbin");
    path
}

fn run(
    program: &'static str,
    package: &'static str,
    arguments: &[&str],
    input: &str,
) -> Result<(), Error> {
    let missing = |cause| Error::Missing {
        program,
        cause,
        package,
    };
    let mut child = Command::new(program)
        .env("PATH", path())
        .args(arguments)
        .stdin(Stdio::piped())
        .stdout(Stdio::null())
        .stderr(Stdio::piped())
        .spawn()
        .map_err(missing)?;
    let mut stdin = child.stdin.take().expect("it is piped");
    // One that ends early says why itself.
    let _ = stdin.write_all(input.as_bytes());
    drop(stdin);
    let output = child.wait_with_output().map_err(missing)?;
    if output.status.success() {
        return Ok(());
    }
    let complaint = String::from_utf8_lossy(&output.stderr).trim().to_owned();
    Err(Error::Fails { program, complaint })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_node_has_an_address_of_its_own() {
        assert_eq!(Ground::address(0), Ipv4Addr::new(127, 77, 0, 1));
        assert_eq!(Ground::address(255), Ipv4Addr::new(127, 77, 1, 0));
        assert_eq!(set(&[0, 1]), "{127.77.0.1,127.77.0.2}");
    }

    #[test]
    fn nothing_is_dropped_on_the_hosts_own_network() {
        assert!(matches!(Ground::new(), Err(Error::NoNamespace(_))));
        let own = network().unwrap();
        assert!(own.to_string_lossy().starts_with("net:["), "{own:?}");
        assert!(!is_apart(Some(own.clone()), &own) && !is_apart(Some("".into()), &own));
        assert!(is_apart(Some("net:[1]".into()), &own));
    }
}
