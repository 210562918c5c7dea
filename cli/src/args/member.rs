//! An argument that names a member, in full or by one side of its `@`.

use std::str::FromStr;

use convoke_core::NodeName;

use crate::config::cli_name;
use crate::exit::{Code, Exit};

#[derive(Clone, Debug)]
pub(crate) struct MemberArg {
    text: String,
    /// `None` for a host such as `10.0.0.2`, which cannot be the first part of a name.
    name: Option<NodeName>,
}

impl MemberArg {
    /// The name that the argument stands for. A single word means `word@127.0.0.1`.
    ///
    /// # Errors
    /// If the argument is only a host.
    pub(crate) fn name(&self) -> Result<NodeName, Exit> {
        self.name.clone().ok_or_else(|| {
            let host = &self.text;
            let message =
                format!("{host} is a host: expected a node name, as `convoke members` lists them");
            Exit::new(Code::Usage, message)
        })
    }

    /// The argument, unless it is a full name.
    pub(crate) fn short(&self) -> Option<&str> {
        (!self.text.contains('@')).then_some(&self.text)
    }

    /// The [names](Self::name) of all these arguments.
    pub(crate) fn names<'a>(
        members: impl IntoIterator<Item = &'a Self>,
    ) -> Result<Vec<NodeName>, Exit> {
        members.into_iter().map(Self::name).collect()
    }
}

impl FromStr for MemberArg {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let name = match cli_name(text) {
            Ok(name) => Some(name),
            Err(_) if format!("node@{text}").parse::<NodeName>().is_ok() => None,
            Err(error) => return Err(error),
        };
        let text = text.to_owned();
        Ok(Self { text, name })
    }
}
