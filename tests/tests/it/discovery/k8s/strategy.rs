//! The strategy against a real API server. Each case uses a Service of its own.

use convoke_discovery::Strategy;
use convoke_discovery::k8s::{AddressType, K8s, K8sOptions};
use convoke_tests::server::{Authority, Kubernetes, Pod, Relay};
use convoke_tests::{Fleet, eventually};
use serde_json::json;
use tokio::runtime::{Handle, Runtime};

use super::{NEVER, OFTEN, TIMEOUT, discover, expect_error, expect_seeds, expect_text, options};

#[test]
fn listing_watching_errors_and_proxies() {
    let (fleet, runtime) = (Fleet::new(), Runtime::new().expect("a runtime"));
    let _entered = runtime.enter();
    let mut api = Kubernetes::start(fleet.address(251), None);
    pods_are_named_as_configured_ready_or_not(&api);
    pods_without_hostnames_are_reported_and_still_watched(&api);
    a_burst_of_changes_needs_no_pass_each(&api);
    all_pages_are_read(&api);
    only_an_explicit_run_lists_beside_the_watch(&api);
    errors_name_their_cause(&api);
    proxy_settings_apply(&api, &fleet);
    an_outage_and_an_expired_version_cause_a_new_list(&mut api);
    without_the_watch_permission_it_polls(&api);
}

fn pod(n: u8) -> Pod {
    Pod {
        address: [10, 1, 0, n].into(),
        hostname: Some(format!("pod-{n}")),
        ready: n > 1,
    }
}

fn pods_are_named_as_configured_ready_or_not(api: &Kubernetes) {
    api.set_slices("named", &[vec![pod(1)], vec![pod(2)]]);
    for (address_type, suffix, name) in [
        (AddressType::Ip, "", "app@10.1.0.#"),
        (AddressType::Dns, "pod.test", "app@10-1-0-#.fleet.pod.test"),
        (AddressType::Hostname, "svc", "app@pod-#.named.fleet.svc"),
    ] {
        let options = K8sOptions {
            address_type,
            suffix: suffix.into(),
            ..options(api.kubeconfig(), "named")
        };
        expect_seeds(
            &discover(options, NEVER),
            &[&name.replace('#', "1"), &name.replace('#', "2")],
        );
    }
    expect_seeds(&discover(options(api.kubeconfig(), "other"), NEVER), &[]);
}

fn pods_without_hostnames_are_reported_and_still_watched(api: &Kubernetes) {
    let nameless = Pod {
        hostname: None,
        ..pod(1)
    };
    api.set_slices("nameless", &[vec![nameless.clone()]]);
    let options = K8sOptions {
        address_type: AddressType::Hostname,
        ..options(api.kubeconfig(), "nameless")
    };
    let watch = discover(options, NEVER);
    expect_error(&watch, &["serviceName", "K8sOptions::address_type"]);
    api.set_slices("nameless", &[vec![nameless, pod(2)]]);
    expect_seeds(&watch, &["app@pod-2"]);
}

fn a_burst_of_changes_needs_no_pass_each(api: &Kubernetes) {
    let (strategy, mut passes) = (K8s::new(options(api.kubeconfig(), "burst")), 0);
    assert_eq!(count(&strategy), 0);
    api.set_slices("burst", &Vec::from_iter((1..=30).map(|n| vec![pod(n)])));
    while passes == 0 || count(&strategy) < 30 {
        let changed = tokio::time::timeout(convoke_tests::TIMEOUT, strategy.changed());
        Handle::current().block_on(changed).expect("a change");
        passes += 1;
    }
    assert!(passes < 20, "{passes} passes");
}

fn all_pages_are_read(api: &Kubernetes) {
    api.set_slices("paged", &Vec::from_iter((1..=101).map(|n| vec![pod(n)])));
    assert_eq!(count(&K8s::new(options(api.kubeconfig(), "paged"))), 101);
    assert!(api.requests("list", "paged") >= 2);
}

fn count(strategy: &K8s) -> usize {
    eventually("a list succeeds", || {
        let seeds = Handle::current().block_on(strategy.discover());
        Ok(seeds.map_err(|error| error.to_string())?.len())
    })
}

fn only_an_explicit_run_lists_beside_the_watch(api: &Kubernetes) {
    let watch = discover(options(api.kubeconfig(), "watched"), OFTEN);
    let (lists, mut n) = (|| api.requests("list", "watched"), 0);
    let mut change_arrives_without_a_list = || {
        let before = lists();
        n += 1;
        api.set_slices("watched", &[vec![pod(n)]]);
        expect_seeds(&watch, &[&format!("app@10.1.0.{n}")]);
        (lists() == before).ok_or(format!("{} lists", lists()))
    };
    eventually("the watch has started", &mut change_arrives_without_a_list);
    for _ in 0..2 {
        change_arrives_without_a_list().expect("the watch continues");
    }
    let before = lists();
    eventually("a run succeeds", || {
        Handle::current()
            .block_on(watch.run_once())
            .map_err(|error| error.to_string())
    });
    assert!(lists() > before);
    api.kubectl("delete endpointslice watched-0");
    expect_seeds(&watch, &[]);
}

fn errors_name_their_cause(api: &Kubernetes) {
    let expect = |options, words: &[&str]| expect_error(&discover(options, NEVER), words);
    let (stranger, server) = (Authority::new(), api.address());
    for (key, value, words) in [
        (
            "certificate-authority",
            json!(stranger.certificate()),
            "cannot verify",
        ),
        ("tls-server-name", json!("other.test"), "subjectAltName"),
    ] {
        let file = api.kubeconfig_with(key, |cluster, _| cluster[key] = value);
        expect(options(file, "a"), &[words]);
    }
    let with_token = |token: &str| {
        options(
            api.kubeconfig_with(token, |_, user| user["token"] = token.into()),
            "a",
        )
    };
    expect(with_token("wrong"), &["rejected the credentials"]);
    let apiserver = Some(format!("https://{server}/elsewhere"));
    expect(
        K8sOptions {
            apiserver,
            ..with_token("admin")
        },
        &["does not serve EndpointSlices"],
    );
    expect(options("/nowhere/config".into(), "a"), &["/nowhere/config"]);
    expect(
        K8sOptions {
            namespace: Some("default".into()),
            ..options(api.kubeconfig(), "a")
        },
        &[
            "namespace \"default\"",
            "RoleBinding",
            "system:serviceaccount:fleet:convoke",
        ],
    );
}

fn proxy_settings_apply(api: &Kubernetes, fleet: &Fleet) {
    let proxy = Relay::proxy(api.address());
    let file = api.kubeconfig_with("explicit", |cluster, _| {
        cluster["proxy-url"] = proxy.url().into();
    });
    expect_seeds(&discover(options(file, "a"), NEVER), &[]);
    assert!(proxy.bytes() > 0);

    // Only the proxy can reach this name.
    let file = api.kubeconfig_with("remote", |cluster, _| {
        cluster["server"] = "https://api.invalid".into();
        cluster["tls-server-name"] = json!(api.address().ip());
    });
    let node = fleet
        .launch(1)
        .env("CONVOKE_CLUSTER_DISCOVERY", "k8s")
        .env("KUBECONFIG", file.display().to_string())
        .env("HTTPS_PROXY", proxy.url())
        .env("NO_PROXY", "localhost,127.0.0.1")
        .start();
    expect_text(&["discovery found no seeds", "the Service convoke"], || {
        node.log()
    });
}

fn an_outage_and_an_expired_version_cause_a_new_list(api: &mut Kubernetes) {
    let options = options(api.kubeconfig(), "outage");
    let (paused, watch) = (K8s::new(options.clone()), discover(options, OFTEN));
    assert_eq!(count(&paused), 0);
    api.set_slices("outage", &[vec![pod(1)], vec![pod(2)]]);
    expect_seeds(&watch, &["app@10.1.0.1", "app@10.1.0.2"]);
    api.kill();
    let refused = Handle::current().block_on(watch.run_once());
    assert!(refused.is_err_and(|error| error.to_string().contains("cannot reach")));
    watch.disable();
    api.restart();
    watch.enable();

    // `paused` resumes from before the two slices were written. The restarted server cannot replay
    // those events, and answers 410.
    let changed = tokio::time::timeout(TIMEOUT, paused.changed());
    Handle::current().block_on(changed).expect("the watch ends");
    assert_eq!(count(&paused), 2);
    api.set_slices("outage", &[vec![pod(3)]]);
    expect_seeds(&watch, &["app@10.1.0.2", "app@10.1.0.3"]);
}

fn without_the_watch_permission_it_polls(api: &Kubernetes) {
    api.allow_only("list");
    let watch = discover(options(api.kubeconfig(), "polled"), OFTEN);
    expect_seeds(&watch, &[]);
    api.set_slices("polled", &[vec![pod(1)]]);
    expect_seeds(&watch, &["app@10.1.0.1"]);
}
