//! Options that protect data. A node that would ignore one does not start, wherever it is set.

use clap::parser::ValueSource;
use clap::{ArgMatches, Error, Id};
use rs2p_host::config::options::REFUSED_BY_KAD;

use super::{Setting, Source, wrong};

/// Refuses a Kademlia node that is configured for a private network. `settings` are in the order of
/// their precedence.
pub(super) fn check_kad<'a>(
    flags: &ArgMatches,
    settings: &(impl Iterator<Item = &'a Setting> + Clone),
) -> Result<(), Error> {
    let is_flag = |id| flags.value_source(id) == Some(ValueSource::CommandLine);
    let setting = |id| settings.clone().find(|it| it.id == id);
    let is_public = match is_flag(PUBLIC) {
        true => flags.get_flag(PUBLIC),
        false => setting(PUBLIC).is_some_and(|it| !it.is_off),
    };
    for (id, _, lack) in REFUSED_BY_KAD {
        let refuse = |origin: &str, remedy: &str| {
            Err(wrong(format!(
                "{origin}: `rs2p kad` cannot honour `{id}`: it {lack}, and everything that it shares \
                 is public. {remedy}"
            )))
        };
        if is_flag(id) {
            return refuse(&format!("--{id}"), REMOVE);
        }
        let Some(setting) = setting(id).filter(|it| !it.values.is_empty()) else { continue };
        let is_unencrypted = id == "transport"
            && setting
                .values
                .iter()
                .all(|it| it.eq_ignore_ascii_case("tcp") || it.eq_ignore_ascii_case("ws"));
        match setting.source {
            Source::Table => return refuse(&setting.origin, REMOVE),
            // The name of a network is no password, and files that several nodes share have one.
            _ if is_public || is_unencrypted || id == "subnet" => {}
            Source::Variable => {
                return refuse(
                    &setting.origin,
                    "To accept that, unset the variable or add --public",
                );
            }
            Source::Top => {
                let remedy = "To accept that and keep one file for all nodes, add `public = true` to \
                              the table [kad], or add --public";
                return refuse(&setting.origin, remedy);
            }
        }
    }
    Ok(())
}

/// Refuses to drop `setting` for the option `other` that excludes it, if that removes a protection.
/// `cause` is where `other` is set; `None` for a flag.
pub(super) fn check_displaced(
    setting: &Setting,
    other: &Id,
    cause: Option<&Setting>,
) -> Result<(), Error> {
    let remedy = match setting.id.as_str() {
        _ if setting.is_off || setting.values.is_empty() => return Ok(()),
        "key" => {
            "the connections would not be encrypted. Remove one of the two. If only some nodes of a shared \
             file have a key, set it in their tables, such as [sync]"
        }
        // A flag or a table names the store of this node, but a variable can be inherited.
        "memory" if cause.is_some_and(|it| it.source == Source::Variable) => {
            "the data would be written to disk. Unset the variable, or add --memory=false"
        }
        _ => return Ok(()),
    };
    let cause =
        cause.map_or_else(|| format!("--{other}"), |it| format!("`{other}` ({})", it.origin));
    Err(wrong(format!(
        "{}: `{}` cannot be used with {cause}: {remedy}",
        setting.origin, setting.id
    )))
}

/// The option by which a user accepts that these apply to other nodes only.
const PUBLIC: &str = "public";

const REMOVE: &str = "Remove the option, or use `rs2p sync` or `rs2p chord` for private data";
