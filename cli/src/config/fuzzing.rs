//! The entry point for the configuration target in `tests/fuzz`. Not part of the API.

use std::path::Path;

use super::file::{self, Document};
use super::{check, show, syntax};
use crate::paths::Places;

/// Reads any bytes as a configuration file and as an EMQX file. Panics unless the result is a
/// configuration that the engine accepts, or an error that says something.
pub fn configuration(input: &[u8]) {
    let Ok(text) = file::decode(input) else {
        return;
    };
    let path = Path::new("convoke.toml");
    let document = Document::new(path, text);
    if let Err(error) = document.parse(syntax::parse_emqx) {
        assert!(!error.to_string().is_empty());
    }
    match check(path, &document) {
        Ok(effective) => {
            assert_eq!(effective.settings.engine().validate(), Ok(()));
            assert!(!show(&effective, &Places::of_process()).is_empty());
        }
        Err(error) => assert!(!error.to_string().is_empty()),
    }
}
