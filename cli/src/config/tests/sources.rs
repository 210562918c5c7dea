//! The precedence of defaults, the file, the environment and flags.

use super::*;

#[test]
fn an_empty_file_gives_the_defaults() {
    let effective = from_text("").unwrap();
    assert_eq!(effective.settings.node.name.as_str(), "convoke@127.0.0.1");
    assert_eq!(effective.settings.engine(), EngineConfig::lan());
    assert_eq!(effective.origin("node.name"), Origin::Default);
}

#[test]
fn precedence_is_flags_then_environment_then_file_then_defaults() {
    let file = "[cluster]\nname = \"file\"";
    let variables = [("CONVOKE_CLUSTER_NAME", "environment")];
    let flags = [("cluster.name", "flag")];
    let name = |effective: Effective| {
        (
            effective.settings.cluster.name.0.clone(),
            effective.origin("cluster.name").to_string(),
        )
    };
    assert_eq!(
        name(load_from("", &[], &[]).unwrap()),
        ("convoke".into(), "default".into())
    );
    let (value, origin) = name(load_from(file, &[], &[]).unwrap());
    assert!(
        value == "file" && origin.ends_with("c.toml:2:8"),
        "{value} {origin}"
    );
    let from_variable = name(load_from(file, &variables, &[]).unwrap());
    assert_eq!(
        from_variable,
        (
            "environment".into(),
            "environment CONVOKE_CLUSTER_NAME".into()
        )
    );
    let from_flag = name(load_from(file, &variables, &flags).unwrap());
    assert_eq!(from_flag, ("flag".into(), "flag --set".into()));
}

#[test]
fn an_overridden_value_is_still_checked() {
    let error = load_from(
        "[cluster]\nautoclean = 5",
        &[("CONVOKE_CLUSTER_AUTOCLEAN", "5m")],
        &[],
    )
    .unwrap_err();
    assert!(
        error
            .to_string()
            .contains("c.toml:2:13: cluster.autoclean: expected a duration"),
        "{error}"
    );
}

#[test]
fn a_file_that_is_named_and_missing_is_an_error() {
    let file = Some(PathBuf::from("/nonexistent/convoke.toml"));
    let error = load(&Sources {
        file,
        ..Sources::default()
    })
    .unwrap_err();
    assert!(
        error
            .to_string()
            .starts_with("/nonexistent/convoke.toml: cannot read"),
        "{error}"
    );
    let environment = Environment::of(&[("CONVOKE_CONFIG", "/nonexistent/other.toml")]);
    let error = load(&Sources {
        environment,
        ..Sources::default()
    })
    .unwrap_err();
    assert!(
        error
            .to_string()
            .starts_with("/nonexistent/other.toml: cannot read"),
        "{error}"
    );
}

#[test]
fn an_unknown_key_on_the_command_line_is_an_error_with_a_suggestion() {
    let error = load_from("", &[], &[("detector.fanuot", "3")])
        .unwrap_err()
        .to_string();
    assert_eq!(
        error,
        "flag --set: detector.fanuot: unknown key: did you mean detector.fanout?"
    );
}
