//! Reads how this machine finds names: resolv.conf(5) and hosts(5), again whenever they change.

use std::io::ErrorKind;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::SystemTime;

use hickory_resolver::proto::rr::Name;

use super::servers::NameServers;
use crate::model::mutex::IgnorePoison;

const PORT: u16 = 53;
/// The C library uses no more of them either.
const MAX_NAME_SERVERS: usize = 3;
/// The C library's limit for `ndots`.
const MAX_NDOTS: usize = 15;

/// The files that say how this machine finds names. The defaults are those of the C library.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NameFiles {
    /// Name servers and search suffixes, as in resolv.conf(5). `[ADDRESS]:PORT` names a server on another port than 53.
    pub resolv_conf: PathBuf,
    /// Names with their addresses, as in hosts(5). It is used for names that the operator gives, never for those of
    /// third parties.
    pub hosts: PathBuf,
}

impl Default for NameFiles {
    fn default() -> Self {
        Self { resolv_conf: "/etc/resolv.conf".into(), hosts: "/etc/hosts".into() }
    }
}

pub(crate) struct SystemDnsConfig {
    resolv_conf: WatchedFile<ResolvConf>,
    hosts: WatchedFile<String>,
}

impl SystemDnsConfig {
    pub(super) fn new(files: NameFiles) -> Self {
        let machine = Self {
            resolv_conf: WatchedFile::new(files.resolv_conf, ResolvConf::parse),
            hosts: WatchedFile::new(files.hosts, |text| text.to_owned()),
        };
        machine.resolv_conf.current(); // warns at the start of what it cannot use
        machine
    }

    pub(super) fn servers(&self) -> Arc<NameServers> {
        Arc::clone(&self.resolv_conf.current().servers)
    }

    pub(super) fn lookup_in_hosts(&self, name: &str) -> Vec<IpAddr> {
        lookup_in_hosts(&self.hosts.current(), name)
    }

    /// The absolute names that `name` may stand for, in the order to ask for them.
    pub(super) fn search_candidates(&self, name: &str) -> Vec<Name> {
        self.resolv_conf.current().search_candidates(name)
    }
}

/// A file's parsed content, read again when its size or modification time changes.
struct WatchedFile<T> {
    path: PathBuf,
    parse: fn(&str) -> T,
    cached: Mutex<Option<(FileStamp, Arc<T>)>>,
}

/// `None` if there is no such file.
type FileStamp = Option<(SystemTime, u64)>;

impl<T> WatchedFile<T> {
    fn new(path: PathBuf, parse: fn(&str) -> T) -> Self {
        Self { path, parse, cached: Mutex::new(None) }
    }

    fn current(&self) -> Arc<T> {
        let stamp = std::fs::metadata(&self.path).ok().and_then(|file| Some((file.modified().ok()?, file.len())));
        let mut cached = self.cached.locked();
        match &*cached {
            Some((known, content)) if *known == stamp => Arc::clone(content),
            _ => {
                let content = Arc::new((self.parse)(&read_or_empty(&self.path)));
                *cached = Some((stamp, Arc::clone(&content)));
                content
            }
        }
    }
}

/// Reads a file. One that is missing or unreadable counts as empty, as for the C library.
fn read_or_empty(path: &Path) -> String {
    match std::fs::read(path) {
        Ok(bytes) => String::from_utf8_lossy(&bytes).into_owned(),
        Err(error) => {
            if error.kind() != ErrorKind::NotFound {
                tracing::warn!(path = %path.display(), %error, "cannot read a file of the machine's name resolution");
            }
            String::new()
        }
    }
}

struct ResolvConf {
    servers: Arc<NameServers>,
    search: Vec<Name>,
    ndots: usize,
}

impl ResolvConf {
    /// Takes every line that it can use. Options other than `ndots` have no effect.
    fn parse(text: &str) -> Self {
        let mut servers = parse_name_servers(text);
        if servers.is_empty() {
            tracing::warn!("no usable name server is configured; asking 127.0.0.1");
            servers.push((Ipv4Addr::LOCALHOST, PORT).into());
        }
        let search = match tokenize_lines(text).rfind(|(keyword, _)| matches!(*keyword, "search" | "domain")) {
            Some((_, suffixes)) => suffixes,
            None => default_search_domain(),
        };
        let dots = |option: &str| option.strip_prefix("ndots:")?.parse::<usize>().ok();
        let options = tokenize_lines(text).filter(|(keyword, _)| *keyword == "options");
        let ndots = options.flat_map(|(_, options)| options).filter_map(|option| dots(&option)).next_back();
        Self {
            servers: Arc::new(NameServers::new(servers)),
            search: search.iter().filter_map(|suffix| Name::from_str_relaxed(suffix).ok()).collect(),
            ndots: ndots.unwrap_or(1).min(MAX_NDOTS),
        }
    }

    fn search_candidates(&self, name: &str) -> Vec<Name> {
        let Ok(given) = Name::from_ascii(name) else { return Vec::new() };
        let mut itself = given.clone();
        itself.set_fqdn(true);
        if given.is_fqdn() {
            return vec![itself];
        }
        let mut candidates: Vec<Name> =
            self.search.iter().filter_map(|suffix| given.clone().append_domain(suffix).ok()).collect();
        let dots = name.bytes().filter(|byte| *byte == b'.').count();
        let index = if dots >= self.ndots { 0 } else { candidates.len() };
        candidates.insert(index, itself);
        candidates
    }
}

/// Each line's keyword and words, without comments.
fn tokenize_lines(text: &str) -> impl DoubleEndedIterator<Item = (&str, Vec<String>)> {
    text.lines().filter_map(|line| {
        let mut words = line.split(['#', ';']).next()?.split_whitespace();
        Some((words.next()?, words.map(str::to_owned).collect()))
    })
}

fn parse_name_servers(text: &str) -> Vec<SocketAddr> {
    let named = tokenize_lines(text).filter(|(keyword, _)| *keyword == "nameserver");
    let usable = named.filter_map(|(_, words)| {
        let address = words.first().map(String::as_str).unwrap_or_default();
        let server = parse_server_address(address);
        if server.is_none() {
            tracing::warn!(address, "ignoring a name server: expected an IP address without a zone");
        }
        server
    });
    usable.take(MAX_NAME_SERVERS).collect()
}

/// `ADDRESS` or `[ADDRESS]:PORT`. The resolver cannot ask an address with a zone (`fe80::1%eth0`).
fn parse_server_address(text: &str) -> Option<SocketAddr> {
    if let Some((address, port)) = text.strip_prefix('[').and_then(|rest| rest.split_once("]:")) {
        return Some(SocketAddr::new(address.parse().ok()?, port.parse().ok()?));
    }
    Some(SocketAddr::new(text.parse().ok()?, PORT))
}

/// The default search suffix if resolv.conf has none: the part of the machine's own name after its first dot.
fn default_search_domain() -> Vec<String> {
    let host = std::fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default();
    host.trim().split_once('.').map(|(_, domain)| domain.to_owned()).into_iter().collect()
}

fn lookup_in_hosts(text: &str, name: &str) -> Vec<IpAddr> {
    let name = name.trim_end_matches('.');
    let addresses =
        tokenize_lines(text).filter(|(_, names)| names.iter().any(|known| known.eq_ignore_ascii_case(name)));
    addresses.filter_map(|(address, _)| address.parse().ok()).collect()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    #[test]
    fn resolv_conf_parsing_skips_bad_lines_and_keeps_usable_servers() {
        for (text, expected) in [
            ("nameserver 192.0.2.1\nnameserver 2001:db8::1\n", &["192.0.2.1:53", "[2001:db8::1]:53"][..]),
            ("nameserver 192.0.2.1\r\nnameserver\t192.0.2.2\r\n", &["192.0.2.1:53", "192.0.2.2:53"]),
            (
                "# one\n; two\n  nameserver 192.0.2.1 # three\nnameserver 192.0.2.2;four",
                &["192.0.2.1:53", "192.0.2.2:53"],
            ),
            ("nameserver fe80::1%eth0\nnameserver 192.0.2.1\n", &["192.0.2.1:53"]),
            ("nameserver [192.0.2.1]:5353\nnameserver [2001:db8::1]:5353", &["192.0.2.1:5353", "[2001:db8::1]:5353"]),
            ("nameserver\nnameserver example.org\nnameserver 1.2.3\nnameserver fe80::1%../x\nname", &[]),
            (
                "options rotate timeout:1 attempts:9 ndots ndots:x new-one\nsortlist 192.0.2.0\nnameserver ::1",
                &["[::1]:53"],
            ),
            (
                "nameserver 192.0.2.1\nnameserver 192.0.2.2\nnameserver 192.0.2.3\nnameserver 192.0.2.4",
                &["192.0.2.1:53", "192.0.2.2:53", "192.0.2.3:53"],
            ),
            ("\u{fffd}\0\n", &[]),
            ("", &[]),
        ] {
            let expected: Vec<SocketAddr> = expected.iter().map(|server| server.parse().unwrap()).collect();
            assert_eq!(parse_name_servers(text), expected, "{text:?}");
            ResolvConf::parse(text);
        }
    }

    #[test]
    fn a_short_name_is_looked_for_below_the_search_suffixes_first() {
        let candidates = |conf: &str, name: &str| -> Vec<String> {
            ResolvConf::parse(conf).search_candidates(name).iter().map(ToString::to_string).collect()
        };
        let conf = "domain old.example\nsearch a.example b_c.example.\noptions ndots:2\r\n";
        assert_eq!(candidates(conf, "mail"), ["mail.a.example.", "mail.b_c.example.", "mail."]);
        assert_eq!(candidates(conf, "mail.x"), ["mail.x.a.example.", "mail.x.b_c.example.", "mail.x."]);
        assert_eq!(candidates(conf, "mail.x.y"), ["mail.x.y.", "mail.x.y.a.example.", "mail.x.y.b_c.example."]);
        assert_eq!(candidates(conf, "mail."), ["mail."]);
        assert_eq!(candidates("search -- .. lan", "mail").last().unwrap(), "mail.");
    }

    #[test]
    fn the_hosts_file_gives_all_addresses_of_a_name_or_an_alias() {
        let text = "192.0.2.1 mail.example Mail # relay\r\n::1\tmail\nbad mail\n#192.0.2.9 mail\n192.0.2.2 other";
        let ips: Vec<IpAddr> = vec!["192.0.2.1".parse().unwrap(), "::1".parse().unwrap()];
        assert_eq!(lookup_in_hosts(text, "MAIL"), ips);
        assert_eq!(lookup_in_hosts(text, "mail.example."), ips[..1]);
        assert_eq!(lookup_in_hosts(text, "relay"), Vec::<IpAddr>::new());
    }
}
