//! Words in commands that are printed for the user to run.

pub(crate) use convoke_core::remedy::quoted;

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
