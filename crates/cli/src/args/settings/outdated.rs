//! Options of earlier releases that no longer mean what they did. A node starts with them, and warns.

use clap::ArgMatches;
use rs2p_control::values::Lease;

/// Options that exclude each other as flags, but not in one file or in the environment. The first one
/// has no effect beside the second.
const OVERRIDDEN: [(&str, &str); 2] = [("lease", "no_leasing"), ("verbose", "quiet")];

/// The option beside which this one has no effect.
pub(super) fn overridden_by(id: &str) -> Option<&'static str> {
    OVERRIDDEN.iter().find(|(weaker, _)| *weaker == id).map(|(_, stronger)| *stronger)
}

/// Warns that an option is ignored beside another one.
pub(super) fn warn_overridden(id: &str, by: &str) {
    warn(&format!("--{id} has no effect beside --{}: remove one of them", by.replace('_', "-")));
}

/// Warns of each outdated option of a command, wherever it was set.
pub(super) fn warn_of(options: &ArgMatches) {
    if matches!(options.try_get_one("no_announce"), Ok(Some(true))) {
        warn("--no-announce has no effect: keys are only announced while legacy peers are present");
    }
    let lease = options.try_get_raw("lease").ok().flatten().and_then(|mut it| it.next()?.to_str());
    if let Some(warning) = lease.and_then(Lease::warning) {
        warn(&format!("--lease {warning}"));
    }
}

/// The log begins later, since it depends on the options.
pub(super) fn warn(text: &str) {
    eprintln!("warning: {text}");
}
