//! Parses addresses of sockets as people type them.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};

const DNS_PORT: u16 = 53;

/// An address to listen on: `127.0.0.1:8642`, `[::1]:8642` or `localhost:8642`.
pub fn parse_listen_address(text: &str) -> Result<SocketAddr, String> {
    if let Some(port) = text.strip_prefix("localhost:").and_then(|port| port.parse().ok()) {
        return Ok((Ipv4Addr::LOCALHOST, port).into());
    }
    text.parse().map_err(|_| match text.trim_start_matches(':').parse::<u16>() {
        Ok(port) => format!("the address is missing: write 127.0.0.1:{port} for this machine, 0.0.0.0:{port} for all"),
        Err(_) => "expected an address and a port, such as 127.0.0.1:8642".to_owned(),
    })
}

/// A name server: an address, with or without a port.
pub fn parse_name_server(text: &str) -> Result<SocketAddr, String> {
    let alone = text.trim_matches(['[', ']']).parse::<IpAddr>().map(|address| (address, DNS_PORT).into());
    alone.or_else(|_| text.parse()).map_err(|_| "expected an address, such as 192.0.2.53 or 192.0.2.53:53".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_are_read_as_people_type_them() {
        let local = Ok(SocketAddr::from(([127, 0, 0, 1], 8642)));
        assert_eq!(
            [parse_listen_address("127.0.0.1:8642"), parse_listen_address("localhost:8642")],
            [local.clone(), local]
        );
        for text in [":8642", "8642"] {
            assert!(parse_listen_address(text).is_err_and(|error| error.contains("0.0.0.0:8642")), "{text}");
        }
        assert!(parse_listen_address("http://127.0.0.1").is_err());
        let server = Ok(SocketAddr::from(([192, 0, 2, 53], 53)));
        assert_eq!([parse_name_server("192.0.2.53"), parse_name_server("192.0.2.53:53")], [server.clone(), server]);
        assert_eq!(parse_name_server("2001:db8::1"), parse_name_server("[2001:db8::1]:53"));
        assert!(parse_name_server("ns.example").is_err());
    }
}
