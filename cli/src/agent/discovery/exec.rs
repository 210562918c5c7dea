//! Discovery by a program that prints seeds, in the format of HashiCorp's go-netaddrs.

use std::net::{IpAddr, SocketAddr};

use convoke_discovery::{BoxFuture, DiscoverError, Seed, Strategy};
use tokio_util::sync::CancellationToken;

use crate::config::settings;
use crate::host::supervision::{Input, Program};
use crate::text::target::{Target, seed_lines};

const OUTPUT_BYTES_MAX: usize = 1 << 20;

pub(super) struct Exec {
    program: Program,
    settings: settings::Exec,
    /// Cancels a running program, so that a stop does not wait for it. The discovery loop itself
    /// ends only between passes.
    stopping: CancellationToken,
}

impl Exec {
    pub(super) fn new(settings: &settings::Exec, stopping: CancellationToken) -> Self {
        let program = settings.command.clone();
        Self {
            program: program.expect("the strategy is refused without a command"),
            settings: settings.clone(),
            stopping,
        }
    }

    async fn run(&self) -> Result<Vec<Seed>, String> {
        let input = Input {
            environment: Vec::new(),
            stdin: Vec::new(),
            output_bytes_max: OUTPUT_BYTES_MAX,
            ends_at_output_limit: true,
            quotes_stdout: false,
            timeout: self.settings.timeout,
            is_detached: false,
        };
        seeds(&self.program.run(input, || ()).await?, self.settings.port)
    }
}

impl Strategy for Exec {
    fn name(&self) -> &'static str {
        "exec"
    }

    /// Names the program without its arguments, which may hold credentials.
    fn source(&self) -> String {
        format!("the output of {}", self.program.name())
    }

    fn discover(&self) -> BoxFuture<'_, Result<Vec<Seed>, DiscoverError>> {
        let failure = |reason| DiscoverError::source(format!("{}: {reason}", self.program.name()));
        Box::pin(async move {
            let outcome = self.stopping.run_until_cancelled(self.run()).await;
            outcome.ok_or(DiscoverError::Ended)?.map_err(failure)
        })
    }

    fn may_rest(&self) -> bool {
        true
    }
}

/// Parses the program's output. One invalid word rejects the whole output, because it shows that
/// the output is not a list of seeds.
fn seeds(output: &[u8], port: u16) -> Result<Vec<Seed>, String> {
    if output.len() > OUTPUT_BYTES_MAX {
        return Err(format!("printed more than {OUTPUT_BYTES_MAX} bytes"));
    }
    let seed = |word: &str| {
        let unquoted = word.strip_circumfix('"', '"');
        let word = unquoted.unwrap_or(word);
        let address = |ip: IpAddr| Seed::Address(SocketAddr::new(ip, port));
        word.parse()
            .map(address)
            .or_else(|_| word.parse())
            .map_err(|_| not_a_seed(word))
    };
    let (text, ..) = encoding_rs::UTF_8.decode(output);
    let words = seed_lines(&text).flat_map(str::split_whitespace);
    let seeds = words.map(seed).collect::<Result<Vec<_>, _>>()?;
    // An empty answer lets a new node form a cluster, which a template that is yet to be filled must not.
    if seeds.is_empty() && text.contains('#') {
        return Err(
            "printed only comments: print an address, or nothing if there are no seeds".into(),
        );
    }
    Ok(seeds)
}

fn not_a_seed(word: &str) -> String {
    let mut message = format!(
        "printed {}: expected IP addresses with optional ports, or node names, separated by white space",
        convoke::excerpt::quoted(word)
    );
    if word.parse::<Target>().is_ok() {
        message += ". For host names, use static seeds: --seed or cluster.static.seeds";
    }
    message
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_and_names_are_read_and_anything_else_is_named() {
        let output = b" 10.0.0.1\t\"10.0.0.2\"\r\nfd00::3 [fd00::4]:5 10.0.0.5:6 a@h\n";
        let found = seeds(output, 9).unwrap();
        assert_eq!(
            Vec::from_iter(found.iter().map(Seed::to_string)).join(" "),
            "10.0.0.1:9 10.0.0.2:9 [fd00::3]:9 [fd00::4]:5 10.0.0.5:6 a@h"
        );
        assert_eq!(seeds(b"\n", 9), Ok(Vec::new()));
        assert_eq!(
            seeds(&[b"\xef\xbb\xbf", &output[1..]].concat(), 9),
            Ok(found)
        );
        assert_eq!(
            seeds(
                b"\xef\xbb\xbf# Z\xfcrich\r\n10.0.0.1 # web\r\n\r\n#10.0.0.2\ra@h#db",
                9
            )
            .unwrap(),
            seeds(b"10.0.0.1 a@h", 9).unwrap()
        );
        for (output, reason) in [
            (&b"10.0.0.1 None"[..], "\"None\""),
            (b"# 10.0.0.1\n\n", "only comments"),
            (b"one.example.org", "cluster.static.seeds"),
            (b"web01:4999", "cluster.static.seeds"),
            (b"10.0.0.1,10.0.0.2", "white space"),
            (b"\xff\x1b[2J", "\\u{1b}"),
            (&vec![b' '; OUTPUT_BYTES_MAX + 1], "more than"),
        ] {
            assert!(seeds(output, 9).unwrap_err().contains(reason), "{reason}");
        }
    }
}
