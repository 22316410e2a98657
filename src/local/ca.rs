//! A throw-away certificate authority for local servers.
//!
//! A host needs it only in tests that send to a local HTTPS server.
//!
//! Needs the feature `cli`.
#![allow(clippy::expect_used)] // names and parameters are constants in the caller's code

use std::fs::File;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};
use rustls::ServerConfig;
use rustls::crypto::aws_lc_rs;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer};
use uuid::Uuid;

/// An authority whose key is only in memory. The root certificate is also in a file until the value is dropped.
///
/// The methods are made for tests: they panic if a name or a parameter is not valid.
pub struct Ca {
    issuer: CertifiedIssuer<'static, KeyPair>,
    path: PathBuf,
}

impl std::fmt::Debug for Ca {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Ca").field("path", &self.path).finish_non_exhaustive()
    }
}

/// The certificate that a server presents, with its key.
pub struct Identity {
    /// The certificate.
    pub certificate: CertificateDer<'static>,
    /// Its private key.
    pub key: PrivateKeyDer<'static>,
}

impl std::fmt::Debug for Identity {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Identity").finish_non_exhaustive()
    }
}

impl Ca {
    /// Marks a certificate as that of an authority.
    pub const AUTHORITY: IsCa = IsCa::Ca(BasicConstraints::Unconstrained);

    /// Creates an authority.
    ///
    /// # Errors
    /// The root certificate cannot be written to the folder for temporary files.
    pub fn try_new() -> io::Result<Self> {
        Self::create(&[], |_| ())
    }

    /// Like [`try_new`](Self::try_new), but panics instead of returning an error.
    #[allow(clippy::new_without_default)] // it writes a file
    pub fn new() -> Self {
        Self::of_server(&[], |_| ())
    }

    /// An authority whose own certificate is also for a server with these names, as `openssl req -x509` makes it. `set`
    /// can change other parameters.
    pub fn of_server(names: &[&str], set: impl FnOnce(&mut CertificateParams)) -> Self {
        Self::create(names, set).expect("a folder for temporary files")
    }

    fn create(names: &[&str], set: impl FnOnce(&mut CertificateParams)) -> io::Result<Self> {
        let (mut params, key) = generate_params_and_key(names);
        params.is_ca = Self::AUTHORITY;
        // OpenSSL takes a certificate for self-signed if subject and issuer are equal, so the authority needs a name.
        params.distinguished_name.push(DnType::CommonName, "Postrider tests");
        set(&mut params);
        let issuer = CertifiedIssuer::self_signed(params, key).expect("valid parameters");
        let path = std::env::temp_dir().join(format!("postrider-ca-{}.pem", Uuid::new_v4().simple()));
        File::create_new(&path)?.write_all(issuer.pem().as_bytes())?;
        Ok(Self { issuer, path })
    }

    /// The root certificate.
    pub fn pem(&self) -> String {
        self.issuer.pem()
    }

    /// The file with the root certificate, for `--extra-roots`.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// The authority's own certificate, for a server that presents it.
    pub fn identity(&self) -> Identity {
        Identity::new(self.issuer.der(), self.issuer.key())
    }

    /// Issues a certificate for these names and addresses.
    pub fn certify(&self, names: &[&str]) -> Identity {
        self.certify_with(names, |_| ())
    }

    /// Does the same and lets `set` change other parameters.
    pub fn certify_with(&self, names: &[&str], set: impl FnOnce(&mut CertificateParams)) -> Identity {
        let (mut params, key) = generate_params_and_key(names);
        set(&mut params);
        Identity::new(params.signed_by(&key, &self.issuer).expect("valid parameters").der(), &key)
    }
}

impl Drop for Ca {
    fn drop(&mut self) {
        let _ = std::fs::remove_file(&self.path); // harmless if it stays: the key is gone
    }
}

fn generate_params_and_key(names: &[&str]) -> (CertificateParams, KeyPair) {
    let names: Vec<String> = names.iter().map(|name| (*name).to_owned()).collect();
    (CertificateParams::new(names).expect("names in ASCII"), KeyPair::generate().expect("random numbers"))
}

impl Identity {
    fn new(certificate: &CertificateDer<'static>, key: &KeyPair) -> Self {
        Self { certificate: certificate.clone(), key: PrivatePkcs8KeyDer::from(key.serialize_der()).into() }
    }

    /// The key and the certificate as PEM, which servers of other projects read.
    #[doc(hidden)]
    pub fn to_pem(&self) -> String {
        let key = pem::Pem::new("PRIVATE KEY", self.key.secret_der());
        pem::encode_many(&[key, pem::Pem::new("CERTIFICATE", self.certificate.as_ref())])
    }

    /// The configuration of a server that presents this certificate. Panics if the key does not fit it.
    pub fn server_config(self) -> ServerConfig {
        ServerConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()))
            .with_safe_default_protocol_versions()
            .and_then(|config| config.with_no_client_auth().with_single_cert(vec![self.certificate], self.key))
            .expect("the certificate's own key")
    }
}
