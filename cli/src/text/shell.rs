//! Words in commands that are printed for the user to run.

/// Quotes a word for the shell, if necessary.
pub(crate) fn quoted(word: &str) -> String {
    let plain = |c: char| c.is_ascii_alphanumeric() || "=.,:_-/%+@".contains(c);
    if word.chars().all(plain) {
        word.to_owned()
    } else {
        format!("'{}'", word.replace('\'', r"'\''"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shell_metacharacters_are_quoted() {
        assert_eq!(quoted("split=9:1"), "split=9:1");
        assert_eq!(quoted("a=b c"), "'a=b c'");
        assert_eq!(quoted("a='$x'"), r"'a='\''$x'\'''");
    }
}
