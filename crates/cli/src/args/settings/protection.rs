//! Options that protect data. A node that would ignore one does not start, wherever it is set.
//!
//! | mistake | risk |
//! | --- | --- |
//! | a misspelt variable, such as `RS2P_KEY_FILE` | the node would run without its network key |
//! | both `--key` and `--insecure` | connections would not be encrypted |
//! | `memory` in the configuration file, and `RS2P_STORE` | the data would be written to disk |
//! | a key, a subnet or encryption for `rs2p kad` | the node would look private, but is public |

use std::ffi::{OsStr, OsString};
use std::path::Path;

use clap::parser::ValueSource;
use clap::{ArgMatches, Command, Error, Id};
use rs2p_host::config::options::REFUSED_BY_KAD;

use rs2p_host::config::secret::Secret;

use super::{CONFIG, Setting, Source, wrong};

/// Refuses a variable that holds a secret in place of its path. Any later error would print it.
pub(super) fn check_paths_of_secrets(
    environment: impl Fn(&OsStr) -> Option<OsString>,
) -> Result<(), Error> {
    for name in ["RS2P_KEY", "RS2P_HTTP_KEY", "RS2P_HTTP_TOKEN", "RS2P_TOKEN_FILE"] {
        let Some(value) = environment(name.as_ref()) else { continue };
        if let Some(secret) = Secret::of(Path::new(""), value.as_encoded_bytes())
            && !Path::new(&value).exists()
        {
            return Err(wrong(format!(
                "environment variable {name} contains {}: write that into a file, and set the variable to its path",
                secret.description()
            )));
        }
    }
    Ok(())
}

/// Refuses variables that look like an option of this node, and set none. Others with the prefix
/// pass: Kubernetes sets `RS2P_PORT` and more for a service of that name.
pub(super) fn check_ignored<'a>(
    node: &Command,
    flags: &ArgMatches,
    settings: &(impl Iterator<Item = &'a Setting> + Clone),
    environment: impl Fn(&OsStr) -> Option<OsString>,
) -> Result<(), Error> {
    if !node.get_arguments().any(|arg| arg.get_id() == CONFIG) {
        return Ok(());
    }
    let is_set = |name: &str| environment(name.as_ref()).is_some_and(|value| !value.is_empty());
    let refuse = |name: &str, remedy: &str| {
        Err(wrong(format!("environment variable {name}: there is no such option: {remedy}")))
    };
    for arg in node.get_arguments() {
        let Some(variable) = arg.get_env().map(OsStr::display) else { continue };
        // Clients have RS2P_TOKEN_FILE, and many container images have such twins.
        let (twin, id) = (format!("{variable}_FILE"), arg.get_id());
        let has_value = flags.value_source(id.as_str()) == Some(ValueSource::CommandLine)
            || settings.clone().any(|setting| setting.id == *id);
        let takes_file = arg.get_value_names().is_some_and(|names| names == ["FILE"]);
        if takes_file && !has_value && is_set(&twin) {
            return refuse(&twin, &format!("name the file in {variable}"));
        }
    }
    if is_set("RS2P_NO_ANNOUNCE") { refuse("RS2P_NO_ANNOUNCE", "unset it") } else { Ok(()) }
}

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
