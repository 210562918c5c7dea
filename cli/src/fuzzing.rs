//! Entry points for the fuzz targets in `tests/fuzz`. Not part of the API.

use convoke_core::services::Record;

use crate::commands::key_backup::{Backup, Choices, STATE_BYTES_MAX};
pub use crate::config::fuzzing::{configuration, hocon};
use crate::exit;
use crate::text::escape;

/// Reads `input` as a file for `kv import`, both unchanged and converted to UTF-16. If `input` is a
/// stored record, also reads the backup that a node would write for that record.
pub fn key_backups(input: &[u8]) {
    let read = |bytes: &[u8]| Backup::read(bytes, STATE_BYTES_MAX, &Choices::default());
    let backup = read(input).inspect_err(|error| {
        let message = escape::messages(&exit::describe(error));
        assert!(message.len() < 2000 && !message.contains(char::is_control));
    });
    if let Ok(text) = str::from_utf8(input)
        && !text.starts_with('\u{feff}')
    {
        let units = [0xfeff].into_iter().chain(text.encode_utf16());
        let utf16: Vec<_> = units.flat_map(u16::to_be_bytes).collect();
        assert_eq!(read(&utf16).ok(), backup.ok());
    }
    if let Ok(record) = Record::decode(input) {
        let text = convoke::fuzzing::kv_backup_of(&record);
        let backup = read(text.as_bytes()).expect("a node's backup can be imported");
        let (owned, shared): (Vec<_>, Vec<_>) =
            (record.values()).partition(|entry| entry.key().owner.is_some());
        let writes = shared.iter();
        let writes = writes.map(|entry| (entry.key().name.to_string(), entry.value().to_vec()));
        assert_eq!(backup.writes, Vec::from_iter(writes));
        assert_eq!(backup.owned, owned.len());
    }
}
