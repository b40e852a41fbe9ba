//! A running node of any kind, and what its commands do.
//!
//! Every command ends in [`host::Host::execute`]. [`sync`], [`chord`], [`kad`] and [`mesh`] implement
//! [`layer::Layer`] on their libraries, and the first two also [`dictionary::Dictionary`].

use std::collections::BTreeMap;
use std::sync::LazyLock;

use crate::model::names::BACKUP_STREAM;
use crate::model::spec::{CommandSpec, Page, Right};
use crate::model::stream;

pub(crate) mod calls;
pub(crate) mod chord;
pub(crate) mod dictionary;
pub(crate) mod entries;
pub(crate) mod execute;
pub(crate) mod files;
pub(crate) mod help;
pub(crate) mod host;
pub(crate) mod kad;
pub(crate) mod keep;
pub(crate) mod layer;
pub(crate) mod limits;
mod listen;
pub(crate) mod locks;
pub(crate) mod mesh;
pub(crate) mod monitor;
pub(crate) mod monitoring;
pub(crate) mod sync;
pub(crate) mod transfer;
pub(crate) mod watch;

/// The names of the layers. A seed is a `chord` node.
pub(crate) const LAYERS: [&str; 4] = ["sync", "chord", "kad", "mesh"];

/// The commands of a running node, by the name of its layer.
pub(crate) fn commands_of(layer: &str) -> Vec<&'static CommandSpec> {
    match layer {
        "sync" => sync::commands(),
        "chord" => chord::commands(),
        "kad" => kad::commands(),
        _ => mesh::commands(),
    }
}

/// The meanings of a command, each with the layers that have it.
pub(crate) fn forms_of(name: &str) -> Vec<(&'static CommandSpec, Vec<&'static str>)> {
    let mut forms: Vec<(&CommandSpec, Vec<_>)> = Vec::new();
    for layer in LAYERS {
        for spec in commands_of(layer).into_iter().filter(|spec| spec.name == name) {
            match forms.iter_mut().find(|(known, _)| known.parameters == spec.parameters) {
                Some((_, layers)) => layers.push(layer),
                None => forms.push((spec, vec![layer])),
            }
        }
    }
    forms
}

/// The help of the subcommand of this name, if one of its rows has it.
pub(crate) fn page_of(name: &str) -> Option<Page> {
    LAYERS.into_iter().flat_map(commands_of).filter(|spec| spec.name == name).find_map(|it| it.page)
}

/// The command of this name, if it works by URL.
pub(crate) fn by_url(name: &str) -> Option<&'static CommandSpec> {
    const BACKUP: &CommandSpec = &CommandSpec {
        right: Some(Right::Backup),
        ..CommandSpec::plain(BACKUP_STREAM, "send a copy of the store")
    };
    static ALL: LazyLock<BTreeMap<&str, &CommandSpec>> = LazyLock::new(|| {
        let unlisted = help::BUILT_IN.iter().chain(stream::COMMANDS).chain([BACKUP]);
        let all = LAYERS.into_iter().flat_map(commands_of).chain(unlisted);
        all.filter(|spec| spec.right.is_some()).map(|spec| (spec.name, spec)).collect()
    });
    ALL.get(name).copied()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::names::{CANCEL, WAIT};

    #[test]
    fn every_row_reads_its_arguments_unless_a_session_runs_it() {
        for spec in LAYERS.into_iter().flat_map(commands_of) {
            assert_eq!(spec.parser.is_none(), [WAIT, CANCEL].contains(&spec.name), "{}", spec.name);
        }
    }
}
