//! Other nodes as an operator writes them.

pub(crate) use convoke::seeds::Target;
use convoke_core::NodeName;

/// Reads a node name; a bare `name` gets the local host.
///
/// # Errors
/// When it is no node name.
pub(crate) fn local_name(text: &str) -> Result<NodeName, convoke_core::name::NameError> {
    match text.contains('@') || text.is_empty() {
        true => text.parse(),
        false => format!("{text}@127.0.0.1").parse(),
    }
}
