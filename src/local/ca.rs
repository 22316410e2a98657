//! A certificate authority for the tests.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};
use rustls::ServerConfig;
use rustls::crypto::aws_lc_rs;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};

/// The root certificate is also in a PEM file, which is deleted when the value is dropped.
pub struct Ca {
    issuer: CertifiedIssuer<'static, KeyPair>,
    path: PathBuf,
}

/// The certificate that a receiver presents, with its key.
pub struct Identity {
    pub certificate: CertificateDer<'static>,
    pub key: PrivateKeyDer<'static>,
}

impl Ca {
    #[allow(dead_code)] // not every suite that includes this file uses it
    pub const AUTHORITY: IsCa = IsCa::Ca(BasicConstraints::Unconstrained);

    pub fn new() -> Self {
        Self::of_server(&[], |_| ())
    }

    /// An authority whose own certificate is also for a server with these names, as `openssl req -x509` makes it. `set`
    /// can change other parameters.
    pub fn of_server(names: &[&str], set: impl FnOnce(&mut CertificateParams)) -> Self {
        static COUNT: AtomicU32 = AtomicU32::new(0);
        let mut params = CertificateParams::new(owned(names)).unwrap();
        params.is_ca = Self::AUTHORITY;
        // OpenSSL takes a certificate for self-signed if subject and issuer are equal, so the authority needs a name.
        params.distinguished_name.push(DnType::CommonName, "Postrider tests");
        set(&mut params);
        let issuer = CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap();
        let file = format!("postrider-ca-{}-{}.pem", std::process::id(), COUNT.fetch_add(1, Ordering::Relaxed));
        let path = std::env::temp_dir().join(file);
        std::fs::write(&path, issuer.pem()).unwrap();
        Self { issuer, path }
    }

    /// The root certificate.
    #[allow(dead_code)]
    pub fn pem(&self) -> String {
        self.issuer.pem()
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    /// The authority's own certificate, for a server that presents it.
    #[allow(dead_code)] // not every suite that includes this file uses it
    pub fn identity(&self) -> Identity {
        identity(self.issuer.der(), self.issuer.key())
    }

    /// Issues a certificate for these names and addresses.
    pub fn certify(&self, names: &[&str]) -> Identity {
        self.certify_with(names, |_| ())
    }

    /// Does the same and lets `set` change other parameters.
    pub fn certify_with(&self, names: &[&str], set: impl FnOnce(&mut CertificateParams)) -> Identity {
        let mut params = CertificateParams::new(owned(names)).unwrap();
        set(&mut params);
        let key = KeyPair::generate().unwrap();
        identity(params.signed_by(&key, &self.issuer).unwrap().der(), &key)
    }
}

fn owned(names: &[&str]) -> Vec<String> {
    names.iter().map(|name| (*name).to_owned()).collect()
}

fn identity(certificate: &CertificateDer<'static>, key: &KeyPair) -> Identity {
    Identity { certificate: certificate.clone(), key: PrivateKeyDer::try_from(key.serialize_der()).unwrap() }
}

impl Identity {
    /// The key and the certificate as PEM, which servers of other projects read.
    #[allow(dead_code)] // not every suite that includes this file uses it
    pub fn to_pem(&self) -> String {
        let key = pem::Pem::new("PRIVATE KEY", self.key.secret_der());
        pem::encode_many(&[key, pem::Pem::new("CERTIFICATE", self.certificate.as_ref())])
    }

    /// The configuration of a server that presents this certificate.
    #[allow(dead_code)] // not every suite that includes this file uses it
    pub fn server_config(self) -> ServerConfig {
        ServerConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()))
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_no_client_auth()
            .with_single_cert(vec![self.certificate], self.key)
            .unwrap()
    }
}

impl Drop for Ca {
    fn drop(&mut self) {
        let _ = std::fs::remove_file(&self.path);
    }
}
