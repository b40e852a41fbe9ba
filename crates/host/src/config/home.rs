//! Where a node keeps its identity and data, and the name by which it is found on this machine.
//!
//! A node has a name: that of its network unless `--name` says otherwise. Below the platform's data
//! directory a folder of that name holds its store, and in the runtime directory a socket of that
//! name takes commands. `folders` chooses the name of a node that has none. No folder is ever deleted.

mod folders;

#[cfg(test)]
mod tests;

use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};

use rs2p_control::error::Error;
use rs2p_control::places::Places;
use rs2p_control::presence::{Presence, lock, make_private};

use folders::{file_name, is_unused, names};

pub use folders::{Start, update};

/// What a node asks for when it looks for its place.
#[derive(Clone, Debug)]
pub struct Request<'a> {
    /// `--name`.
    pub name: Option<&'a str>,
    pub start: Start<'a>,
    pub keep: Keep,
}

/// What is kept on disk.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Keep {
    /// Identity and data, in the node's own folder.
    Folder,
    /// Nothing.
    Nothing,
    /// Identity and data, in this file.
    File(PathBuf),
}

/// The place of a running node. Its name is free again when this is dropped.
#[derive(Debug)]
pub struct Home {
    pub name: String,
    /// The file that keeps identity and data.
    pub store: Option<PathBuf>,
    /// The folder that records how the node was started.
    folder: Option<PathBuf>,
    /// Its name among the running nodes; nothing where there is no place for a socket.
    pub presence: Option<Presence>,
    /// Whether the node has run without a network key until this start.
    gets_key: bool,
    _folder_lock: Option<File>,
}

impl Home {
    /// Finds the place of a node, and holds it.
    pub fn open(request: &Request<'_>) -> Result<Self, Error> {
        let mut places = Places::of_this_machine();
        if request.keep == Keep::Folder {
            let made = match &places.data {
                Some(directory) => make_private(directory).map_err(|error| error.to_string()),
                None => Err("HOME is not set".to_owned()),
            };
            if let Err(reason) = made {
                tracing::warn!(
                    "this node keeps its identity and data in memory, since there is no directory for \
                     them ({reason}): set XDG_DATA_HOME, or give --store FILE or --memory"
                );
                places.data = None;
            }
        }
        let usable = places.socket_directories().into_iter().find(|it| make_private(it).is_ok());
        places.runtime = usable.unwrap_or(places.runtime);
        if let Err(error) = make_private(&places.runtime) {
            // Services often have no such directory, and work without.
            tracing::warn!(
                "other processes cannot command this node ({error}): set XDG_RUNTIME_DIR"
            );
            let name = request.name.unwrap_or(request.start.network).to_owned();
            return without_socket(&places, request, name);
        }
        let home = claim(&places, request).map_err(|error| {
            Error::failed(format!(
                "cannot prepare the node's folder: {error}. Check the owner and the permissions of \
                 that path. Only a node that needs no store can use --memory instead"
            ))
        })?;
        let home = home.map(|home| Self {
            gets_key: home.folder().is_some_and(|folder| request.start.adds_key_in(folder)),
            ..home
        });
        home.ok_or_else(|| {
            let name = request.name.unwrap_or(request.start.network);
            Error::failed(format!(
                "a node named `{name}` is running already: `rs2p -n {name} status` shows it; choose \
                 another --name for this one"
            ))
        })
    }

    /// The place of a node that has no files, and that no other process can find.
    pub fn nowhere(name: String) -> Self {
        Self {
            name,
            store: None,
            folder: None,
            presence: None,
            gets_key: false,
            _folder_lock: None,
        }
    }

    /// The node's own folder, if it keeps its data in one.
    pub fn folder(&self) -> Option<&Path> {
        self.folder.as_deref()
    }

    /// Records that the node has started, so that it gets this folder again.
    pub fn record(&self, start: &Start<'_>) {
        if self.gets_key {
            tracing::warn!(
                "this node takes over the store of `{}`, which has run without a key: its data now \
                 belongs to the network of this key, and needs --key. For a separate, empty node, \
                 add --name NAME",
                self.name
            );
        }
        if let Some(Err(error)) = self.folder.as_deref().map(|folder| start.record(folder)) {
            tracing::warn!(
                "cannot record the options of the node `{}` in its folder: {error}",
                self.name
            );
        }
    }
}

/// A place for a node that no other process can command.
fn without_socket(places: &Places, request: &Request<'_>, name: String) -> Result<Home, Error> {
    let (mut store, mut held) = (None, None);
    match (&request.keep, &places.data) {
        (Keep::File(path), _) => store = Some(path.clone()),
        (Keep::Folder, Some(data)) => {
            let folder = data.join(file_name(&name));
            let locked = make_private(&folder).and_then(|()| lock(&folder.join("lock")));
            let locked = locked.map_err(Error::failed)?.ok_or_else(|| {
                let text =
                    format!("a node named `{name}` is running already: choose another --name");
                Error::failed(text)
            })?;
            held = Some(locked);
            store = Some(folder.join(request.start.kind));
        }
        _ => {}
    }
    Ok(Home { store, _folder_lock: held, ..Home::nowhere(name) })
}

/// A free place; nothing if the name asked for is taken.
fn claim(places: &Places, request: &Request<'_>) -> io::Result<Option<Home>> {
    let data = places.data.as_deref().filter(|_| request.keep == Keep::Folder);
    let Some(data) = data else {
        let store = match &request.keep {
            Keep::File(path) => Some(path.clone()),
            _ => None,
        };
        if let Some(name) = request.name {
            return hold(places, name, store, None);
        }
        let is_free =
            |name: &String| !places.data.as_ref().is_some_and(|it| it.join(name).exists());
        for name in names(request.start.network).filter(is_free) {
            if let Some(home) = hold(places, &name, store.clone(), None)? {
                return Ok(Some(home));
            }
        }
        return Ok(None);
    };
    if let Some(name) = request.name {
        let home = settle(places, data, name, request)?;
        if let (Some(_), Some(kind)) = (&home, request.start.other_kind_in(&data.join(name))) {
            tracing::warn!(
                "`{name}` was a node of the kind `{kind}`, and now begins without data: its store stays in \
                 the folder, and opens again with the earlier command and options"
            );
        }
        return Ok(home);
    }
    let choice = request.start.choose(data);
    for name in &choice.own {
        if let Some(home) = settle(places, data, name, request)? {
            if let Some(other) = choice.of_other_key.first()
                && request.start.adopts
                && !choice.of_other_key.contains(name)
            {
                tracing::warn!(
                    "this node is `{name}`, so --adopt-store does not move the data of `{other}`, which has \
                     another key: add --name {other} for that"
                );
            }
            return Ok(Some(home));
        }
    }
    for name in names(request.start.network).filter(|name| is_unused(&data.join(name))) {
        if let Some(home) = settle(places, data, &name, request)? {
            if let Some(other) = choice.of_other_key.first() {
                tracing::warn!(
                    "the data of the node `{other}` belongs to a network with another key, and stays in its \
                     folder: this node is `{name}`, and begins without data"
                );
            } else if let Some(other) = choice.of_network.iter().find(|it| !places.is_running(it)) {
                tracing::warn!(
                    "this node is `{name}`, and begins without data, because its addresses differ from \
                     those of the stopped node `{other}`, if only in order or spelling. To start that \
                     one, add --name {other}"
                );
            }
            return Ok(Some(home));
        }
    }
    Ok(None)
}

/// The folder of this name, unless a node is running there.
fn settle(
    places: &Places,
    data: &Path,
    name: &str,
    request: &Request<'_>,
) -> io::Result<Option<Home>> {
    let folder = data.join(name);
    make_private(&folder)?;
    let Some(held) = lock(&folder.join("lock"))? else { return Ok(None) };
    let home = hold(places, name, Some(folder.join(request.start.kind)), Some(held))?;
    Ok(home.map(|home| Home { folder: Some(folder), ..home }))
}

/// This name, unless a running node has it.
fn hold(
    places: &Places,
    name: &str,
    store: Option<PathBuf>,
    folder: Option<File>,
) -> io::Result<Option<Home>> {
    Ok(Presence::claim(name, places.socket_directories())?.map(|presence| Home {
        name: name.to_owned(),
        store,
        folder: None,
        presence: Some(presence),
        gets_key: false,
        _folder_lock: folder,
    }))
}
