//! Gives psql and the program the same URL and variables, and compares the logins that a mock server gets from them.

use std::collections::BTreeMap;
use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt;
use std::process::Stdio;

use postrider::local::postgres::Binaries;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpListener, UnixListener};
use tokio::process::Command;

use support::program::{TIMEOUT, command};
use support::{TempDirExt, temp_dir};

/// A URL, and variables behind it. The server listens at `{port}` of 127.0.0.1 and in `{folder}`, but not in `{empty}`.
const FORMS: [&str; 41] = [
    "postgresql://app:rye@127.0.0.1:{port}/idp",
    "postgres://app:rye@/idp?host={folder}&port={port}",
    "postgresql://app:rye@:{port}/idp?host={folder}",
    "postgresql://app:rye@{encoded folder}:{port}/idp",
    "postgresql://app:rye@/idp?host={folder}&port={port}&sslmode=require",
    "postgresql://app:rye@[::ffff:127.0.0.1]:{port}/idp",
    "postgresql://app:rye@/idp?host=::ffff:127.0.0.1&port={port}",
    "postgresql://app:rye+oat@127.0.0.1:{port}/a+b",
    "postgresql://127.0.0.1:{port}/idp?user=a%2Bb&password=rye+oat",
    "postgresql://127.0.0.1:{port}/idp?user=app@mill&password=rye#oat%20%26",
    "postgresql://app:r#y?e:[,]@127.0.0.1:{port}/idp",
    "postgresql://a%40b:%C3%BC%2F%25@127.0.0.1:{port}/i%20d%3Fp",
    "postgresql://app:rye@127.0.0.1:{port}/a/../b#c",
    "postgresql://app:rye@127.0.0.1:{port}?dbname=idp",
    "postgresql://one:two@127.0.0.1:{port}/three?user=app&password=rye&dbname=idp&host={folder}",
    "postgresql://app:rye@{encoded folder}:{port}/idp?host=127.0.0.1",
    "postgresql://app:rye@/idp?host={folder}&hostaddr=127.0.0.1&port={port}",
    "postgresql://app:rye@/idp?host={empty},127.0.0.1&port={port}",
    "postgresql://app:rye@127.0.0.1:{port}/idp?options=-c%20TimeZone%3DEtc/GMT+1",
    "postgresql://app:rye@/idp?port={port} PGHOST={empty},{folder}",
    "postgresql://app:rye@/idp PGHOST={empty},127.0.0.1 PGPORT=1,{port}",
    "postgresql://app:rye@/idp PGHOSTADDR=127.0.0.1 PGPORT={port}",
    "postgresql:// PGHOST={folder} PGPORT={port} PGUSER=app PGPASSWORD=rye PGDATABASE=idp",
    "postgresql://app:@127.0.0.1/idp PGPORT={port} PGPASSWORD=rye",
    "postgresql://app:rye@127.0.0.1:{port}/idp PGUSER=one PGPASSWORD=two PGDATABASE=three",
    "postgresql://127.0.0.1:{port}/idp PGPASSWORD=rye",
    "postgresql://127.0.0.1:{port} PGPASSWORD=rye",
    "postgresql://:rye@127.0.0.1:{port}/",
    "postgresql://127.0.0.1:{port}/idp?user=&password=rye",
    "postgresql://127.0.0.1:{port} PGUSER= PGDATABASE= PGPASSWORD=rye",
    "postgresql:///idp?host={folder} PGPASSWORD=rye",
    "postgresql://app@127.0.0.1:{port} PGPASSFILE={passwords}",
    "postgresql://127.0.0.1:{port}/app?user=app PGPASSFILE={passwords}",
    "postgresql://app@127.0.0.1:{port} PGPASSFILE={passwords} PGPASSWORD=",
    "postgresql://app@127.0.0.1:{port}?password= PGPASSFILE={passwords} PGPASSWORD=oat",
    "postgresql://app@/idp?host={folder} PGPASSFILE={passwords}",
    "postgresql://app@/idp?host={folder} PGPASSFILE={passwords} PGPASSWORD=oat",
    "postgresql://app@/idp?host={empty},{folder} HOME={home}",
    "postgresql://app@db.example/idp?hostaddr=127.0.0.1 PGPASSFILE={passwords}",
    "postgresql://app@db.example/both?hostaddr=127.0.0.1 PGPASSFILE={passwords}",
    "postgresql://app@/both?host={folder} PGHOST=localhost PGPASSFILE={passwords}",
];

const PASSWORD_FILE: &str = "127.0.0.1:{port}:app:app:rye
{folder}:1:idp:app:of another port
{folder}:*:idp:other:of another user
{folder}:*:idp:app:spelt\\:\\\\
db.example:{port}:idp:app:barley\r
127.0.0.1:*:both:app:of the address
db.example:*:both:app:of the name
localhost:*:both:app:of localhost
{folder}:*:both:app:of the folder
";

type Login = BTreeMap<String, String>;

#[tokio::test]
async fn a_url_leads_to_the_same_login_as_with_psql() {
    let psql = Binaries::find(None).unwrap().folder().join("psql");
    for form in FORMS {
        let mut psql = Command::new(&psql);
        psql.env_clear().args(["--no-psqlrc", "--no-password", "--dbname"]);
        let program = command(&["deliveries", "list", "--database-timeout", "50s", "--database-url"]);
        // The psql of PostgreSQL 14 ignores HOME.
        let form_for_psql = form.replace("HOME={home}", "PGPASSFILE={passwords}");
        let (expected, found) = tokio::join!(login_of(psql, &form_for_psql), login_of(program, form));
        assert_eq!(found, expected, "{form}");
    }
}

#[tokio::test]
async fn pgservice_is_ignored_with_a_warning() {
    let url = format!("postgresql:///idp?host={}", temp_dir().arg("empty"));
    let mut program = command(&["deliveries", "list", "--database-timeout", "1ms", "--database-url", &url]);
    let output = program.env("PGSERVICE", "mill").output().await.unwrap();

    let stderr = String::from_utf8_lossy(&output.stderr);
    assert_eq!(stderr.matches("ignoring PGSERVICE").count(), 1, "{stderr}");
    assert_eq!(output.status.code(), Some(7), "{stderr}");
}

/// This cannot compare with psql, because a test may not write to Debian's socket folder.
#[tokio::test]
async fn a_url_without_a_host_finds_the_socket_of_its_port_and_the_password_for_localhost() {
    let (scratch, tcp) = (temp_dir(), TcpListener::bind("127.0.0.1:0").await.unwrap());
    let port = tcp.local_addr().unwrap().port();
    let socket = tempfile::TempPath::try_from_path(format!("/tmp/.s.PGSQL.{port}")).unwrap();
    let unix = UnixListener::bind(&socket).unwrap();
    let passwords = scratch.arg("passwords");
    std::fs::write(&passwords, format!("localhost:{port}:idp:*:rye\n")).unwrap();
    std::fs::set_permissions(&passwords, Permissions::from_mode(0o600)).unwrap();
    let mut program =
        command(&["deliveries", "list", "--database-url", &format!("postgresql://app@:{port}/idp?sslmode=require")]);
    program.env_remove("PGHOST").env_remove("PGUSER").env("PGPASSFILE", &passwords).kill_on_drop(true);
    let login = tokio::select! {
        login = async { read_login(unix.accept().await.unwrap().0, "socket").await } => login.unwrap(),
        _ = tcp.accept() => panic!("the program used TCP"),
        ended = program.output() => panic!("{ended:?}"),
    };
    assert_eq!((login["user"].as_str(), login["password"].as_str()), ("app", "rye\0"));
}

/// Runs `client` with the URL as its last argument, until it has sent a password.
async fn login_of(mut client: Command, form: &str) -> Login {
    let (scratch, tcp) = (temp_dir(), TcpListener::bind("127.0.0.1:0").await.unwrap());
    // The folders of Cloud SQL have colons.
    let (folder, empty, port) = (scratch.arg("a:b"), scratch.arg("empty"), tcp.local_addr().unwrap().port());
    std::fs::create_dir(&folder).unwrap();
    let unix = UnixListener::bind(format!("{folder}/.s.PGSQL.{port}")).unwrap();
    let filled = form.replace("{encoded folder}", &folder.replace('/', "%2F").replace(':', "%3A"));
    let filled = filled.replace("{folder}", &folder).replace("{empty}", &empty).replace("{port}", &port.to_string());
    let passwords = scratch.arg(".pgpass");
    let lines = PASSWORD_FILE.replace("{folder}", &folder.replace(':', "\\:")).replace("{port}", &port.to_string());
    std::fs::write(&passwords, lines).unwrap();
    std::fs::set_permissions(&passwords, Permissions::from_mode(0o600)).unwrap();
    let filled = filled.replace("{passwords}", &passwords).replace("{home}", &scratch.arg(""));
    let mut words = filled.split(' ');
    // A client that misreads the URL must not fall back to a server of this machine.
    client.arg(words.next().unwrap()).env("PGHOST", &empty).env("PGPORT", port.to_string());
    client.envs(words.map(|variable| variable.split_once('=').unwrap())).stdin(Stdio::null()).kill_on_drop(true);
    let serving = async {
        tokio::select! {
            accepted = tcp.accept() => read_login(accepted.unwrap().0, "TCP").await,
            accepted = unix.accept() => read_login(accepted.unwrap().0, "socket").await,
        }
    };
    tokio::select! {
        login = tokio::time::timeout(TIMEOUT, serving) => login.expect(form).expect(form),
        ended = client.output() => panic!("{form}: {ended:?}"),
    }
}

async fn read_login(mut stream: impl AsyncRead + AsyncWrite + Unpin, way: &str) -> std::io::Result<Login> {
    let mut startup = read_message(&mut stream).await?;
    // A request for encryption has only a code.
    while startup.len() == 4 {
        stream.write_all(b"N").await?;
        startup = read_message(&mut stream).await?;
    }
    stream.write_all(b"R\0\0\0\x08\0\0\0\x03").await?; // AuthenticationCleartextPassword
    stream.read_u8().await?;
    let password = String::from_utf8(read_message(&mut stream).await?).unwrap();
    let words: Vec<&str> = str::from_utf8(&startup[4..]).unwrap().split('\0').collect();
    let pairs = words.chunks(2).filter(|pair| ["user", "database", "options"].contains(&pair[0]));
    let pairs = pairs.map(|pair| (pair[0], pair[1])).chain([("way", way), ("password", &password)]);
    Ok(pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect())
}

async fn read_message(stream: &mut (impl AsyncRead + Unpin)) -> std::io::Result<Vec<u8>> {
    let mut body = vec![0; stream.read_u32().await? as usize - 4];
    stream.read_exact(&mut body).await?;
    Ok(body)
}
