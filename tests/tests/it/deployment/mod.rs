//! Checks that the files in `cli/deploy/` are valid, and that a node accepts their configuration.

mod chart;
mod container;
mod docker;
mod image;
mod notify;
mod package;
mod pods;

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::process::Command;

use convoke_tests::Fleet;
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{ConfigMap, Container, Service, ServiceAccount};
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use k8s_openapi::api::rbac::v1::{Role, RoleBinding};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

fn file(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("../cli/deploy")
        .join(name)
}

fn text(name: &str) -> String {
    std::fs::read_to_string(file(name)).expect(name)
}

/// The documents of `kubernetes.yaml`, by kind.
fn documents() -> BTreeMap<String, Value> {
    let parsed: Vec<Value> =
        serde_saphyr::from_multiple(&text("kubernetes.yaml")).expect("it is YAML");
    let by_kind: BTreeMap<String, Value> = parsed
        .iter()
        .map(|document| {
            (
                document["kind"]
                    .as_str()
                    .expect("each has a kind")
                    .to_owned(),
                document.clone(),
            )
        })
        .collect();
    assert_eq!(by_kind.len(), parsed.len(), "one of each kind");
    by_kind
}

/// Parses the document of one kind. Unknown fields fail the test.
fn read<T: DeserializeOwned + Serialize>(kind: &str) -> T {
    let mut documents = documents();
    let document = documents
        .remove(kind)
        .unwrap_or_else(|| panic!("no {kind}"));
    let read: T =
        serde_json::from_value(document.clone()).unwrap_or_else(|error| panic!("{kind}: {error}"));
    let known = serde_json::to_value(&read).expect("it was read");
    expect_known(kind, &document, &known);
    read
}

/// Asserts that every field of `written` survived parsing into `known`.
#[track_caller]
fn expect_known(at: &str, written: &Value, known: &Value) {
    match (written, known) {
        (Value::Object(written), Value::Object(known)) => {
            for (key, value) in written {
                let at = format!("{at}.{key}");
                expect_known(
                    &at,
                    value,
                    known
                        .get(key)
                        .unwrap_or_else(|| panic!("{at} is not a known field")),
                );
            }
        }
        (Value::Array(written), Value::Array(known)) => {
            assert_eq!(written.len(), known.len(), "{at}");
            for (n, (written, known)) in written.iter().zip(known).enumerate() {
                expect_known(&format!("{at}[{n}]"), written, known);
            }
        }
        (written, known) => assert_eq!(written, known, "{at}"),
    }
}

fn node(set: &StatefulSet) -> Container {
    let pod = set
        .spec
        .as_ref()
        .and_then(|spec| spec.template.spec.clone())
        .expect("it has pods");
    pod.containers
        .into_iter()
        .find(|container| container.name == "convoke")
        .expect("it runs a node")
}

/// The pods' `convoke.toml`.
fn configuration() -> String {
    let config: ConfigMap = read("ConfigMap");
    config.data.expect("it has data")["convoke.toml"].clone()
}

/// The variables of one pod of the manifest.
fn environment(ordinal: u8, ip: IpAddr) -> BTreeMap<String, String> {
    let container = node(&read("StatefulSet"));
    environment_of(container, &format!("convoke-{ordinal}"), ip)
}

/// The variables of a container, expanded as the kubelet does.
fn environment_of(container: Container, pod: &str, ip: IpAddr) -> BTreeMap<String, String> {
    let fields = BTreeMap::from([
        ("metadata.name", pod.to_owned()),
        ("metadata.namespace", "fleet".to_owned()),
        ("status.podIP", ip.to_string()),
    ]);
    let mut variables = BTreeMap::<String, String>::new();
    for variable in container.env.expect("it has variables") {
        let mut value = match variable.value_from.and_then(|source| source.field_ref) {
            Some(field) => fields[field.field_path.as_str()].clone(),
            None => variable.value.expect("a literal value"),
        };
        for (name, earlier) in &variables {
            value = value.replace(&format!("$({name})"), earlier);
        }
        assert!(!value.contains("$("), "{value} uses an undefined variable");
        variables.insert(variable.name, value);
    }
    variables
}

#[test]
fn a_field_that_kubernetes_does_not_know_is_noticed() {
    let written = serde_json::json!({"metadata": {"name": "x"}, "spec": {"clusterIp": "None"}});
    let read: Service =
        serde_json::from_value(written.clone()).expect("unknown fields are ignored");
    let known = serde_json::to_value(&read).expect("it was read");
    let noticed = std::panic::catch_unwind(|| expect_known("Service", &written, &known));
    noticed.expect_err("clusterIp is a misspelling of clusterIP");
}

#[test]
fn the_kubernetes_documents_are_valid_and_consistent() {
    let kinds: Vec<String> = documents().into_keys().collect();
    assert_eq!(
        kinds,
        [
            "ConfigMap",
            "PodDisruptionBudget",
            "Role",
            "RoleBinding",
            "Service",
            "ServiceAccount",
            "StatefulSet"
        ]
    );
    let account: ServiceAccount = read("ServiceAccount");
    let role: Role = read("Role");
    let binding: RoleBinding = read("RoleBinding");
    let service: Service = read("Service");
    let set: StatefulSet = read("StatefulSet");

    let rules = role.rules.expect("it has rules");
    assert_eq!(rules.len(), 1, "the role needs only one rule");
    assert_eq!(
        rules[0].api_groups.as_deref(),
        Some(&["discovery.k8s.io".to_owned()][..])
    );
    assert_eq!(
        rules[0].resources.as_deref(),
        Some(&["endpointslices".to_owned()][..])
    );
    assert_eq!(rules[0].verbs, ["list", "watch"]);
    assert_eq!(Some(&binding.role_ref.name), role.metadata.name.as_ref());
    assert_eq!(
        Some(&binding.subjects.expect("it binds")[0].name),
        account.metadata.name.as_ref()
    );

    let spec = set.spec.clone().expect("it has a spec");
    let pods = spec.template.metadata.and_then(|metadata| metadata.labels);
    assert_eq!(spec.selector.match_labels, pods);
    let ports = service
        .spec
        .as_ref()
        .and_then(|spec| spec.ports.clone())
        .expect("it has ports");
    let services = service.spec.expect("it has a spec");
    assert_eq!(services.selector, pods);
    assert_eq!(services.cluster_ip.as_deref(), Some("None"), "headless");
    assert_eq!(services.publish_not_ready_addresses, Some(true));
    let budget: PodDisruptionBudget = read("PodDisruptionBudget");
    assert_eq!(budget.spec.unwrap().selector, Some(spec.selector));
    assert_eq!(spec.service_name, service.metadata.name);
    assert_eq!(spec.pod_management_policy.as_deref(), Some("Parallel"));
    let pod = spec.template.spec.expect("it has pods");
    assert_eq!(pod.service_account_name, account.metadata.name);
    let of_node: Vec<i32> = node(&set)
        .ports
        .expect("it has ports")
        .iter()
        .map(|port| port.container_port)
        .collect();
    assert_eq!(
        of_node,
        ports.iter().map(|port| port.port).collect::<Vec<_>>()
    );

    let volumes = pod
        .volumes
        .unwrap_or_default()
        .into_iter()
        .map(|volume| volume.name);
    let claims = spec
        .volume_claim_templates
        .unwrap_or_default()
        .into_iter()
        .filter_map(|claim| claim.metadata.name);
    let there: BTreeSet<String> = volumes.chain(claims).collect();
    let containers = pod
        .init_containers
        .unwrap_or_default()
        .into_iter()
        .chain(pod.containers);
    for mount in containers.flat_map(|container| container.volume_mounts.unwrap_or_default()) {
        assert!(there.contains(&mount.name), "no volume {}", mount.name);
    }
}

#[test]
fn the_configuration_of_the_stateful_set_is_accepted() {
    let fleet = Fleet::new();
    let configured = configuration();
    let path = fleet.folder().join("convoke.toml");
    std::fs::write(&path, &configured).expect("the folder is writable");

    let check = || fleet.convoke(&["config", "check", &path.display().to_string()]);
    check().expect_code(0);
    // Control case: the check does reject an invalid value.
    let wrong = configured.replace("app_name = \"convoke\"", "app_name = \"no name\"");
    std::fs::write(&path, wrong).expect("the folder is writable");
    check()
        .expect_code(78)
        .expect_complaint(&["cluster.k8s.app_name"]);
    std::fs::write(&path, configured).expect("the folder is writable");

    let mut command = fleet.command(&["config", "show"]);
    command.env("CONVOKE_CONFIG", &path);
    command.envs(environment(0, [10, 1, 2, 3].into()));
    let shown = convoke_tests::run(&mut command);
    shown.expect_code(0);
    for words in [
        "convoke@convoke-0.convoke.fleet.svc.cluster.local",
        "10.1.2.3",
        "hostname",
    ] {
        assert!(shown.stdout.contains(words), "no {words} in {shown:?}");
    }
}

/// The settings in the unit's `[Service]` section.
fn service() -> Vec<(String, String)> {
    let text = text("convoke.service");
    let section = text.split("[Service]\n").nth(1).expect("it has a service");
    let section = section.split("\n[").next().expect("it ends");
    let lines = section
        .lines()
        .filter(|line| !line.is_empty() && !line.starts_with('#'));
    let pair = |line: &str| {
        line.split_once('=')
            .map(|(key, value)| (key.to_owned(), value.to_owned()))
    };
    lines
        .map(|line| pair(line).unwrap_or_else(|| panic!("{line}")))
        .collect()
}

#[test]
fn the_unit_matches_the_programs_behavior() {
    let settings = service();
    let has = |key: &str, value: &str| settings.iter().any(|(k, v)| k == key && v == value);
    for (key, value) in [
        ("Type", "notify"),
        ("ExecStart", "/usr/local/bin/convoke start"),
        ("User", "convoke"),
        ("WatchdogSec", "30s"),
        ("Restart", "on-failure"),
        ("RestartPreventExitStatus", "78"),
        ("NoNewPrivileges", "yes"),
        ("ProtectSystem", "strict"),
        ("CapabilityBoundingSet", ""),
    ] {
        assert!(has(key, value), "no {key}={value} in {settings:?}");
    }
}

/// The manual's unit for `convoke lead`, which is that for `run` with another command.
fn unit_of_lead() -> String {
    let manual = text("../docs/production.md");
    let (_, rest) = manual.rsplit_once("```ini\n").expect("it has a unit");
    let command = rest.split_once("```").expect("the block ends").0;
    let unit = crate::services::held_tags::users::unit_of_run().replace("\\\n", " ");
    let replaced = unit.lines().find(|it| it.starts_with("ExecStart="));
    unit.replace(replaced.expect("a command"), command)
}

/// Both programs may need many restarts: the agent exits at once while its address is missing, and
/// `lead` exits at once while the agent is not running.
#[test]
fn systemd_never_gives_up_restarting_either_unit() {
    for unit in [text("convoke.service"), unit_of_lead()] {
        let (_, section) = unit.split_once("[Unit]\n").unwrap();
        let mut section = section.lines().take_while(|line| !line.starts_with('['));
        assert!(
            section.any(|line| line == "StartLimitIntervalSec=0"),
            "{unit}"
        );
    }
}

#[test]
fn systemd_accepts_the_unit() {
    let folder = tempfile::tempdir().expect("the temporary folder is writable");
    // Substitute `/bin/true`: `systemd-analyze` checks that the program exists, and `convoke` is not
    // installed here.
    let unit = text("convoke.service").replace("/usr/local/bin/convoke", "/bin/true");
    let path = folder.path().join("convoke.service");
    std::fs::write(&path, unit).expect("a fresh folder is writable");
    let drop_ins = folder.path().join("convoke.service.d");
    std::fs::create_dir(&drop_ins).expect("a fresh folder is writable");
    std::fs::copy(file("pki.conf"), drop_ins.join("pki.conf")).expect("a fresh folder is writable");
    let verify = |path: &Path| {
        convoke_tests::require("systemd-analyze");
        let mut command = Command::new("systemd-analyze");
        convoke_tests::run(command.args(["verify", "--man=no"]).arg(path))
    };
    let complaints = |run: &convoke_tests::Run| -> Vec<String> {
        let ours = |line: &&str| line.contains("convoke.service");
        run.stderr.lines().filter(ours).map(str::to_owned).collect()
    };
    let accepted = verify(&path);
    assert_eq!(complaints(&accepted), [""; 0], "{accepted:?}");
    accepted.expect_code(0);
    let lead = folder.path().join("lead-convoke.service");
    std::fs::write(&lead, unit_of_lead()).expect("a fresh folder is writable");
    assert_eq!(complaints(verify(&lead).expect_code(0)), [""; 0]);
    let watch = folder.path().join("watch-convoke.service");
    std::fs::write(&watch, crate::services::applications::block("ini"))
        .expect("a fresh folder is writable");
    assert_eq!(complaints(verify(&watch).expect_code(0)), [""; 0]);
    std::fs::write(&lead, crate::services::held_tags::users::unit_of_run())
        .expect("a fresh folder is writable");
    assert_eq!(complaints(verify(&lead).expect_code(0)), [""; 0]);
    // Control case: the tool does report a misspelled setting.
    let wrong = text("convoke.service")
        .replace("/usr/local/bin/convoke", "/bin/true")
        .replace("LockPersonality", "LockPersonalty");
    std::fs::write(&path, wrong).expect("a fresh folder is writable");
    assert_ne!(complaints(&verify(&path)), [""; 0]);
}

#[test]
fn the_container_runs_as_an_unprivileged_user() {
    let text = text("Containerfile");
    let lines = text
        .lines()
        .filter(|line| !line.is_empty() && !line.starts_with('#'));
    let steps: Vec<(&str, &str)> = lines
        .map(|line| line.split_once(' ').unwrap_or_else(|| panic!("{line}")))
        .collect();
    let known = [
        "FROM",
        "WORKDIR",
        "COPY",
        "RUN",
        "ENV",
        "VOLUME",
        "EXPOSE",
        "USER",
        "STOPSIGNAL",
        "ENTRYPOINT",
        "CMD",
    ];
    for (step, _) in &steps {
        assert!(known.contains(step), "unknown instruction {step}");
    }
    assert_eq!(steps[0].0, "FROM");
    let all = |step: &str| -> Vec<&str> {
        steps
            .iter()
            .filter(|(found, _)| *found == step)
            .map(|(_, rest)| *rest)
            .collect()
    };
    assert_eq!(all("FROM").len(), 2, "a build stage and a runtime stage");
    for image in all("FROM") {
        assert!(
            image.starts_with("docker.io/"),
            "Podman needs the registry of {image}"
        );
        assert!(
            image.contains(':') && !image.contains("latest"),
            "{image} has no version"
        );
    }
    assert_eq!(all("USER"), ["65532:65532"]);
    assert_eq!(all("EXPOSE"), ["4370/udp 4370/tcp 5370/udp 18083/tcp"]);
    let list = |step: &str| -> Vec<String> {
        serde_json::from_str(all(step)[0]).expect("the exec form, a JSON array")
    };
    assert_eq!(list("ENTRYPOINT"), ["/usr/local/bin/convoke"]);
    assert_eq!(list("CMD"), ["start"]);
    let version = Path::new(env!("CARGO_MANIFEST_DIR")).join("../Cargo.toml");
    let version = std::fs::read_to_string(version).expect("the workspace's manifest");
    let rust = version
        .lines()
        .find_map(|line| line.strip_prefix("rust-version = "))
        .expect("it has one");
    assert!(
        all("FROM")[0].contains(rust.trim_matches('"')),
        "the build stage uses the workspace's Rust version"
    );
}
