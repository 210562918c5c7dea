//! Logins through a gRPC proxy.

use convoke_tests::server::Nginx;

use super::*;

fn behind_nginx(fleet: &Fleet, rules: &str) -> (Etcd, Nginx, Found) {
    let mut etcd = Etcd::start(fleet);
    etcd.enable_users("convoke", "secret", "convokecl/");
    let nginx = Nginx::start_grpc((fleet.address(1), 2479).into(), &etcd.urls()[0], rules);
    let options = EtcdOptions {
        servers: vec![nginx.url.parse().expect("a URL")],
        ..with_user(&etcd, "convoke", "secret")
    };
    (etcd, nginx, Found::new(&me(1), options))
}

/// If each of these passes counted as a failed login, the next would be paused for minutes.
async fn fail_nine_passes(strategy: &Found) {
    for _ in 0..9 {
        strategy.invalidate_cache();
        strategy.discover().await.expect_err("no etcd serves");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_first_pass_after_an_outage_logs_in() {
    let fleet = Fleet::new();
    let (mut etcd, _nginx, one) = behind_nginx(&fleet, "");
    etcd.kill(0);
    fail_nine_passes(&one).await;
    etcd.start_again(0);
    one.discover().await.expect("the login is not paused");
}

/// Debian's etcd is too old to give this answer, which is that of a learner since 3.6.
#[tokio::test(flavor = "multi_thread")]
async fn the_first_pass_after_the_refusals_of_a_learner_logs_in() {
    let fleet = Fleet::new();
    let promoted = fleet.folder().join("promoted");
    let rules = format!(
        "if (!-f {}) {{
            add_header grpc-status 9;
            add_header grpc-message 'etcdserver: rpc not supported for learner';
            return 204;
        }}",
        promoted.display()
    );
    let (_etcd, _nginx, one) = behind_nginx(&fleet, &rules);
    fail_nine_passes(&one).await;
    std::fs::write(promoted, "").expect("a writable folder");
    one.discover().await.expect("the login is not paused");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_gateway_that_refuses_reads_without_a_token_gets_a_login() {
    for refusal in ["401", "403", "401 ''"] {
        let fleet = Fleet::new();
        let rules =
            format!("set $call $uri:$http_token; if ($call ~ Range:$) {{ return {refusal}; }}");
        let (_etcd, _nginx, one) = behind_nginx(&fleet, &rules);
        one.discover().await.expect(refusal);
    }
}
