//! `postrider keys`: creates signing keys, secrets and password hashes, and prints public keys.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use clap::Subcommand;
use clap::builder::{PathBufValueParser, TypedValueParser};
use postrider::channels::mail::DkimSigner;
use postrider::internal::{ED25519_ADVICE, ED25519_WARNING};
use postrider::keys::link_key::{LinkKey, LinkKeyProblem};
use postrider::keys::signing::{KeyFile, KeyProblem, SigningAlgorithm, SigningKey, SigningKeys};

use crate::credentials;
use crate::credentials::CredentialRole;
use crate::failure::{Exit, Failure};
use crate::or_fail::OrFail;
use crate::stderr::print_stderr;

#[derive(Debug, Subcommand)]
pub(crate) enum KeysCommand {
    /// Create a private signing key in a new file and print its key id. Only you can read the file.
    Generate {
        /// The signature algorithm: ES256, RS256 or EdDSA.
        #[arg(long, env = "POSTRIDER_KEY_ALGORITHM", default_value_t)]
        algorithm: SigningAlgorithm,
        /// The file, which must not exist yet.
        file: PathBuf,
    },
    /// Create a random secret in a new file, for --seal-key, --link-key, --webhook-key or --ssf-key. Only you can read
    /// the file.
    GenerateSecret {
        /// The file, which must not exist yet.
        file: PathBuf,
    },
    /// Ask for a password, or read it from a pipe. Print its line for --admin-credentials or POSTRIDER_ADMIN_ACCOUNTS.
    HashPassword {
        /// The name of the admin account.
        #[arg(long)]
        name: String,
        /// The role: a viewer can only look, an operator can also retry, cancel and hold.
        #[arg(long, value_name = "viewer|operator", default_value = "operator", hide_possible_values = true)]
        role: CredentialRole,
    },
    /// Print the DNS record (TXT) of a DKIM key, as a line of a zone file.
    DkimRecord {
        /// The domain of the sender's address.
        #[arg(long, value_name = "NAME")]
        domain: String,
        /// The selector: the name under which the key is published.
        #[arg(long, env = "POSTRIDER_DKIM_SELECTOR", value_name = "NAME")]
        selector: String,
        /// The file with the private key, RSA or Ed25519. Gmail and Outlook verify only RSA.
        file: PathBuf,
    },
    /// Print the public keys as a JSON Web Key Set, for the issuer to publish.
    Jwks {
        /// The files with the private keys, as for --signing-key.
        #[arg(required = true, value_name = "FILE", value_parser = PathBufValueParser::new().try_map(KeyFile::parse))]
        files: Vec<KeyFile>,
    },
}

pub(crate) fn run(command: &KeysCommand) -> Result<String, Failure> {
    match command {
        KeysCommand::Generate { algorithm, file } => {
            let key = SigningKey::generate(*algorithm).or_exit(Exit::Failed)?;
            key.write_pem_file(file).map_err(|error| match error.problem {
                KeyProblem::Unwritable(ErrorKind::AlreadyExists) => file_exists_failure(file),
                _ => Failure::of(Exit::Failed, &error),
            })?;

            print_stderr(format!("wrote an {algorithm} key to {}", file.display()));
            print_stderr(format!(
                "before you sign tokens with it, add it to the key set that your issuer publishes: {}",
                key.jwk()
            ));
            Ok(format!("{}\n", key.kid()))
        }
        KeysCommand::GenerateSecret { file } => {
            let key = LinkKey::generate().or_exit(Exit::Failed)?;
            key.write_file(file).map_err(|error| match error.problem {
                LinkKeyProblem::Unwritable(ErrorKind::AlreadyExists) => file_exists_failure(file),
                _ => Failure::of(Exit::Failed, &error),
            })?;
            print_stderr(format!("wrote a secret to {}", file.display()));
            Ok(String::new())
        }
        KeysCommand::HashPassword { name, role } => credentials::hash_password_from_stdin(name, *role),
        KeysCommand::DkimRecord { domain, selector, file } => {
            let key = SigningKey::from_pem_file(file).or_exit(Exit::Usage)?;
            if key.algorithm() == SigningAlgorithm::EdDsa {
                print_stderr(format!("warning: {ED25519_WARNING}; {ED25519_ADVICE}"));
            }
            let signer = DkimSigner::new(domain, selector, key).or_exit(Exit::Usage)?;
            let record = signer.record().or_exit(Exit::Failed)?;
            Ok(format!("{}. TXT {}\n", signer.record_name(), format_txt_record(&record)))
        }
        KeysCommand::Jwks { files } => {
            let keys = SigningKeys::from_key_files(files).or_exit(Exit::Usage)?;
            Ok(format!("{:#}\n", keys.jwks()))
        }
    }
}

fn file_exists_failure(file: &Path) -> Failure {
    Failure::new(Exit::Failed, format!("{} already exists", file.display()))
        .advise("choose another file, because existing files are never overwritten")
}

/// Formats a record for a zone file: quoted strings of 255 octets at most (RFC 1035 3.3, 5.1). The record is ASCII
/// without quotes.
fn format_txt_record(record: &str) -> String {
    let strings = record.as_bytes().chunks(255).map(|chunk| format!("\"{}\"", String::from_utf8_lossy(chunk)));
    strings.collect::<Vec<_>>().join(" ")
}
