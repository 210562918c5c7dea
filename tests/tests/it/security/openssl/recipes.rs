//! The recipes of `cli/docs/pki-recipes.md`, with the configuration and commands on that page.

use std::process::{Child, Command, Stdio};

use convoke_tests::{Fleet, Launch, Node, eventually, run};
use k8s_openapi::api::core::v1::Volume;

use super::{named, shell};
use crate::security::{credentials, expect_clean, read, replace, wait_for_credentials};

/// The code blocks of one language in a section of the page.
fn blocks(section: &str, language: &str) -> Vec<String> {
    let page = read(concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/../cli/docs/pki-recipes.md"
    ));
    let text = page.split("\n## ").find(|it| it.starts_with(section));
    let fence = format!("```{language}\n");
    let blocks = text.expect(section).split(&fence).skip(1);
    blocks
        .map(|it| it.split("```").next().expect("a block").into())
        .collect()
}

/// Starts two nodes with the section's configuration and their files in `n1` and `n2`.
fn cluster(fleet: &Fleet, section: &str, directory: &str, launches: [Launch; 2]) -> [Node; 2] {
    let mut n = 0;
    let nodes = launches.map(|launch| {
        n += 1;
        let configuration = blocks(section, "toml")[0].replace(directory, &format!("n{n}"));
        let file = format!("n{n}.toml");
        replace(&fleet.folder().join(&file), configuration);
        let launch = launch.env("CONVOKE_CONFIG", file);
        expect_clean(&launch);
        launch.start()
    });
    nodes[1].join(&format!(
        "{}:{}",
        fleet.address(1),
        4370 + port_offset(&nodes[0])
    ));
    Node::wait_until_one(&nodes.each_ref());
    nodes
}

fn port_offset(node: &Node) -> u16 {
    let name: convoke::NodeName = node.name.parse().expect("a node name");
    name.port_offset().expect("a small offset")
}

fn expect_revoked([member, peer]: &[Node; 2]) {
    member.wait_for_log(&[&peer.name, "its certificate is revoked"]);
    member.wait_for_state(&peer.name, "failed");
}

/// Imitates cert-manager: an empty subject, a PKCS#1 key of mode 0440, and renewal by swapping a
/// symbolic link.
#[test]
fn cert_manager_files_work_and_are_renewed() {
    let fleet = Fleet::new();
    let volume: Volume = serde_saphyr::from_str(&blocks("cert-manager", "yaml")[0]).unwrap();
    let template = &volume.csi.unwrap().volume_attributes.unwrap()["csi.cert-manager.io/uri-sans"];
    let issue = |n: u8, days: u8| {
        let uri = template.replace("${POD_NAME}", &format!("convoke-{n}"));
        let uri = uri.replace("${POD_NAMESPACE}", "fleet");
        let script = format!(
            "[ -d ca ] || root ca/ca root rsa:2048
            mkdir -p n{n}/..{days}; cd n{n}/..{days}
            openssl genrsa -traditional -out tls.key 2048
            openssl req -x509 -key tls.key -subj / -CA ../../ca/ca.pem -CAkey ../../ca/ca.key -days {days} \
                -addext basicConstraints=critical,CA:FALSE -addext keyUsage=critical,digitalSignature \
                -addext extendedKeyUsage=serverAuth,clientAuth -addext subjectAltName=critical,URI:{uri} -out tls.crt
            cp ../../ca/ca.pem ca.crt; chmod 440 *; cd ..
            ln -s ..{days} ..data_tmp; mv -T ..data_tmp ..data
            [ -e ca.crt ] || ln -s ..data/ca.crt ..data/tls.crt ..data/tls.key ."
        );
        shell(&fleet, &script);
        // The name that the manifest gives to this pod.
        named(
            &fleet,
            n,
            &format!("convoke@convoke-{n}.convoke.fleet.svc.cluster.local"),
        )
    };
    let launches = [1, 2].map(|n| issue(n, 1));
    let nodes = cluster(&fleet, "cert-manager", "/etc/convoke-tls", launches);
    let before = credentials(&nodes[0])["expires"].take();
    issue(1, 2);
    wait_for_credentials(&nodes[0], |found| found["expires"] != before);
    Node::wait_until_one(&nodes.each_ref());
}

struct Server(Child);

impl Drop for Server {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

#[test]
fn vault_issues_renews_and_revokes() {
    let fleet = Fleet::new();
    let address = format!("{}:8200", fleet.address(9));
    let environment = [
        ("VAULT_ADDR", format!("http://{address}")),
        ("VAULT_TOKEN", "test".into()),
        ("HOME", fleet.folder().display().to_string()),
    ];
    convoke_tests::require("vault");
    let mut server = Command::new("vault");
    server.args([
        "server",
        "-dev",
        "-dev-root-token-id=test",
        "-dev-listen-address",
        &address,
    ]);
    server
        .envs(environment.clone())
        .stdout(Stdio::null())
        .stderr(Stdio::null());
    let _server = Server(server.spawn().expect("vault is installed"));
    let on_node = |n: u8, script: &str| {
        let directory = fleet.folder().join(format!("n{n}"));
        std::fs::create_dir_all(&directory).unwrap();
        let mut shell = Command::new("sh");
        shell.args(["-ec", script]).current_dir(directory);
        run(shell.envs(environment.clone()).env("NODE", fleet.name(n)))
    };
    eventually("Vault is ready", || {
        let listed = on_node(1, "vault secrets list");
        (listed.code == Some(0)).ok_or(listed.stderr)
    });
    let [set_up, issue, fetch, revoke]: [String; 4] = blocks("Vault", "sh").try_into().unwrap();
    on_node(1, &set_up).expect_code(0);
    on_node(2, "cp ../n1/ca.pem .").expect_code(0);
    for n in [1, 2] {
        on_node(n, &issue).expect_code(0);
        on_node(n, &fetch).expect_code(0);
    }
    let nodes = cluster(
        &fleet,
        "Vault",
        "/etc/convoke",
        [1, 2].map(|n| fleet.launch(n)),
    );

    let before = credentials(&nodes[0])["expires"].take();
    on_node(1, &issue.replace("720h", "700h")).expect_code(0);
    wait_for_credentials(&nodes[0], |found| found["expires"] != before);
    on_node(2, &revoke).expect_code(0);
    on_node(1, &fetch).expect_code(0);
    expect_revoked(&nodes);
}

/// Imitates step-ca: a SEC1 key, a chain that includes the intermediate, and a CRL from that
/// intermediate with a critical distribution point.
#[test]
fn step_ca_files_work_and_revoke() {
    let fleet = Fleet::new();
    let point = r"issuingDistributionPoint=critical,@p\n[p]\nfullname=URI:https://ca.example.org/1.0/crl\nonlyuser=TRUE";
    let usage = r"keyUsage=critical,digitalSignature\nextendedKeyUsage=serverAuth,clientAuth\ncrlDistributionPoints=URI:http://ca.example.org/1.0/crl";
    let authority = r#"root root root
        issue middle root "$ec" 'basicConstraints=critical,CA:TRUE,pathlen:0\nkeyUsage=critical,keyCertSign,cRLSign'"#;
    shell(&fleet, authority);
    for n in [1, 2] {
        let script = format!(
            r#"mkdir n{n}; cp root.pem n{n}/ca.pem; list '' middle '{point}' > n{n}/crl.pem
            issue n{n}/node middle "$ec" 'subjectAltName=URI:convoke://{}\n{usage}'
            cat middle.pem >> n{n}/node.pem
            openssl ec -in n{n}/node.key -out sec1; mv sec1 n{n}/node.key"#,
            fleet.name(n)
        );
        shell(&fleet, &script);
    }
    let nodes = cluster(
        &fleet,
        "step-ca",
        "/etc/convoke",
        [1, 2].map(|n| fleet.launch(n)),
    );
    shell(
        &fleet,
        &format!("list n2/node middle '{point}' > new; mv new n1/crl.pem"),
    );
    expect_revoked(&nodes);
}

/// Imitates SPIRE: a certificate with a single URI, and a bundle of two CAs with the same name, as
/// during a CA rotation.
#[test]
fn spire_files_work_with_a_name_binding() {
    let fleet = Fleet::new();
    let authorities = r#"for n in 1 2; do
        root ca$n SPIFFE "$ec" '-addext subjectAltName=URI:spiffe://example.org'
    done"#;
    shell(&fleet, authorities);
    for n in [1, 2] {
        let id = format!(
            "spiffe://example.org/convoke/{}/convoke{n}",
            fleet.address(n)
        );
        let script = format!(
            r#"mkdir n{n}; cat ca1.pem ca2.pem > n{n}/svid_bundle.pem
            issue n{n}/svid ca{n} "$ec" 'subjectAltName=URI:{id}\nbasicConstraints=critical,CA:FALSE
keyUsage=critical,digitalSignature,keyEncipherment,keyAgreement\nextendedKeyUsage=serverAuth,clientAuth'
            mv n{n}/svid.key n{n}/svid_key.pem"#
        );
        shell(&fleet, &script);
    }
    cluster(
        &fleet,
        "SPIRE",
        "/run/convoke-svid",
        [1, 2].map(|n| fleet.launch(n)),
    );
}
