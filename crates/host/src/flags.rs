//! Words the advice of the libraries for users of the program.
//!
//! A library names the option of its builder, and knows no flag. Its texts also reach the log, which
//! has no types, so the program translates text. `cargo xtask tidy` checks that no library names a
//! flag, and that a library has each phrase of this table.

/// Replaces each option of a library by the flag or the command that sets it.
pub fn translate(text: impl ToString) -> String {
    let mut text = text.to_string();
    for (phrase, replacement) in PHRASES {
        if text.contains(phrase) {
            text = text.replace(phrase, replacement);
        }
    }
    text
}

/// In the order in which they apply. No replacement contains a phrase, so a text can pass twice.
const PHRASES: &[(&str, &str)] = &[
    ("`NetConfig::max_links`", "--max-peers"),
    ("`NetConfig::max_links_per_address`", "--max-links-per-address"),
    ("raise `MeshConfig::max_peers`", "raise --max-peers (in Rust: `MeshConfig::max_peers`)"),
    ("`MeshBuilder::insecure`", "--insecure"),
    ("`WebSocket::allow_origins`", "--allow-origin"),
    ("node, check the connection to it", "node, check it with `rs2p doctor ADDRESS`"),
    ("`DhtNodeBuilder::capacity`", "--capacity"),
    ("`SyncConfig::max_value`", "--max-value"),
    ("`SyncBuilder::max_keys`", "--max-keys"),
    ("`SyncBuilder::max_bytes`", "--max-bytes"),
    ("`SyncSocket::withheld`", "`rs2p withheld`"),
    ("`SyncSocket::drop_withheld`", "`rs2p withheld drop`"),
    ("`SyncSocket::offer_withheld`", "`rs2p withheld offer`"),
    ("`ChordBuilder::max_bytes`", "--max-bytes"),
    ("`ChordBuilder::max_records`", "--max-records"),
    ("`ChordBuilder::creates`", "--create"),
    ("`ChordBuilder::partition`", "--partition"),
    (", `ChordConfig::replicas`", " --replicas"),
    ("`ChordConfig::replicas`", "--replicas"),
    ("call `ChordSocket::init`", "run `rs2p init`"),
    ("`ChordSocket::set_replicas`", "`rs2p replicas`"),
    ("drop the streams of events", "use --no-events"),
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_second_translation_changes_nothing() {
        for (phrase, replacement) in PHRASES {
            assert_eq!(translate(translate(phrase)), *replacement);
        }
    }
}
