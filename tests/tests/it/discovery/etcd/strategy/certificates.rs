//! A refused certificate is reported with its actual defect.

use convoke_tests::Fleet;
use convoke_tests::server::{Authority, Etcd, Issued};
use rcgen::{BasicConstraints, CertificateParams, ExtendedKeyUsagePurpose, IsCa, date_time_ymd};

use super::{Found, expect_complaint, found, me, secured};

type Defect = (fn(&mut CertificateParams), &'static str);

const OF_EITHER_SIDE: [Defect; 3] = [
    (|c| c.not_after = date_time_ymd(2001, 1, 1), "has expired"),
    (
        |c| c.not_before = date_time_ymd(3000, 1, 1),
        "is not valid yet",
    ),
    (
        |c| c.extended_key_usages = vec![ExtendedKeyUsagePurpose::CodeSigning],
        "extended key usage",
    ),
];
const OF_SERVERS: [Defect; 2] = [
    (|c| c.subject_alt_names.clear(), "subjectAltName"),
    (
        |c| c.is_ca = IsCa::Ca(BasicConstraints::Unconstrained),
        "is a CA certificate",
    ),
];

#[tokio::test(flavor = "multi_thread")]
async fn each_defect_is_named() {
    let fleet = Fleet::new();
    let etcd = Etcd::start_tls(&fleet);
    let (ca, valid) = (&etcd.tls().authority, &etcd.tls().client);
    for (change, words) in OF_EITHER_SIDE {
        let client = ca.issue_with("defective", None, change);
        expect_complaint(
            secured(&etcd, ca, Some(&client)),
            &["client certificate", "defective.pem", words],
        )
        .await;
    }
    let mismatched = Issued {
        key: valid.key.clone(),
        ..ca.issue("other", None)
    };
    expect_complaint(
        secured(&etcd, ca, Some(&mismatched)),
        &["client.key does not belong", "other.pem"],
    )
    .await;
    for (change, words) in OF_EITHER_SIDE.into_iter().chain(OF_SERVERS) {
        // etcd reads its certificate for every handshake.
        ca.issue_with("server", Some(fleet.address(251).into()), change);
        expect_complaint(
            secured(&etcd, ca, Some(valid)),
            &["server certificate", words],
        )
        .await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn joined_files_with_a_byte_order_mark_count_in_full() {
    let fleet = Fleet::new();
    let etcd = Etcd::start_tls(&fleet);
    let (ca, client) = (&etcd.tls().authority, &etcd.tls().client);
    let read = |path: &std::path::Path| std::fs::read_to_string(path).unwrap();
    let (bundle, both) = (fleet.folder().join("ca"), fleet.folder().join("both"));
    let other = read(&Authority::new().certificate());
    std::fs::write(
        &bundle,
        other.trim_end().to_owned() + &read(&ca.certificate()),
    )
    .unwrap();
    let (certificate, key) = (read(&client.certificate), read(&client.key));
    std::fs::write(&both, format!("\u{feff}{}{key}", certificate.trim_end())).unwrap();
    let joined = Issued {
        certificate: both.clone(),
        key: both,
    };
    let mut options = secured(&etcd, ca, Some(&joined));
    options.tls.as_mut().unwrap().ca = bundle;
    assert_eq!(found(&Found::new(&me(1), options)).await, []);
}
