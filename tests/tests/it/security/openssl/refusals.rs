//! Credential files are either accepted or refused. If they are refused, `config check` and a starting
//! node both report the real cause.

use convoke_tests::{Fleet, Launch};

use super::shell;
use crate::security::{check, expect_clean, in_pki_mode};

/// Runs a script on fresh copies of `$n.pem` and `$n.key`, which are from the intermediate `middle`.
fn changed(fleet: &Fleet, script: &str) -> Launch {
    let prologue = format!(
        r#"n={}
        if [ ! -d valid ]; then
            root ca/ca root; issue middle ca/ca "$ec" basicConstraints=CA:TRUE
            node $n middle "$ec"; revoke '' middle
            mkdir valid; cp -r ca middle.* $n.* valid
        fi
        cp -r valid/. .
        # from KEY_TYPE [OPTIONS]: a certificate from a new root
        from() {{
            root ca/ca root "$1"; revoke '' ca/ca
            openssl req -x509 -nodes -newkey $ec -keyout $n.key -subj /CN=n -CA ca/ca.pem -CAkey ca/ca.key \
                -addext basicConstraints=CA:FALSE -addext subjectAltName=URI:convoke://$n -out $n.pem $2
        }}
        edit() {{ file=$1; shift; "$@" > edited; mv edited $file; }}"#,
        fleet.name(1)
    );
    shell(fleet, &format!("{prologue}\n{script}"));
    in_pki_mode(fleet, 1, "ca")
}

#[test]
fn files_as_tools_write_them_are_accepted() {
    let fleet = Fleet::new();
    for script in [
        r#"for f in ca/ca.pem ca/crl.pem $n.pem $n.key; do edit $f printf '\357\273\277%s' "$(cat $f)"; done"#,
        r#"root other other; edit ca/ca.pem printf %s "$(cat other.pem)" "$(cat ca/ca.pem)""#,
        r#"edit $n.pem printf %s "$(openssl x509 -in $n.pem)" "$(cat middle.pem)""#,
        "edit $n.pem openssl x509 -in $n.pem; edit $n.pem cat ca/ca.pem middle.pem $n.pem",
        "edit ca/ca.pem openssl x509 -text -in ca/ca.pem; edit ca/crl.pem openssl crl -text -in ca/crl.pem",
        "edit $n.key iconv -t UTF-16 $n.key",
        "openssl ec -in $n.key -out sec1; openssl ecparam -name prime256v1 | cat - sec1 > $n.key",
        "cat $n.key >> $n.pem; cp $n.pem $n.key",
    ] {
        let checked = check(&changed(&fleet, script));
        assert_eq!((checked.code, &*checked.stderr), (Some(0), ""), "{script}");
    }
}

#[test]
fn a_refusal_names_its_cause() {
    let fleet = Fleet::new();
    for (script, cause) in [
        (
            "from 'ec -pkeyopt ec_paramgen_curve:P-521' -sha512",
            r#"its CA "root" is ECDSA P-521"#,
        ),
        (
            "from 'ec -pkeyopt ec_paramgen_curve:P-384' -sha512",
            "uses ECDSA with SHA-512",
        ),
        ("from rsa:1024", "is RSA of 1024 bits"),
        ("from rsa:2048 -sha1", "uses RSA with SHA-1"),
        ("root ca/ca root", r#"another CA that is also named "root""#),
        (
            "edit $n.pem openssl x509 -in $n.pem",
            r#"but by "middle": add its CA"#,
        ),
        (
            r#"issue middle ca/ca "$ec" basicConstraints=CA:FALSE; node $n middle "$ec""#,
            "its issuer is not a CA",
        ),
        (
            r#"node $n middle "$ec" 1.2.3.4=critical,ASN1:NULL"#,
            "unsupported critical extension",
        ),
        (
            r#"node $n middle "$ec" basicConstraints=CA:TRUE"#,
            "it is a CA certificate",
        ),
        (
            "node $n middle 'ec -pkeyopt ec_paramgen_curve:P-521'",
            "P-256 or P-384 key",
        ),
        (
            "edit $n.pem cat ca/ca.pem $n.pem; root x x; cp x.key $n.key",
            "does not belong",
        ),
        (
            "edit $n.key openssl pkey -in $n.key -aes128 -passout pass:test",
            "it is encrypted",
        ),
        (
            "edit $n.key openssl ec -in $n.key -aes128 -passout pass:test",
            "is encrypted",
        ),
        (
            "edit $n.pem openssl req -new -key $n.key -subj /CN=n",
            "`BEGIN CERTIFICATE REQUEST`",
        ),
        (
            "edit ca/ca.pem openssl x509 -in ca/ca.pem -outform DER",
            "binary data",
        ),
        (
            "list '' middle | openssl crl -outform DER >> ca/crl.pem",
            "binary data",
        ),
        (
            "list '' middle | head -n 3 >> ca/crl.pem",
            "damaged or incomplete",
        ),
        (
            "revoke '' middle 2.5.29.27=critical,ASN1:INTEGER:1",
            "is a delta CRL",
        ),
    ] {
        let launch = changed(&fleet, script);
        check(&launch).expect_code(78).expect_complaint(&[cause]);
        launch
            .run_to_end()
            .expect_code(78)
            .expect_complaint(&[cause]);
    }
}

#[test]
fn what_a_node_only_logs_fails_the_check() {
    let fleet = Fleet::new();
    let expired = "list '' middle >/dev/null
        printf 'new_certs_dir=.\\nrand_serial=yes\\npolicy=p\\n[p]\\ncommonName=supplied\\n' >> ca.cnf
        node $n middle \"$ec\"
        openssl ca -batch -config ca.cnf -cert middle.pem -keyfile middle.key -in request -extfile extensions \
            -startdate 20200101000000Z -enddate 20200102000000Z -out $n.pem
        cp middle.pem ca/ca.pem";
    for (script, cause) in [
        (expired, "certificate has expired"),
        ("revoke $n middle", "certificate is revoked"),
        (
            "cat middle.key >> $n.key",
            "PRIVATE KEY block at line 6 is not used",
        ),
        (
            "cp $n.pem old; node $n middle \"$ec\"; cat old >> $n.pem",
            "is not used",
        ),
        (
            "root x x; openssl x509 -in x.pem -trustout >> ca/ca.pem",
            "convert it with `openssl x509`",
        ),
    ] {
        let launch = changed(&fleet, script);
        check(&launch).expect_code(78).expect_complaint(&[cause]);
        launch.start().wait_for_log(&[cause]);
    }
    expect_clean(&changed(&fleet, ""));
}

#[test]
fn a_file_without_a_node_name_is_still_checked() {
    let fleet = Fleet::new();
    let check =
        |script| convoke_tests::run(&mut changed(&fleet, script).command(&["config", "check"]));
    check("")
        .expect_code(0)
        .expect_complaint(&["warning", "was issued for"]);
    check("root far far; revoke '' far")
        .expect_code(78)
        .expect_complaint(&["unknown issuer"]);
}
