//! Configuration from environment variables.

use convoke_core::config::QuorumRule;

use super::*;

#[test]
fn lists_in_the_environment_are_separated_by_commas() {
    let seeds = "convoke1@10.0.0.1, [::1]:4370 ,convoke2";
    let effective = from_environment(&[("CONVOKE_CLUSTER_STATIC_SEEDS", seeds)]).unwrap();
    let found: Vec<_> = effective
        .settings
        .cluster
        .seeds
        .iter()
        .map(ToString::to_string)
        .collect();
    assert_eq!(found, ["convoke1@10.0.0.1", "[::1]:4370", "convoke2"]);
    for list in ["1ms,2s", "[1ms, 2s]", r#"["1ms", "2s"]"#] {
        let effective = from_environment(&[("CONVOKE_DETECTOR_RECONCILE_DELAY", list)]).unwrap();
        assert_eq!(
            effective.settings.engine.reconcile_delay,
            (Duration::from_millis(1), Duration::from_secs(2))
        );
    }
}

#[test]
fn variables_take_the_type_of_their_key() {
    let effective = from_environment(&[
        ("CONVOKE_CLUSTER_AUTOHEAL", "false"),
        ("CONVOKE_DETECTOR_FANOUT", "7"),
        ("CONVOKE_CLUSTER_QUORUM", "static:3"),
        ("CONVOKE_CLUSTER_AUTOCLEAN", "never"),
        ("CONVOKE_NODE_NAME", "convoke2"),
        ("CONVOKE_LOG_LEVEL", ""),
    ])
    .unwrap();
    let engine = effective.settings.engine();
    assert!(!engine.autoheal);
    assert_eq!(
        (engine.fanout, engine.quorum, engine.autoclean),
        (7, QuorumRule::Static(3), None)
    );
    assert_eq!(effective.settings.node.name.as_str(), "convoke2@127.0.0.1");
    assert_eq!(
        effective.origin("log.level"),
        Origin::Default,
        "an empty variable sets nothing"
    );
}

#[test]
fn an_unknown_variable_is_an_error_with_a_suggestion() {
    let error = from_environment(&[("CONVOKE_NODE_NMAE", "a@h")])
        .unwrap_err()
        .to_string();
    assert_eq!(
        error,
        "environment CONVOKE_NODE_NMAE: unknown variable: did you mean CONVOKE_NODE_NAME?"
    );
    let error = from_environment(&[("CONVOKE_DETECTOR_FANOUT", "many")])
        .unwrap_err()
        .to_string();
    let expected =
        "environment CONVOKE_DETECTOR_FANOUT: detector.fanout: expected an integer, found \"many\"";
    assert_eq!(error, expected);
}

#[test]
fn a_variable_for_the_secret_is_pointed_to_the_file() {
    for name in ["SECRET", "SECURITY_SECRET", "SECRET_FILE", "NODE_COOKIE"] {
        let variable = format!("CONVOKE_{name}");
        let error = from_environment(&[(&variable, "hunter2")]).unwrap_err();
        let error = error.to_string();
        assert!(
            error.contains("set CONVOKE_SECURITY_SECRET_FILE to the file's path"),
            "{error}"
        );
        assert!(!error.contains("hunter2"), "{error}");
    }
}

#[test]
fn kubernetes_service_variables_are_accepted() {
    let links = [
        ("CONVOKE_SERVICE_HOST", "10.0.0.1"),
        ("CONVOKE_SERVICE_PORT_HTTP", "80"),
        ("CONVOKE_PORT", "tcp://10.0.0.1:80"),
        ("CONVOKE_PORT_80_TCP_ADDR", "10.0.0.1"),
    ];
    from_environment(&links).unwrap();
}

#[test]
fn epmd_mode_is_one_variable_and_takes_names_that_the_port_rule_refuses() {
    let mapping = |variables: &[(&str, &str)]| {
        let effective = from_environment(variables).unwrap();
        (
            effective.settings.node.port_mapping,
            effective.origin("node.port_mapping").to_string(),
        )
    };
    let on = (PortMapping::Epmd, "environment WITH_EPMD".to_owned());
    let far = ("CONVOKE_NODE_NAME", "convoke1000@127.0.0.1");
    assert_eq!(mapping(&[("WITH_EPMD", "1")]), on);
    assert_eq!(mapping(&[("WITH_EPMD", "true"), far]), on);
    for off in ["", "0", "0\r", "False"] {
        let (mapping, _) = mapping(&[("WITH_EPMD", off)]);
        assert_eq!(mapping, PortMapping::Conventional);
    }
    assert!(from_environment(&[far]).is_err());
}

#[test]
fn the_names_of_variables_can_be_checked_alone() {
    let senseless = Environment::of(&[("CONVOKE_CLUSTER_AUTOHEAL", "perhaps")]);
    senseless.check_names().unwrap();
    let mistyped = Environment::of(&[("CONVOKE_NODE_NMAE", "a")]);
    let error = mistyped.check_names().unwrap_err().to_string();
    assert!(
        error.ends_with("did you mean CONVOKE_NODE_NAME?"),
        "{error}"
    );
}

/// A value for a key as it is written in a variable.
fn sample(key: &Key) -> String {
    let default = (key.field)(&mut Settings::default()).show();
    let toml = match key.path {
        "node.tags" => "'zone=a,role=db'",
        "node.checks" => r#""{a = {tcp = 'h:1'}}""#,
        "handlers.run" => "'user:a=/bin/echo --loud'",
        "cluster.static.seeds" => "'a@h,b@h'",
        "cluster.k8s.suffix" | "http.allowed_hosts" => "'example.org'",
        "security.name_bindings" => "'dns:{host}'",
        "security.force_leave_by" => "'ops*@*'",
        _ => default.as_deref().unwrap_or(key.example),
    };
    let word = |value: &toml::Value| value.as_str().map_or(value.to_string(), Into::into);
    match toml.parse().expect(key.path) {
        toml::Value::Array(items) => items.iter().map(word).collect::<Vec<_>>().join(","),
        value => word(&value),
    }
}

#[test]
fn no_key_takes_a_line_end_quotes_or_a_comment_into_its_value() {
    for key in key::all() {
        let read = |text: &str| {
            let (mut settings, mut problems) = (Settings::default(), Vec::new());
            let environment = Environment::of(&[(&key.variable(), text)]);
            let found = environment.assignments(&mut problems);
            problems.pop().map_or(Ok(()), |it| Err(it.message))?;
            assign(key, &found[0].raw, &mut settings)?;
            Ok::<_, String>((key.field)(&mut settings).show())
        };
        let text = sample(key);
        let clean = read(&text).expect(key.path);
        for (written, cause) in [
            (format!("{text}\r"), "line end"),
            (format!("{text}\n"), "line end"),
            (format!("\"{text}\""), "quotes"),
            (format!("\"{text}\"\r"), "quotes"),
            (format!("'{text}'"), "quotes"),
            (format!("{text} # note"), "comment"),
        ] {
            match read(&written) {
                // A command is printed with its comment, which is not among its arguments.
                Ok(value) => {
                    let value = value.map(|it| it.replace(" # note", ""));
                    assert_eq!(value, clean, "{}: {written:?}", key.path);
                    assert!(cause != "comment" || text.contains(' '), "{}", key.path);
                }
                Err(error) => assert!(error.contains(cause), "{written:?}: {error}"),
            }
        }
    }
}

#[test]
fn stray_text_is_named_in_lists_directories_and_the_flat_form() {
    for (name, value, cause) in [
        ("CONVOKE_NODE_TAGS", r#"zone="north""#, "quotes"),
        ("CONVOKE_NODE_TAGS", r#""a=1",b=2"#, "quotes"),
        ("CONVOKE_NODE_TAGS", r#"dc="eu-1,rack=4""#, "quotes"),
        ("CONVOKE_HANDLERS_RUN", "'serf:/opt/hook'", "quotes"),
        ("CONVOKE_NODE_TAGS", "a=1\nb=2", "line end"),
        ("CONVOKE_NODE_DATA_DIR", "/srv/data\r", "line end"),
        ("CONVOKE_NODE_DATA_DIR", "/srv/data ", "white space"),
        ("CONVOKE_HANDLERS_RUN", "user=KEY=1 a", "`env`"),
        ("XDG_STATE_HOME", "/srv\r", "line end"),
        ("WITH_EPMD", "\"0\"", "quotes"),
    ] {
        let error = from_environment(&[(name, value)]).unwrap_err().to_string();
        assert!(error.contains(name) && error.contains(cause), "{error}");
    }
    for key in ["cluster.name", "node.tags.zone", "node.data_dir"] {
        for mark in [";", "//"] {
            assert!(problem(&format!("{key} = a {mark} note")).contains("comment"));
        }
    }
}

#[test]
fn values_that_only_resemble_stray_text_are_kept() {
    for (name, value) in [
        ("CONVOKE_NODE_TAGS", "lang=c#,owner:team=ops@example.org"),
        ("CONVOKE_NODE_TAGS", r#"["rack=b #4", "roles=a,b"]"#),
        ("CONVOKE_NODE_DATA_DIR", "/srv/a:b/convoke@127.0.0.1"),
        ("CONVOKE_NODE_DATA_DIR", "\r"),
        ("CONVOKE_CLUSTER_STATIC_SEEDS", "h:1,\n b@h,[::1]:2\n"),
        ("CONVOKE_CLUSTER_ETCD_PASSWORD", "#a:b@\"c;"),
        ("CONVOKE_HANDLERS_RUN", "'/opt/my app/a' 'b'\nserf:a ; b"),
    ] {
        from_environment(&[(name, value)]).expect(value);
    }
}
