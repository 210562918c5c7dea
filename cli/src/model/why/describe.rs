//! Puts a failure detector decision into words.

use convoke_core::NodeName;

use super::Found;

/// Describes a finding, with the node that logged it as the subject.
pub(crate) fn describe(found: &Found) -> String {
    let refused = found.refused == Some(true);
    let by = || named(found.by.as_ref(), "a former member");
    let via = |before: &str| {
        let via = found.via.as_ref();
        via.map_or_default(|via| format!("{before}{via}"))
    };
    match found.finding.as_str() {
        "silent" => silent(found),
        "accused" if found.via.is_some() => format!(
            "learned{} that {} declared it failed; too few confirmations to accept",
            via(" via "),
            by()
        ),
        "accused" => format!("learned that {} suspects it{}", by(), at_its_port(refused)),
        "crash_hint" => {
            "received a crash hint: its TCP connection closed and a new one was refused".to_owned()
        }
        "host_answered" => {
            "found that its host still accepts TCP connections: the process is frozen or starved, \
             or only UDP is blocked"
                .to_owned()
        }
        "host_silent" => {
            "found that its host accepts no TCP connection: the host is down or cut off, the process \
             has ended, or TCP is blocked too"
                .to_owned()
        }
        "answered" => "sent a confirmation probe and received an ack".to_owned(),
        "answered_late" => "received a late ack and withdrew its suspicion".to_owned(),
        "refuted" => format!(
            "received its refutation (incarnation {})",
            found.incarnation
        ),
        "withdrawn" => "withdrew its suspicion: no other member was responding either".to_owned(),
        "convicted" => {
            let accusers: Vec<&NodeName> = found.accusers.iter().flatten().collect();
            format!(
                "declared it failed: suspected by {}{}",
                list(&accusers),
                at_its_port(refused)
            )
        }
        "believed" => believed(found),
        "confirmed" => {
            "confirmed the failure reported by other members: no response to a probe".to_owned()
        }
        "moved" => format!(
            "saw it rejoin{} (incarnation {}): its address changed, or another process took \
             over the name",
            at_address(found),
            found.incarnation
        ),
        "admitted" => format!(
            "saw it join as a new member (incarnation {})",
            found.incarnation
        ),
        "returned" => format!("saw it rejoin (incarnation {})", found.incarnation),
        "restarted" => format!("saw it restart (incarnation {})", found.incarnation),
        "left" => "learned that it left".to_owned(),
        "removed" if found.via.is_none() => "removed it by force-leave".to_owned(),
        "removed" => format!("learned of its removal{}", via(" via ")),
        "forgotten" => "reaped it from the member list".to_owned(),
        "denied" => match &found.by {
            Some(by) => format!("refuted a suspicion raised by {by}"),
            None => "refuted a suspicion about itself".to_owned(),
        },
        "gave_way" => "gave up its name: another process has the same name".to_owned(),
        "replaced" => replaced(found),
        "missed" => format!(
            "marked it failed: listed in the saved state but not seen since startup{}",
            at_its_port(refused)
        ),
        // A finding from a later version.
        other => other.to_owned(),
    }
}

fn silent(found: &Found) -> String {
    let refused = at_its_port(found.refused == Some(true));
    let tried = match found.way.as_deref() {
        Some("probe") => "suspected it: no response to datagram and stream probes",
        Some("knock") => return "reported its port unreachable to other members".to_owned(),
        _ => "suspected it: no response to a confirmation probe",
    };
    let helpers = |names: &Option<Vec<NodeName>>, before: &str, after: &str| {
        let names: Vec<&NodeName> = names.iter().flatten().collect();
        match names.as_slice() {
            [] => String::new(),
            names => format!("; {before}{}{after}", list(names)),
        }
    };
    format!(
        "{tried}{}{}{refused}",
        helpers(&found.heard_nothing, "", " could not reach it either"),
        helpers(
            &found.said_nothing,
            "no response from ",
            " to the indirect probe request"
        ),
    )
}

fn believed(found: &Found) -> String {
    let count = match found.accusers_count {
        Some(count) => format!(", suspected by {count}"),
        None => String::new(),
    };
    let refused = at_its_port(found.refused == Some(true));
    let via = found
        .via
        .as_ref()
        .filter(|via| found.by.as_ref() != Some(via));
    let via = via.map_or_default(|via| format!(" via {via}"));
    match &found.by {
        Some(by) => format!("accepted the failure declared by {by}{via}{count}{refused}"),
        None => format!("accepted a failure declaration{via}{refused}"),
    }
}

fn replaced(found: &Found) -> String {
    format!(
        "saw another process{} take over the name before it had failed: address change or \
         name conflict",
        at_address(found)
    )
}

fn at_address(found: &Found) -> String {
    let address = found.address;
    address.map_or_default(|at| format!(" at {at}"))
}

fn at_its_port(refused: bool) -> &'static str {
    if refused { "; port unreachable" } else { "" }
}

fn named(name: Option<&NodeName>, otherwise: &str) -> String {
    name.map_or_else(|| otherwise.to_owned(), ToString::to_string)
}

pub(crate) fn list(names: &[&NodeName]) -> String {
    let names: Vec<&str> = names.iter().map(|name| name.as_str()).collect();
    names.join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found(json: &str) -> Found {
        let json = format!(r#"{{"at":"T","node":"a@h","incarnation":7,{json}}}"#);
        serde_json::from_str(&json).unwrap()
    }

    #[test]
    fn each_finding_is_a_sentence() {
        let sentences = [
            (
                r#""finding":"silent","way":"probe","refused":true,"heard_nothing":["b@h","c@h"],"said_nothing":["d@h"]"#,
                "suspected it: no response to datagram and stream probes; b@h, c@h could not \
                 reach it either; no response from d@h to the indirect probe request; port \
                 unreachable",
            ),
            (
                r#""finding":"silent","way":"trial","refused":false"#,
                "suspected it: no response to a confirmation probe",
            ),
            (
                r#""finding":"accused","by":"b@h","refused":true"#,
                "learned that b@h suspects it; port unreachable",
            ),
            (
                r#""finding":"accused","by":"b@h","via":"c@h","refused":false"#,
                "learned via c@h that b@h declared it failed; too few confirmations to accept",
            ),
            (
                r#""finding":"accused","refused":false"#,
                "learned that a former member suspects it",
            ),
            (
                r#""finding":"convicted","accusers":["a@h","b@h"],"refused":false"#,
                "declared it failed: suspected by a@h, b@h",
            ),
            (
                r#""finding":"believed","by":"b@h","via":"b@h","accusers_count":3,"refused":false"#,
                "accepted the failure declared by b@h, suspected by 3",
            ),
            (
                r#""finding":"believed","by":"b@h","via":"c@h","accusers_count":3,"refused":true"#,
                "accepted the failure declared by b@h via c@h, suspected by 3; port unreachable",
            ),
            (
                r#""finding":"refuted""#,
                "received its refutation (incarnation 7)",
            ),
            (r#""finding":"removed""#, "removed it by force-leave"),
            (
                r#""finding":"removed","via":"b@h""#,
                "learned of its removal via b@h",
            ),
            (
                r#""finding":"moved","address":"10.0.0.9:4370""#,
                "saw it rejoin at 10.0.0.9:4370 (incarnation 7): its address changed, or \
                 another process took over the name",
            ),
            (
                r#""finding":"admitted""#,
                "saw it join as a new member (incarnation 7)",
            ),
            (r#""finding":"of_tomorrow""#, "of_tomorrow"),
        ];
        for (json, sentence) in sentences {
            assert_eq!(describe(&found(json)), sentence);
        }
    }
}
