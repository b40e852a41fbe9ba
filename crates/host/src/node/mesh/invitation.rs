//! The command line with which another node joins this one's network.

use rs2p_chord::Bootstrap;
use rs2p_control::words::quote;
use rs2p_mesh::MeshSocket;

use crate::config::network;
use crate::config::options::MeshOptions;
use crate::node::listen::{dialable, is_unspecified};

/// `command` runs such a node.
pub(super) fn line(command: &str, options: &MeshOptions, socket: &MeshSocket) -> String {
    let advertised = socket.advertised().ok().flatten().filter(|it| !is_unspecified(it));
    let Some(address) = advertised.or_else(|| Some(dialable(socket.address()?).into())) else {
        return String::new();
    };
    let mut words = vec![format!("rs2p {command} --connect {address}")];
    let default = if command == "seed" { Bootstrap::SUBNET } else { command };
    if options.subnet != default {
        words.push(format!("--subnet {}", quote(&options.subnet)));
    }
    if let Some(path) = &options.key {
        words.push(format!("--key {}", quote(&path.display().to_string())));
    } else if options.insecure && !address.is_loopback() {
        words.push("--insecure".to_owned());
        // Without a key, no node opens itself to other machines by default.
        if address.key().is_none() {
            let any = if address.host().contains(':') { "'[::]:0'" } else { "0.0.0.0:0" };
            words.push(format!("--listen {any}"));
        }
    }
    words.join(" ") + &network::transport_options(options)
}
