//! The machines of a ring: on the command line, and in the files that list them.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::ops::Range;

use rs2p_control::error::Error;

/// How a file lists the members, on one line.
pub(super) struct List {
    opening: &'static str,
    closing: &'static str,
    separator: &'static str,
    /// What stands before the address of each member.
    scheme: &'static str,
}

impl List {
    pub(super) const SETTINGS: Self =
        Self { opening: "--connect ", closing: " ", separator: ",", scheme: "" };
    pub(super) const CLIENT: Self =
        Self { opening: "RS2P_NODE='", closing: "'", separator: ",", scheme: "https://" };
    pub(super) const SCRAPES: Self =
        Self { opening: "- targets: [\"", closing: "\"]", separator: "\", \"", scheme: "" };

    /// The hosts in a file. `None` unless it has exactly one list, in the form that was written.
    pub(super) fn read(&self, text: &str) -> Option<Vec<String>> {
        let entries = text[self.place(text)?].split(self.separator);
        entries.map(|entry| Some(self.split(entry)?.0)).collect()
    }

    /// Makes a file list these hosts. Those that stay keep their ports, and new ones get the port of
    /// the first. `None` as for [`read`](Self::read).
    pub(super) fn write(&self, text: &str, hosts: &[String]) -> Option<String> {
        let place = self.place(text)?;
        let entries = text[place.clone()].split(self.separator).map(|entry| self.split(entry));
        let former: Vec<_> = entries.collect::<Option<_>>()?;
        let entries = hosts.iter().map(|host| {
            let (_, port) = former.iter().find(|entry| entry.0 == *host).unwrap_or(&former[0]);
            if host.contains(':') {
                format!("{}[{host}]:{port}", self.scheme)
            } else {
                format!("{}{host}:{port}", self.scheme)
            }
        });
        let list = Vec::from_iter(entries).join(self.separator);
        Some([&text[..place.start], &list, &text[place.end..]].concat())
    }

    fn place(&self, text: &str) -> Option<Range<usize>> {
        let is_in_comment = |index: usize| {
            text[..index].rsplit('\n').next().is_some_and(|line| line.trim_start().starts_with('#'))
        };
        let found = text.match_indices(self.opening).filter(|(index, _)| !is_in_comment(*index));
        let [(index, _)] = Vec::from_iter(found)[..] else { return None };
        let start = index + self.opening.len();
        let line = text[start..].lines().next()?;
        Some(start..start + line.find(self.closing).unwrap_or(line.len()))
    }

    fn split(&self, entry: &str) -> Option<(String, u16)> {
        let (host, port) = entry.strip_prefix(self.scheme)?.rsplit_once(':')?;
        Some((parse(host).ok()?, port.parse().ok()?))
    }
}

/// Fails unless these hosts can form a ring that survives a failure.
pub(super) fn check(hosts: &[String]) -> Result<(), Error> {
    let mut seen = BTreeSet::new();
    if let Some(host) = hosts.iter().find(|host| !seen.insert(*host)) {
        return Err(Error::usage(format!("{host} is listed twice: name each machine once")));
    }
    if hosts.len() < 3 {
        return Err(Error::usage(
            "a ring needs three machines to survive a failure: name the folder, and then three or more hosts",
        ));
    }
    match hosts.iter().find(|host| is_loopback(host)) {
        Some(host) if !are_local(hosts) => Err(Error::usage(format!(
            "other machines cannot reach a member at {host}: give the address that they use for it"
        ))),
        _ => Ok(()),
    }
}

/// Whether all hosts are this machine, as in a test.
pub(super) fn are_local(hosts: &[String]) -> bool {
    hosts.iter().all(|host| is_loopback(host))
}

fn is_loopback(host: &str) -> bool {
    host.rsplit('.').next() == Some("localhost")
        || host.parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback())
}

/// Accepts only text that needs no quoting in a unit, a shell script or YAML.
pub(super) fn parse(text: &str) -> Result<String, &'static str> {
    let is_label = |label: &str| {
        !label.is_empty() && label.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
    };
    match text.trim_start_matches('[').trim_end_matches(']').parse::<IpAddr>() {
        Ok(ip) if is_of_one_machine(ip.to_canonical()) => Ok(ip.to_canonical().to_string()),
        Ok(_) => Err("no single machine is reached there: give its own address"),
        Err(_) if !text.contains(':') && is_mistyped_address(text) => {
            Err("this is neither an IP address nor a host name: check its digits")
        }
        Err(_) if text.split('.').all(is_label) => Ok(text.to_ascii_lowercase()),
        Err(_) => Err("expected an IP address or a host name, without a port or a final dot"),
    }
}

/// An IPv6 address of the local link would also need the name of an interface, which differs between machines.
fn is_of_one_machine(ip: IpAddr) -> bool {
    let is_special = match ip {
        IpAddr::V4(ip) => ip.is_broadcast(),
        IpAddr::V6(ip) => ip.is_unicast_link_local(),
    };
    !(is_special || ip.is_unspecified() || ip.is_multicast())
}

/// Whether a name ends with a number, or is three numbers and one more part, as `10.0.0.1O` does.
fn is_mistyped_address(name: &str) -> bool {
    let is_number = |label: &str| !label.is_empty() && label.bytes().all(|it| it.is_ascii_digit());
    let numbers = Vec::from_iter(name.split('.').map(is_number));
    matches!(numbers[..], [.., true] | [true, true, true, _])
}
