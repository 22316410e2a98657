//! A certificate that is itself in the file of extra roots is accepted, but only for its names and while it is valid.

use postrider::local::ca::Identity;
use postrider::outbound::HttpsConfig;
use postrider_actors::Reason;
use rcgen::{CertificateParams, IsCa, date_time_ymd};

use support::outbound::{Ca, Receiver, at, client, config, http, post};
use support::{TempDirExt, temp_dir};

/// The status of the answer to a client that trusts `trusted`, from a receiver that presents `identity`.
async fn answer(trusted: &Ca, identity: Identity) -> Result<u16, Reason> {
    let receiver = Receiver::answering(identity, http("204 No Content", &[], "")).await;
    post(&client(trusted), &at(&receiver, "/")).await.map(|reply| reply.status.get())
}

async fn presented(names: &[&str], set: impl FnOnce(&mut CertificateParams)) -> Result<u16, Reason> {
    let server = Ca::of_server(names, set);
    answer(&server, server.identity()).await
}

#[tokio::test]
async fn a_self_signed_certificate_in_the_file_is_accepted_whether_it_is_marked_as_an_authority_or_not() {
    assert_eq!(presented(&["127.0.0.1"], |_| ()).await, Ok(204));
    assert_eq!(presented(&["127.0.0.1"], |params| params.is_ca = IsCa::NoCa).await, Ok(204));
}

#[tokio::test]
async fn a_certificate_in_the_file_needs_no_issuer_there() {
    let identity = Ca::new().certify(&["127.0.0.1"]);
    let scratch = temp_dir();
    let file = scratch.join("certificate.pem");
    std::fs::write(&file, pem::encode(&pem::Pem::new("CERTIFICATE", identity.certificate.as_ref()))).unwrap();
    let settings = HttpsConfig { extra_roots: Some(file), ..config(&Ca::new()) };
    let client = postrider::outbound::HttpsClient::new(settings);
    let receiver = Receiver::answering(identity, http("204 No Content", &[], "")).await;
    assert_eq!(post(&client.unwrap(), &at(&receiver, "/")).await.map(|reply| reply.status.get()), Ok(204));
}

#[tokio::test]
async fn a_certificate_in_the_file_is_refused_for_another_name_and_outside_its_dates() {
    assert_eq!(presented(&["127.0.0.2", "localhost"], |_| ()).await, Err(Reason::Tls));
    for is_ca in [IsCa::NoCa, Ca::AUTHORITY] {
        let expired = |params: &mut CertificateParams| {
            (params.is_ca, params.not_after) = (is_ca, date_time_ymd(2020, 1, 1));
        };
        assert_eq!(presented(&["127.0.0.1"], expired).await, Err(Reason::Tls));
        let to_come = |params: &mut CertificateParams| {
            (params.is_ca, params.not_before) = (is_ca, date_time_ymd(4000, 1, 1));
        };
        assert_eq!(presented(&["127.0.0.1"], to_come).await, Err(Reason::Tls));
    }
}

/// The other certificate has the same subject and names, but another key.
#[tokio::test]
async fn a_self_signed_certificate_that_is_not_in_the_file_is_refused() {
    let [trusted, other] = [(); 2].map(|()| Ca::of_server(&["127.0.0.1"], |_| ()));
    assert_eq!(answer(&trusted, other.identity()).await, Err(Reason::Tls));
}
