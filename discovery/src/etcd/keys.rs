//! The layout of the keys: `<prefix>/<cluster name>/nodes/<node name>`.
//!
//! Clusters that share an etcd must not find each other, so each reads only the keys that start
//! with its own `…/nodes/`. The cluster name is always one path segment: `%` and `/` are escaped as
//! `%25` and `%2F`.

use convoke_core::NodeName;

/// The keys of one cluster.
#[derive(Clone, Debug)]
pub(super) struct Keys {
    key_prefix: String,
}

impl Keys {
    pub(super) fn new(prefix: &str, cluster: &str) -> Self {
        let prefix = prefix.trim_end_matches('/');
        let cluster = cluster.replace('%', "%25").replace('/', "%2F");
        Self {
            key_prefix: format!("{prefix}/{cluster}/nodes/"),
        }
    }

    /// The common prefix of the keys, for messages.
    pub(super) fn key_prefix(&self) -> &str {
        &self.key_prefix
    }

    /// The start of the key range.
    pub(super) fn first(&self) -> Vec<u8> {
        self.key_prefix.clone().into_bytes()
    }

    /// The exclusive end of the key range.
    pub(super) fn end(&self) -> Vec<u8> {
        let mut end = self.first();
        *end.last_mut().expect("a folder ends with a slash") += 1;
        end
    }

    /// The key of a node.
    pub(super) fn of(&self, node: &NodeName) -> Vec<u8> {
        format!("{}{node}", self.key_prefix).into_bytes()
    }

    /// The node name in a key, if it is a node's key in this cluster.
    pub(super) fn node(&self, key: &[u8]) -> Option<NodeName> {
        let name = key.strip_prefix(self.key_prefix.as_bytes())?;
        std::str::from_utf8(name).ok()?.parse().ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn name(text: &str) -> NodeName {
        text.parse().expect(text)
    }

    fn holds(keys: &Keys, key: &[u8]) -> bool {
        (keys.first().as_slice()..keys.end().as_slice()).contains(&key)
    }

    #[test]
    fn the_range_holds_the_clusters_keys_and_no_others() {
        let keys = Keys::new("convokecl", "prod");
        assert_eq!(
            keys.of(&name("a@10.0.0.1")),
            b"convokecl/prod/nodes/a@10.0.0.1"
        );
        assert!(holds(&keys, &keys.of(&name("a@10.0.0.1"))));
        assert!(holds(&keys, &keys.of(&name("z@zz.example"))));
        for other in [
            "convokecl/prod/nodes",
            "convokecl/prod/nodes0",
            "convokecl/prod/nodesx",
            "convokecl/prod2/nodes/a@h",
            "zzz",
            "convokecl/prod/",
        ] {
            assert!(!holds(&keys, other.as_bytes()), "{other}");
        }
    }

    #[test]
    fn key_ranges_of_different_clusters_never_overlap() {
        let names = [
            "a",
            "a/nodes",
            "a%2Fnodes",
            "a/nodes/x",
            "a%2fnodes",
            "",
            "/",
            "a/",
            "%",
            "é",
        ];
        for one in names {
            for other in names.iter().filter(|other| **other != one) {
                let (one, other) = (Keys::new("p", one), Keys::new("p", other));
                assert!(!holds(&one, &other.of(&name("n@h"))), "{one:?} {other:?}");
            }
        }
    }

    #[test]
    fn a_prefix_may_end_with_a_slash() {
        assert_eq!(Keys::new("/p/", "c").of(&name("n@h")), b"/p/c/nodes/n@h");
    }

    #[test]
    fn only_a_node_name_is_a_node() {
        let keys = Keys::new("p", "c");
        assert_eq!(keys.node(b"p/c/nodes/n@h"), Some(name("n@h")));
        // The first key belongs to another cluster, whose prefix lies within this cluster's range.
        for key in [
            "p/c/nodes/x/nodes/n@h",
            "p/c/nodes/",
            "p/c/nodes/n",
            "other",
        ] {
            assert_eq!(keys.node(key.as_bytes()), None, "{key}");
        }
        assert_eq!(keys.node(b"p/c/nodes/\xff@h"), None);
    }
}
