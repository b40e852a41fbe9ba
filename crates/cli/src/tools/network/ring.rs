//! `rs2p network ring`: writes the secrets and settings of a consistent ring under systemd.

use std::collections::BTreeSet;
use std::fs::{self, DirBuilder};
use std::io;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::time::{Duration, UNIX_EPOCH};

use base64::prelude::{BASE64_STANDARD, Engine as _};
use rs2p_control::error::Error;
use rs2p_control::words::quote;
use rs2p_host::config::key_file::create;

#[derive(Debug, clap::Args)]
pub(crate) struct RingArgs {
    /// The folder to create.
    folder: PathBuf,
    /// The IP address or name of each machine, at least three, as members and applications reach it.
    #[arg(required = true, value_name = "HOST", value_delimiter = ',', value_parser = host)]
    hosts: Vec<String>,
}

pub(super) fn run(RingArgs { folder, hosts }: &RingArgs) -> Result<String, Error> {
    if folder.to_str().is_some_and(|name| name.parse::<IpAddr>().is_ok()) {
        return Err(Error::usage(format!(
            "{} is an address: name the folder to create first, and then the hosts",
            folder.display()
        )));
    }
    let mut seen = BTreeSet::new();
    if let Some(host) = hosts.iter().find(|host| !seen.insert(*host)) {
        return Err(Error::usage(format!("{host} is listed twice: name each machine once")));
    }
    if hosts.len() < 3 {
        return Err(Error::usage(
            "a ring needs three machines to survive a failure: name the folder, and then three or more hosts",
        ));
    }
    let is_local = |host: &&String| {
        *host == "localhost" || host.parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback())
    };
    if let Some(host) = hosts.iter().find(is_local) {
        crate::term::stdout::warn(&format!("other machines cannot reach a member at {host}"));
    }
    let name = quote(&folder.display().to_string());
    private_folder(folder).map_err(|error| match error.kind() {
        io::ErrorKind::AlreadyExists => Error::failed(format!(
            "{name} exists already, and may have the secrets of a ring: choose another name"
        )),
        _ => Error::failed(format!("cannot create {name}: {error}")),
    })?;
    fill(folder, hosts).map_err(|error| {
        // Half a folder would be in the way of the next attempt.
        let _ = fs::remove_dir_all(folder);
        error.map_text(|text| format!("cannot write {name}: {text}"))
    })?;
    Ok(format!(
        "wrote the secrets and settings of a ring of {} to {name}\n\
         1. Put the program into {name}/member, and copy that folder to each machine.\n\
         2. On each machine, run: sudo sh member/install.sh\n\
         3. Here, run: cd {name} && . ./client.sh && rs2p health --safe --wait 1m\n",
        hosts.len()
    ))
}

fn fill(folder: &Path, hosts: &[String]) -> Result<(), Error> {
    super::new_network(&folder.join("network.key"), false)?;
    let key = fs::read_to_string(folder.join("network.key"))?;
    let writer = format!("{} no-backup\n", crate::http::new_token()?);
    let reader = format!("{} read-only\n", crate::http::new_token()?);
    let [certificate, secret] = certificate(hosts).map_err(Error::failed)?;
    let list = |prefix: &str, suffix: &str, separator: &str| {
        let with_port = hosts.iter().map(|host| {
            if host.contains(':') {
                format!("{prefix}[{host}]{suffix}")
            } else {
                format!("{prefix}{host}{suffix}")
            }
        });
        Vec::from_iter(with_port).join(separator)
    };
    let settings = include_str!("ring/ring.conf").replace("MEMBERS", &list("", ":4446", ","));
    let client = include_str!("ring/client.sh").replace("URLS", &list("https://", ":4480", ","));
    let scrapes =
        include_str!("ring/prometheus.yml").replace(EXAMPLE_TARGETS, &list("\"", ":4480\"", ", "));

    private_folder(&folder.join("member"))?;
    for (file, text) in [
        ("alerts.yml", include_str!("ring/alerts.yml")),
        ("client.sh", &*client),
        ("http.token", &writer),
        ("read-only.token", &reader),
        ("prometheus.yml", &scrapes),
        ("tls.crt", &certificate),
        ("member/install.sh", include_str!("ring/install.sh")),
        ("member/rs2p.service", include_str!("ring/rs2p.service")),
        ("member/ring.conf", &settings),
        ("member/network.key", &key),
        ("member/http.token", &format!("{writer}{reader}")),
        ("member/tls.crt", &certificate),
        ("member/tls.key", &secret),
    ] {
        // A checkout on Windows can have other line ends than the members read.
        create(&folder.join(file), &text.replace('\r', ""))?;
    }
    Ok(())
}

/// A self-signed certificate for a year, and its key, in PEM.
fn certificate(hosts: &[String]) -> Result<[String; 2], rcgen::Error> {
    const DAY: Duration = Duration::from_secs(86_400);
    let since_1970 = UNIX_EPOCH.elapsed().unwrap_or_default();
    let now = rcgen::date_time_ymd(1970, 1, 1) + since_1970;
    let mut params = rcgen::CertificateParams::new(hosts)?;
    // The clock of a client can be behind.
    (params.not_before, params.not_after) = (now - DAY, now + 365 * DAY);
    // During a renewal, clients trust two certificates, and look them up by this name.
    params
        .distinguished_name
        .push(rcgen::DnType::CommonName, format!("rs2p {}", since_1970.as_millis()));
    params.extended_key_usages = vec![rcgen::ExtendedKeyUsagePurpose::ServerAuth];
    let key = rcgen::KeyPair::generate()?;
    Ok([
        pem("CERTIFICATE", params.self_signed(&key)?.der()),
        pem("PRIVATE KEY", &key.serialize_der()),
    ])
}

fn pem(label: &str, der: &[u8]) -> String {
    let lines: String = der.chunks(48).map(|line| BASE64_STANDARD.encode(line) + "\n").collect();
    format!("-----BEGIN {label}-----\n{lines}-----END {label}-----\n")
}

/// Accepts only text that needs no quoting in a unit, a shell script or YAML.
fn host(text: &str) -> Result<String, &'static str> {
    let is_label = |label: &str| {
        !label.is_empty() && label.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
    };
    match text.trim_start_matches('[').trim_end_matches(']').parse::<IpAddr>() {
        Ok(ip) if is_of_one_machine(ip.to_canonical()) => Ok(ip.to_canonical().to_string()),
        Ok(_) => Err("no single machine is reached there: give its own address"),
        Err(_) if is_mistyped_address(text) => {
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

fn private_folder(path: &Path) -> io::Result<()> {
    let builder = &mut DirBuilder::new();
    #[cfg(unix)]
    std::os::unix::fs::DirBuilderExt::mode(builder, 0o700);
    builder.create(path)
}

const EXAMPLE_TARGETS: &str = r#""10.0.0.11:4480", "10.0.0.12:4480", "10.0.0.13:4480""#;
