//! Reads `golden.txt`, which has one `name hex` pair per line.

/// The bytes that the release produced for the sample `name`.
pub(crate) fn golden(name: &str) -> Vec<u8> {
    let hex = recorded(name);
    let byte = |at| u8::from_str_radix(&hex[at..at + 2], 16).unwrap();
    (0..hex.len()).step_by(2).map(byte).collect()
}

#[track_caller]
pub(crate) fn assert_golden(name: &str, bytes: &[u8]) {
    let hex: String = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
    assert_eq!(hex, recorded(name), "{name} differs from the release");
}

fn recorded(name: &str) -> &'static str {
    include_str!("golden.txt")
        .lines()
        .find_map(|line| line.strip_prefix(name)?.strip_prefix(' '))
        .unwrap_or_else(|| panic!("golden.txt has no sample named {name}"))
}
