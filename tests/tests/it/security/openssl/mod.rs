//! Certificates, intermediates and revocation lists that the real `openssl` makes.

mod bindings;
mod crl;
mod recipes;
mod refusals;

use std::process::Command;

use convoke_tests::{Fleet, Launch, Node, run};

use super::{convoke, in_pki_mode};

const FUNCTIONS: &str = r#"
    set -e; umask 077
    ec='ec -pkeyopt ec_paramgen_curve:P-256'
    # issue NAME ISSUER KEY_TYPE EXTENSIONS
    issue() {
        openssl req -new -nodes -newkey $3 -keyout "$1.key" -subj "/CN=${1##*/}" -out request
        printf "$4" > extensions
        openssl x509 -req -in request -CA "$2.pem" -CAkey "$2.key" -days 30 -extfile extensions -out "$1.pem"
    }
    node() {
        issue "$1" "$2" "$3" "subjectAltName=URI:convoke://$1,DNS:a.example.org,URI:spiffe://example.org/a\n$4"
        [ "$2" = ca/ca ] || cat "$2.pem" >> "$1.pem"
    }
    # root NAME COMMON_NAME [KEY_TYPE [OPTIONS]]
    root() {
        mkdir -p "$(dirname "$1")"
        openssl req -x509 -nodes -newkey ${3:-$ec} -keyout "$1.key" -subj "/CN=$2" -days 60 -out "$1.pem" $4
    }
    # list CERTIFICATE ISSUER [EXTENSIONS [OPTIONS]]: prints a CRL
    list() {
        printf '[ca]\ndefault_ca=d\n[d]\ndatabase=index\ncrlnumber=number\ndefault_md=sha256\ndefault_crl_days=1\n' > ca.cnf
        [ -z "$3" ] || printf "crl_extensions=e\n[e]\n$3\n" >> ca.cnf
        : > index; echo 01 > number
        sign="openssl ca -config ca.cnf -cert $2.pem -keyfile $2.key"
        [ -z "$1" ] || $sign -revoke "$1.pem" >&2
        $sign -gencrl $4
    }
    # revoke CERTIFICATE ISSUER [EXTENSIONS [OPTIONS]]
    revoke() {
        list "$@" > crl.new
        mv crl.new ca/crl.pem
    }
"#;

fn shell(fleet: &Fleet, script: &str) {
    convoke_tests::require("openssl");
    let script = format!("{FUNCTIONS}\n{script}");
    run(Command::new("sh")
        .args(["-c", &script])
        .current_dir(fleet.folder()))
    .expect_code(0);
}

/// A node with a host name, on the address of node `n`.
fn named(fleet: &Fleet, n: u8, name: &str) -> Launch {
    let address = fleet.address(n).to_string();
    (fleet
        .launch_named(name)
        .env("CONVOKE_NODE_LISTEN", &address))
    .env("CONVOKE_NODE_ADVERTISE", address)
}

#[test]
fn openssl_certificates_work_until_their_intermediate_is_revoked() {
    let fleet = Fleet::new();
    let [one, two, three, four, five] = [1, 2, 3, 4, 5].map(|n| fleet.name(n));
    shell(
        &fleet,
        &format!(
            r"mkdir ca
            openssl req -x509 -nodes -newkey rsa:2048 -keyout ca/ca.key -subj /CN=root -days 60 -out ca/ca.pem
            issue middle ca/ca 'ec -pkeyopt ec_paramgen_curve:P-384' 'basicConstraints=CA:TRUE'
            node {one} ca/ca rsa:2048
            openssl rsa -in {one}.key -traditional -out pkcs1 && mv pkcs1 {one}.key
            node {two} ca/ca ed25519 extendedKeyUsage=serverAuth,clientAuth
            node {three} middle {EC}
            node {four} ca/ca {EC} extendedKeyUsage=serverAuth
            issue {five} ca/ca {EC} subjectAltName=DNS:a.example.org
            revoke '' ca/ca",
            EC = "\"$ec\""
        ),
    );
    let nodes = [1, 2, 3].map(|n| in_pki_mode(&fleet, n, "ca").start());
    nodes[1..].iter().for_each(|node| drop(node.join(&one)));
    Node::wait_until_one(&nodes.each_ref());
    for (n, words) in [(4, "serverAuth and clientAuth"), (5, "URI:convoke://")] {
        in_pki_mode(&fleet, n, "ca")
            .run_to_end()
            .expect_code(78)
            .expect_complaint(&[words]);
    }

    shell(&fleet, "revoke middle ca/ca");
    nodes[0].wait_for_log(&["its certificate is revoked"]);
    nodes[0].wait_for_state(&three, "failed");
    nodes[0].wait_for_state(&two, "alive");
}

#[test]
fn openssl_verifies_what_convoke_ca_makes() {
    let fleet = Fleet::new();
    for line in ["ca init", "ca issue a@h b@h", "ca revoke --cert b@h.pem"] {
        convoke(&fleet, line);
    }
    shell(
        &fleet,
        "verify='openssl verify -x509_strict -crl_check -CAfile convoke-ca/ca.pem -CRLfile convoke-ca/crl.pem'
        $verify a@h.pem
        $verify b@h.pem 2>&1 | grep -q 'certificate revoked'",
    );
}
