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

#[test]
fn one_source_never_gives_two_values_in_silence() {
    for text in [
        "handlers.run = ['a']\nhandlers.run = ['b']",
        "node.tags.zone = a\nnode.tags.zone = b",
        "node.tags = zone=a\nnode.tags.role = db",
        "node.checks.a.passes = 1\nnode.checks.a.passes = 2\nnode.checks.a.tcp = h:1",
    ] {
        assert!(problem(text).contains("is also set at c.toml:1:"), "{text}");
    }
    from_text("log.level = info\nlog.level = info").unwrap();
    let flags = [("node.tags", "a=1"), ("node.tags", "b=2")];
    let error = load_from("", &[], &flags).unwrap_err().to_string();
    assert!(error.contains("is also set by the flag --set"), "{error}");
}

#[test]
fn an_ambiguous_duration_is_refused_wherever_it_stands() {
    for text in [
        "cluster.autoclean = '1,800s'",
        "detector.reconcile_delay = ['1ms', '1,800s']",
        "[node.checks.a]\ntcp = 'h:1'\ninterval = '1,800s'",
    ] {
        assert!(problem(text).contains(r#"write "1800s" or "1.800s""#));
    }
}

#[test]
fn a_changed_password_is_a_difference() {
    let with = |password| from_environment(&[("CONVOKE_CLUSTER_ETCD_PASSWORD", password)]).unwrap();
    assert_eq!(with("a").differing(&with("b")), ["cluster.etcd.password"]);
    assert!(with("a").differing(&with("a")).is_empty());
}

#[test]
fn a_changed_argument_is_a_difference_although_it_is_not_shown() {
    let with = |handler| from_environment(&[("CONVOKE_HANDLERS_RUN", handler)]).unwrap();
    assert_eq!(with("x a").differing(&with("x b")), ["handlers.run"]);
}
