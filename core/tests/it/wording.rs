//! An application has no configuration file and no command line, so its messages name neither.

use convoke_core::message::Refusal;
use convoke_core::voting::{ElectionError, NoQuorum, WaitReason};
use convoke_core::{Hazard, NodeName, Uncertainty};

#[test]
fn messages_name_the_fields_and_methods_of_the_library() {
    let name: NodeName = "n1000@127.0.0.1".parse().unwrap();
    let address = "127.0.0.1:4370".parse().unwrap();
    let cases: [(&dyn ToString, &str); 15] = [
        (&Hazard::NameInUse(address), "Options::name"),
        (
            &Hazard::RulesDiffer(name.clone()),
            "EngineConfig::split_brain",
        ),
        (&Hazard::ForeignSeed(name), "Node::join"),
        (&Hazard::Withdrawn, "Node::join"),
        (&NoQuorum::Seeds(vec![address]), "Bootstrap::Founder"),
        (&NoQuorum::JoinOnly, "Options::bootstrap"),
        (&NoQuorum::OnlySeed, "the only seed"),
        (&NoQuorum::Removed, "Node::join"),
        (&NoQuorum::NoVoterSet, "Node::remove_member_without_quorum"),
        (&NoQuorum::TooFewMembers, "EngineConfig::quorum"),
        (&ElectionError::QuorumRule, "QuorumRule::Majority"),
        (&WaitReason::Alone, "Bootstrap::Expect(1)"),
        (
            &Refusal::Full { members_max: 3 },
            "EngineConfig::members_max",
        ),
        (&Refusal::Down, "EngineConfig::split_brain"),
        (&Uncertainty::Down, "EngineConfig::split_brain"),
    ];
    for (message, expected) in cases {
        let message = message.to_string();
        assert!(message.contains(expected), "{message}");
        let is_key =
            |word: &str| word.trim_end_matches('.').contains('.') && !word.contains("127.");
        assert!(!message.split(' ').any(is_key), "{message}");
        assert!(!message.contains("`convoke "), "{message}");
    }
}
