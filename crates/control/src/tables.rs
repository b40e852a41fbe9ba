//! The commands of each kind of node.

mod chord;
mod dictionary;
mod files;
pub mod holding;
mod kad;
mod mesh;
mod sync;

use std::collections::BTreeMap;
use std::sync::LazyLock;

use crate::names::BACKUP_STREAM;
use crate::parameter::word;
use crate::spec::{CommandSpec, Page, Right};
use crate::stream;

/// The names of the layers. A seed is a `chord` node.
pub const LAYERS: [&str; 4] = ["sync", "chord", "kad", "mesh"];

/// Commands that are not the layer's.
pub const BUILT_IN: &[CommandSpec] = &[
    CommandSpec::new("help", &[word("COMMAND").optional()], "list the commands").reads(),
    CommandSpec::plain("quit", "end the node (also: exit, Ctrl-D)"),
];

/// The commands of a running node, by the name of its layer.
pub fn commands_of(layer: &str) -> Vec<&'static CommandSpec> {
    let of_mesh = mesh::COMMANDS.iter().chain(files::COMMANDS);
    match layer {
        "sync" => {
            let shared = dictionary::COMMANDS
                .iter()
                .map(|spec| if spec.name == sync::DEL.name { &sync::DEL } else { spec });
            let own = [&sync::SET].into_iter().chain(shared).chain(sync::COMMANDS);
            own.chain(dictionary::TRANSFER).chain(of_mesh).collect()
        }
        "chord" => {
            let own = [&chord::SET].into_iter().chain(dictionary::COMMANDS).chain(chord::COMMANDS);
            own.chain(dictionary::TRANSFER).chain(of_mesh).collect()
        }
        "kad" => kad::COMMANDS.iter().collect(),
        _ => of_mesh.collect(),
    }
}

/// The meanings of a command, each with the layers that have it.
pub fn forms_of(name: &str) -> Vec<(&'static CommandSpec, Vec<&'static str>)> {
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
pub fn page_of(name: &str) -> Option<Page> {
    LAYERS.into_iter().flat_map(commands_of).filter(|spec| spec.name == name).find_map(|it| it.page)
}

/// The command of this name, if it works by URL.
pub fn by_url(name: &str) -> Option<&'static CommandSpec> {
    all_by_url().get(name).copied()
}

/// The commands that work by URL, by their names.
pub fn all_by_url() -> &'static BTreeMap<&'static str, &'static CommandSpec> {
    const BACKUP: &CommandSpec = &CommandSpec {
        right: Some(Right::Backup),
        ..CommandSpec::plain(BACKUP_STREAM, "send a copy of the store")
    };
    static ALL: LazyLock<BTreeMap<&str, &CommandSpec>> = LazyLock::new(|| {
        let unlisted =
            BUILT_IN.iter().chain(stream::COMMANDS).chain(holding::COMMANDS).chain([BACKUP]);
        let all = LAYERS.into_iter().flat_map(commands_of).chain(unlisted);
        all.filter(|spec| spec.right.is_some()).map(|spec| (spec.name, spec)).collect()
    });
    &ALL
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::names::{CANCEL, WAIT};

    #[test]
    fn every_row_reads_its_arguments_unless_a_session_runs_it() {
        for spec in LAYERS.into_iter().flat_map(commands_of) {
            assert_eq!(spec.parser.is_none(), [WAIT, CANCEL].contains(&spec.name), "{}", spec.name);
        }
    }
}
