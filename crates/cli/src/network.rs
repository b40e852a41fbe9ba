//! How links are protected: `rs2p network` creates and changes a key, and nodes use it or say that they have none.

mod key_file;
mod rotate;

use std::fs;
use std::io;
use std::path::Path;
use std::sync::Arc;

use rs2p_base::net::{Tcp, Tls, Transport, WebSocket, resolve};
use rs2p_base::{Endpoint, Identity, NetworkKey, NodeId};
#[cfg(feature = "nat")]
use rs2p_nat::Iroh;

use crate::args::NetworkCommand;
use crate::failure::Failure;
use crate::settings::{MeshOptions, TransportName};
use crate::words;
use key_file::{KeyFile, admin_path, create, read_admin};

pub(crate) use key_file::{Exposure, exposure, read_key};
pub(crate) use rotate::RotateArgs;

pub(crate) fn run(command: &NetworkCommand) -> Result<(), Failure> {
    let text = match command {
        NetworkCommand::New { file, signed } => new_network(file, *signed)?,
        NetworkCommand::Revoke { file, nodes } => revoke(file, nodes)?,
        NetworkCommand::Rotate(args) => rotate::run(args)?,
    };
    crate::stdout::write(text)
}

fn new_network(file: &Path, signs: bool) -> Result<String, Failure> {
    let (key, admin) = (NetworkKey::generate(), Identity::generate());
    let (key, admin) = (key.map_err(Failure::failed)?, admin.map_err(Failure::failed)?);
    let admin_file = admin_path(file);
    let key = key.with_signatures(signs).with_admin(admin.id());
    let created = create(file, &key.to_text()).map_err(|error| (file, error));
    let created = created.and_then(|_| {
        let text = hex::encode(admin.to_secret()) + "\n";
        create(&admin_file, &text).map_err(|error| {
            // Nobody could exclude nodes from a network with this key.
            let _ = fs::remove_file(file);
            (&*admin_file, error)
        })
    });
    created.map_err(|(path, error)| {
        let path = path.display();
        Failure::Failed(match error.kind() {
            io::ErrorKind::AlreadyExists => {
                format!(
                    "{path} exists already, and may be the key of a network: choose another name"
                )
            }
            _ => format!("cannot write {path}: {error}"),
        })
    })?;
    let name = words::quote(&file.display().to_string());
    let members = if signs {
        "Its members sign their writes."
    } else {
        "It trusts its members: with --signed, none could write in the name of another."
    };
    Ok(format!(
        "created the key of a new network: {}\n{members}\nCopy it to all machines of the network, and start nodes with \
         `rs2p sync --key {name}`. The file gives access to all data of the network.\n{} is only needed to \
         exclude nodes and to rotate the key: keep it in a safe place, and off the other machines.\n",
        file.display(),
        admin_file.display()
    ))
}

fn revoke(path: &Path, nodes: &[NodeId]) -> Result<String, Failure> {
    let mut file = KeyFile::open(path)?;
    let admin = admin_path(path);
    let failed = |reason: &dyn std::fmt::Display| {
        Failure::Failed(format!("cannot revoke nodes with {}: {reason}", admin.display()))
    };
    let admin = read_admin(&admin).map_err(|error| failed(&error))?;
    file.key.revoke(&admin, nodes.iter().copied()).map_err(|error| failed(&error))?;
    file.save()?;
    let count = file.key.revoked().map_or(0, |list| list.nodes().count());
    let name = path.display().to_string();
    Ok(format!(
        "{name} now excludes {count} {}. Restart a node with this file: it tells all others.\nWhoever has \
         the key can still join as a new node: replace the key soon, with `rs2p network rotate {}`.\n",
        if count == 1 { "node" } else { "nodes" },
        words::quote(&name)
    ))
}

/// Tells the steps of a rotation apart, without showing a secret.
pub(crate) fn describe(key: &NetworkKey) -> String {
    let short: Vec<String> = key.fingerprints().iter().map(|it| format!("{it:.8}")).collect();
    short.join(", also accepts ")
}

/// What carries the links of a node, before they are encrypted with a key.
pub(crate) fn transport(options: &MeshOptions) -> Result<Arc<dyn Transport>, Failure> {
    Ok(match options.transport {
        TransportName::Tcp => Arc::new(Tcp),
        TransportName::Tls => Arc::new(Tls::unverified(Tcp).map_err(Failure::failed)?),
        TransportName::Ws => Arc::new(websocket(options)),
        #[cfg(feature = "nat")]
        TransportName::Iroh => iroh(options.relay.as_deref(), options.port_forwarding)?,
    })
}

/// The transport of `--transport iroh`.
#[cfg(feature = "nat")]
pub(crate) fn iroh(relay: Option<&str>, maps_port: bool) -> Result<Arc<dyn Transport>, Failure> {
    let iroh = relay.map_or_else(|| Ok(Iroh::new()), Iroh::with_relay);
    let iroh = iroh.map_err(|error| Failure::Usage(format!("--relay is no URL: {error}")))?;
    Ok(Arc::new(iroh.port_mapping(maps_port)))
}

#[cfg(not(feature = "nat"))]
pub(crate) fn iroh(_: Option<&str>, _: bool) -> Result<Arc<dyn Transport>, Failure> {
    let text = "this needs the transport iroh: build rs2p with `--features nat`";
    Err(Failure::command(crate::session::ErrorKind::Unsupported, Some(text)))
}

/// The transport of `--transport ws` and of `--websocket`.
pub(crate) fn websocket(options: &MeshOptions) -> WebSocket {
    WebSocket::new(Tcp).allow_origins(options.allow_origin.iter().cloned())
}

/// What another node needs to use the same transport.
pub(crate) fn transport_options(options: &MeshOptions) -> String {
    #[cfg(feature = "nat")]
    if options.transport == TransportName::Iroh {
        let relay = options.relay.as_ref().map(|url| format!(" --relay {}", words::quote(url)));
        return format!(" --transport iroh{}", relay.unwrap_or_default());
    }
    match options.transport {
        TransportName::Tls => " --transport tls".to_owned(),
        TransportName::Ws => " --transport ws".to_owned(),
        _ => String::new(),
    }
}

/// How links are protected: the label of everything that is about them.
pub(crate) fn encryption(options: &MeshOptions) -> &'static str {
    match (&options.key, options.transport) {
        (Some(_), _) => "noise",
        (None, TransportName::Tls) => "tls",
        #[cfg(feature = "nat")]
        (None, TransportName::Iroh) => "iroh",
        (None, _) => "plaintext",
    }
}

/// Without a key, a node accepts other machines only if its user insists.
pub(crate) async fn check_listening(
    options: &MeshOptions,
    listen: &Endpoint,
) -> Result<(), Failure> {
    if options.key.is_some() || options.insecure {
        return Ok(());
    }
    #[cfg(feature = "nat")]
    if options.transport == TransportName::Iroh {
        return Err(exposed("its address"));
    }
    for endpoint in [Some(listen), options.websocket.as_ref()].into_iter().flatten() {
        // Whoever listens there reports what is wrong with the name.
        let addresses = resolve(endpoint).await.unwrap_or_default();
        if addresses.iter().any(|address| !address.ip().to_canonical().is_loopback()) {
            return Err(exposed(&endpoint.to_string()));
        }
    }
    Ok(())
}

fn exposed(address: &str) -> Failure {
    Failure::Usage(format!(
        "without a network key, everyone who reaches {address} could read and change the data of the \
         network. Create a key with `rs2p network new FILE` and start all nodes with --key FILE, or accept \
         the risk with --insecure"
    ))
}
