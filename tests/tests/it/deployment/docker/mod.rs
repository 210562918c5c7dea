//! `compose.yaml`, and the recipes for Docker in the README and the manual.

mod engine;
mod runs;

use serde_json::Value;

use super::text;

const IMAGE: &str = concat!("convoke:", env!("CARGO_PKG_VERSION"));

/// The text under a heading of the installation page, up to the next heading.
fn section(heading: &str) -> String {
    let page = text("../docs/install.md");
    let (_, rest) = page.split_once(&format!("# {heading}\n")).expect(heading);
    rest.split("\n#").next().expect("it has text").to_owned()
}

/// The contents of the code blocks in this language.
fn blocks<'a>(page: &'a str, language: &'a str) -> impl Iterator<Item = &'a str> {
    let fenced = page.split("```").skip(1).step_by(2);
    fenced.filter_map(move |block| block.strip_prefix(language))
}

/// The commands of a page's console blocks, which must show no output.
fn commands(page: &str) -> Vec<String> {
    let commands = blocks(page, "console").flat_map(|block| block.split("\n$ ").skip(1));
    commands.map(|command| command.trim().to_owned()).collect()
}

fn services(file: &str) -> Vec<Value> {
    let file: Value = serde_saphyr::from_str(file).expect("it is YAML");
    let services = file["services"].as_object().expect("it has services");
    services.values().cloned().collect()
}

#[test]
fn every_service_runs_the_current_version_and_has_time_to_drain() {
    let services = services(&text("compose.yaml"));
    assert_eq!(services.len(), 3);
    for service in services {
        assert_eq!(service["image"], IMAGE, "{service}");
        assert_eq!(service["pull_policy"], "never", "{service}");
        assert_eq!(service["stop_grace_period"], "35s", "{service}");
    }
}

/// Otherwise a node is ready and empty after `down`.
#[test]
fn every_node_has_a_fixed_name_and_a_named_volume() {
    let page = text("../docs/install.md");
    let shipped = text("compose.yaml");
    for service in blocks(&page, "yaml").chain([&*shipped]).flat_map(services) {
        assert!(service["hostname"].is_string(), "{service}");
        assert_eq!(service["volumes"][0], "data:/var/lib/convoke", "{service}");
    }
    for command in commands(&page).iter().filter(|it| it.contains(" start ")) {
        assert!(command.contains(":/var/lib/convoke "), "{command}");
        assert!(!command.contains("{hostname}"), "{command}");
    }
}

#[test]
fn one_service_builds_the_containerfile_in_the_workspace() {
    let services = services(&text("compose.yaml"));
    let builds: Vec<&Value> = services.iter().filter_map(|it| it.get("build")).collect();
    let [build] = builds[..] else {
        panic!("several builds of one tag collide: {builds:?}");
    };
    let context = super::file(build["context"].as_str().expect("a path"));
    assert!(context.join("Cargo.lock").exists(), "{build}");
    let recipe = context.join(build["dockerfile"].as_str().expect("a path"));
    assert_eq!(
        std::fs::read_to_string(recipe).expect("it exists"),
        text("Containerfile")
    );
}

#[test]
fn every_docker_run_names_the_current_version_and_a_node_has_time_to_drain() {
    let mut runs = commands(&text("../docs/install.md"));
    runs.retain(|command| command.contains("docker run") && !command.contains("busybox"));
    assert!(runs.iter().any(|command| command.contains(" start ")));
    for command in runs {
        assert!(command.contains(&format!(" {IMAGE} ")), "{command}");
        assert!(
            !command.contains(" start ") || command.contains(" --stop-timeout 35 "),
            "{command}"
        );
    }
}
