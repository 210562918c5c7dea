//! The entry points for the configuration targets in `tests/fuzz`. Not part of the API.

use std::path::Path;

use super::file::{self, Document};
use super::{Origin, check, import, show};
use crate::host::paths::Places;

/// Reads any bytes as a configuration file. Panics unless the result is a configuration that the
/// engine accepts, or an error with a non-empty message.
pub fn configuration(input: &[u8]) {
    let Ok(text) = file::decode(input) else {
        return;
    };
    let path = Path::new("convoke.toml");
    let document = Document::new(path, text);
    match check(&document) {
        Ok(effective) => {
            assert_eq!(effective.settings.engine().validate(), Ok(()));
            assert!(!show(&effective, &Places::of_process()).is_empty());
        }
        Err(error) => assert!(!error.to_string().is_empty()),
    }
}

/// Imports any bytes as an EMQX file, both unchanged and with a cookie setting inserted in the middle.
/// Panics if the result is neither TOML nor an error with a position, or if it shows the cookie.
pub fn hocon(input: &[u8]) {
    const COOKIE: &str = "Zq7Kx2Vw9Jm4";
    let Ok(text) = file::decode(input) else {
        return;
    };
    // Remove the cookie from the input, because a fuzzer can learn it from the comparisons below.
    let text = text.replace(COOKIE, "");
    let (before, after) = text.split_at(text.floor_char_boundary(text.len() / 2));
    for text in [
        format!("{before} node.cookie = \"{COOKIE}\" {after}"),
        format!("{before}\nnode.cookie = {COOKIE}\n{after}"),
        text.clone(),
    ] {
        let document = Document::new("emqx.conf".as_ref(), text);
        let shown = match import::convert(&document, |_| None) {
            Ok(imported) => {
                assert!(imported.toml.parse::<toml::Table>().is_ok());
                assert!(imported.skipped.iter().all(|line| !line.contains('\n')));
                format!("{imported:?}")
            }
            Err(error) => {
                let first = &error.problems[0];
                let has_place = matches!(first.origin, Origin::File { place: Some(_), .. });
                assert!(has_place || first.message.starts_with("found no node"));
                error.to_string()
            }
        };
        assert!(!shown.contains(COOKIE), "{shown}");
    }
}
