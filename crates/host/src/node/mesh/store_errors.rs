//! Why a node cannot use a store, in terms of the program's options.

use rs2p_control::error::Error;
use rs2p_store::StoreError;

/// Names the cause and a remedy.
pub(super) fn store_failure(error: &StoreError) -> Error {
    Error::failed(match error {
        StoreError::OtherKey { path, has_key: true } => format!(
            "{} belongs to a network with another key, and its data must not reach this one. Start the node \
             with the --key of that network, or choose {ANOTHER}. To move the data to this network, add \
             --adopt-store",
            path.display()
        ),
        StoreError::OtherKey { path, has_key: false } => format!("{} {NEEDS_KEY}", path.display()),
        StoreError::FirstKey { path } => format!(
            "{} has data from a run without --key, which would reach the network of this key, and could \
             replace its values. To move the data there, add --adopt-store. To begin without it, choose \
             {ANOTHER}",
            path.display()
        ),
        StoreError::OtherKind { path, found, expected } => match difference(found, expected) {
            Some(difference) => format!("{} {difference}", path.display()),
            None => error.to_string(),
        },
        StoreError::Damaged { set_aside: path, .. } | StoreError::DamagedInPlace { path, .. } => {
            format!(
                "{error}. If it held a dictionary or a ring, `rs2p salvage {}` exports the records \
                 that are still whole",
                path.display()
            )
        }
        error => error.to_string(),
    })
}

/// How two labels of the form `rs2p-LAYER FORMAT[ signed]: NETWORK` differ.
fn difference(found: &str, expected: &str) -> Option<String> {
    let [found, expected] = [found, expected].map(Label::parse);
    let (found, expected) = (found?, expected?);
    // Any node opens a shared file of its subnet.
    Some(if found.layer != expected.layer && found.layer != "node" {
        format!("is the store of an `rs2p {}` node: choose {ANOTHER}", found.layer.escape_debug())
    } else if found.subnet != expected.subnet {
        let subnet = found.subnet.escape_debug();
        format!(
            "belongs to the network `{subnet}`: start the node with that --subnet, or choose {ANOTHER}"
        )
    } else if found.has_leases != expected.has_leases {
        let (with, does) = if found.has_leases { ("with", "without") } else { ("without", "with") };
        format!(
            "belongs to a dictionary {with} leases: start the node {does} --no-leasing, or choose {ANOTHER}"
        )
    } else {
        found.is_signed.then(|| NEEDS_KEY.to_owned())?
    })
}

struct Label<'a> {
    layer: &'a str,
    is_signed: bool,
    subnet: &'a str,
    has_leases: bool,
}

impl<'a> Label<'a> {
    fn parse(label: &'a str) -> Option<Self> {
        let (head, network) = label.strip_prefix("rs2p-")?.split_once(": ")?;
        let layer = head.split(' ').next()?;
        // A dictionary appends a digit to its subnet.
        let without_digit = network.strip_suffix(['0', '1']).filter(|_| layer == "sync");
        Some(Self {
            layer,
            is_signed: head.ends_with(" signed"),
            subnet: without_digit.unwrap_or(network),
            has_leases: without_digit.is_some() && network.ends_with('1'),
        })
    }
}

const ANOTHER: &str = "another file with --name or --store";

const NEEDS_KEY: &str = "belongs to a network with a key, and its data must not reach one without. Start the node \
                         with the --key of that network, or choose another file with --name or --store. \
                         To remove the protection, add --adopt-store";
