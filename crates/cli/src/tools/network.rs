//! `rs2p network`: creates and changes the key of a network.

mod files;
mod key_paths;
mod known;
mod revoke;
mod ring;
mod rotate;

use std::path::{Path, PathBuf};
use std::{fs, io};

use clap::Subcommand;
use rs2p_base::{Identity, NetworkKey};
use rs2p_control::error::Error;
use rs2p_control::words;
use rs2p_host::config::key_file::{admin_path, create};
use rs2p_host::config::secret::{admin_text, key_text};

#[derive(Debug, Subcommand)]
pub(crate) enum NetworkCommand {
    /// Create a network key in a new file that only this user can read.
    ///
    /// The command also writes a second file, with `.admin` at the end of its name. You need that
    /// one to exclude nodes and to replace the key. Keep it on your own machine.
    #[command(after_help = "\
Example:
  rs2p network new friends.key    # then copy friends.key to each machine
  rs2p sync --key friends.key     # and start each node with it")]
    New {
        /// Where to write the key.
        file: PathBuf,
        /// Nodes sign their writes, so that none can write in the name of another.
        ///
        /// This takes more processor time. Without it, all nodes that have the key trust each
        /// other.
        #[arg(long)]
        signed: bool,
    },
    /// Write the files that install a ring as a systemd service on several machines.
    ///
    /// FOLDER gets a network key, a certificate for HTTPS, access tokens for applications, and the
    /// service's settings. The command contacts no machine, but prints the steps that install these
    /// files. Members use the TCP ports 4446 and 4480. Run it again on the same folder to renew the
    /// certificate or to change the machines: the key, the tokens and your own settings stay.
    #[command(after_help = "\
Example:
  rs2p network ring my-ring 10.0.0.11 10.0.0.12 10.0.0.13")]
    Ring(ring::RingArgs),
    /// Replace the secret in the network key of a running network, in three steps.
    ///
    /// With `add`, nodes also accept a new secret. With `switch`, they use it, and with `drop`,
    /// they refuse the old one. Run the steps on the machine that has FILE and FILE.admin from
    /// `rs2p network new`. After each, copy FILE to all machines and restart all nodes, one after
    /// the other.
    #[command(after_help = "\
Example:
  rs2p network rotate friends.key add       # then copy and restart
  rs2p network rotate friends.key switch    # then copy and restart
  rs2p network rotate friends.key drop      # then copy and restart")]
    Rotate(rotate::RotateArgs),
    /// Exclude nodes, such as those on a lost machine.
    ///
    /// Run it on the machine that has FILE and FILE.admin from `rs2p network new`. It adds the ids
    /// to a list of excluded nodes in FILE. Copy FILE over the key file of one running node, which
    /// sends the list to all others. Then replace the key with `rs2p network rotate`, because the
    /// lost machine has it.
    #[command(after_help = "\
Example:
  rs2p members --json                   # shows the id of each node
  rs2p network revoke friends.key ID")]
    Revoke(revoke::RevokeArgs),
}

pub(crate) fn run(command: &NetworkCommand) -> Result<(), Error> {
    let text = match command {
        NetworkCommand::New { file, signed } => new_network(file, *signed)?,
        NetworkCommand::Revoke(args) => revoke::run(args)?,
        NetworkCommand::Ring(args) => ring::run(args)?,
        NetworkCommand::Rotate(args) => rotate::run(args)?,
    };
    crate::term::stdout::write(text)
}

fn new_network(file: &Path, signs: bool) -> Result<String, Error> {
    let (key, admin) = (NetworkKey::generate(), Identity::generate());
    let (key, admin) = (key.map_err(Error::failed)?, admin.map_err(Error::failed)?);
    let admin_file = admin_path(file);
    let key = key.with_signatures(signs).with_admin(admin.id());
    let created = create(file, &key_text(&key)).map_err(|error| (file, error));
    let created = created.and_then(|_| {
        create(&admin_file, &admin_text(&admin)).map_err(|error| {
            // Nobody could exclude nodes from a network with this key.
            let _ = fs::remove_file(file);
            (&*admin_file, error)
        })
    });
    created.map_err(|(path, error)| {
        let path = path.display();
        Error::failed(match error.kind() {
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
