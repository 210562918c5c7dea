//! `cluster.founder`: which node may form a new cluster.

use convoke_core::NodeName;

use super::value::{Parse, Raw};

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Founder {
    Any,
    None,
    Node(NodeName),
}

impl Founder {
    pub(crate) fn allows(&self, node: &NodeName) -> bool {
        match self {
            Self::Any => true,
            Self::None => false,
            Self::Node(founder) => founder == node,
        }
    }
}

impl Parse for Founder {
    fn expects() -> String {
        format!("\"any\", \"none\" or {}", NodeName::expects())
    }

    fn parse(raw: &Raw) -> Result<Self, String> {
        match raw.keyword().as_deref() {
            Some("any") => Ok(Self::Any),
            Some("none") => Ok(Self::None),
            // Require the `@`: a bare word would name a different node on each host, and a
            // misspelled keyword would be accepted as a name.
            Some(name) if name.contains('@') => <NodeName as Parse>::parse(raw).map(Self::Node),
            _ => Err(String::new()),
        }
    }

    fn print(&self) -> String {
        match self {
            Self::Any => "\"any\"".into(),
            Self::None => "\"none\"".into(),
            Self::Node(name) => name.print(),
        }
    }
}
