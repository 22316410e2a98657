//! An Apache server for one test, which mod_auth_openidc makes a relying party of an OpenID Provider.

use std::fs::File;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use postrider::keys::signing::SigningAlgorithm;
use tokio::net::TcpStream;

use crate::interop::fixture::{PROTECTED, RelyingParty};
use crate::interop::host::{Folder, NOBODY, free_port, is_root};
use crate::interop::provider::{CLIENT_ID, CLIENT_SECRET};
use support::eventually;
use support::outbound::Ca;

const PROGRAM: &str = "/usr/sbin/apache2";
const MODULES: &str = "/usr/lib/apache2/modules";
const CLAIMED_PORTS: usize = 5;

/// Runs until it is dropped or the test's thread ends.
pub struct Apache {
    child: Child,
    folder: Folder,
    port: u16,
}

impl Apache {
    /// Returns `None` if another process has taken the port.
    pub async fn try_start(ca: &Ca, issuer: &str, algorithm: SigningAlgorithm, port: u16) -> Option<Self> {
        assert!(
            Path::new(PROGRAM).exists() && Path::new(MODULES).join("mod_auth_openidc.so").exists(),
            "Apache with mod_auth_openidc is not installed: run scripts/install/test-peers.sh"
        );
        let folder = Folder::new("apache");
        folder.write("apache.conf", &configuration(folder.path(), ca.path(), issuer, algorithm, port));
        folder.write("server.pem", &ca.certify(&["127.0.0.1"]).to_pem());
        folder.write("protected", PROTECTED);
        let child = spawn(&folder);
        let mut apache = Self { child, folder, port };
        let mut taken = false;
        eventually(Duration::from_secs(20), "Apache listens", async || {
            let ended = apache.child.try_wait().unwrap();
            taken = ended.is_some() && apache.log().contains("Address already in use");
            assert!(taken || ended.is_none(), "Apache ended ({ended:?}): {}", apache.log());
            // Apache writes its process id only after it holds the port. Before that, another server may answer there.
            taken || !apache.folder.read("pid").is_empty() && TcpStream::connect(("127.0.0.1", port)).await.is_ok()
        })
        .await;
        (!taken).then_some(apache)
    }

    /// Everything that Apache has logged so far, to explain a failed test.
    pub fn log(&self) -> String {
        self.folder.read("error.log") + &self.folder.read("stderr")
    }
}

impl RelyingParty for Apache {
    async fn start(ca: &Ca, issuer: &str, algorithm: SigningAlgorithm) -> Self {
        support::peer::needed();
        for _ in 0..CLAIMED_PORTS {
            if let Some(apache) = Self::try_start(ca, issuer, algorithm, free_port()).await {
                return apache;
            }
        }
        panic!("no port for Apache stayed free");
    }

    fn url(&self, path: &str) -> String {
        format!("https://127.0.0.1:{}{path}", self.port)
    }

    fn backchannel_logout_uri(&self) -> String {
        self.url("/redirect_uri?logout=backchannel")
    }
}

impl Drop for Apache {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("Apache said: {}", self.log());
        }
        _ = self.child.kill();
        _ = self.child.wait();
    }
}

fn configuration(folder: &Path, roots: &Path, issuer: &str, algorithm: SigningAlgorithm, port: u16) -> String {
    let (folder, roots) = (folder.display(), roots.display());
    let modules = ["mpm_event", "authn_core", "authz_core", "authz_user", "ssl", "auth_openidc"];
    let modules: String =
        modules.iter().map(|name| format!("LoadModule {name}_module {MODULES}/mod_{name}.so\n")).collect();
    format!(
        r#"{modules}
ServerRoot "{folder}"
DefaultRuntimeDir "{folder}"
PidFile "{folder}/pid"
Mutex "file:{folder}"
ErrorLog "{folder}/error.log"
LogLevel error auth_openidc:debug
Listen 127.0.0.1:{port}
ServerName 127.0.0.1:{port}
DocumentRoot "{folder}"
SSLEngine on
SSLCertificateFile "{folder}/server.pem"
OIDCProviderMetadataURL {issuer}/.well-known/openid-configuration
OIDCCABundlePath "{roots}"
OIDCClientID {CLIENT_ID}
OIDCClientSecret {CLIENT_SECRET}
OIDCIDTokenSignedResponseAlg {algorithm}
OIDCRedirectURI https://127.0.0.1:{port}/redirect_uri
OIDCCryptoPassphrase known-to-this-Apache-alone
OIDCScope openid
<Location />
    AuthType openid-connect
    Require valid-user
</Location>
"#
    )
}

/// Starts Apache as a single process, which cannot leave any other behind. It does not run as root, because it needs
/// none of root's rights.
fn spawn(folder: &Folder) -> Child {
    let mut command = Command::new(PROGRAM);
    command.arg("-X").arg("-f").arg(folder.path().join("apache.conf")).env_clear().current_dir("/");
    let stderr = File::create(folder.path().join("stderr")).unwrap();
    command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(stderr);
    if is_root() {
        folder.give_to(NOBODY);
        command.uid(NOBODY).gid(NOBODY);
    }
    support::end_with_parent(&mut command, libc::SIGKILL);
    command.spawn().unwrap()
}
