//! The directories in which the nodes of this machine have their data and their sockets.

use std::fs;
use std::path::{Path, PathBuf};

use etcetera::base_strategy::{BaseStrategy as _, choose_native_strategy};

use crate::presence::{PROGRAM, RUN, names_in, runs_in};

/// The directories of this program.
#[derive(Clone, Debug)]
pub struct Places {
    /// Holds a folder for each node.
    pub data: Option<PathBuf>,
    /// Holds a socket for each running node.
    pub runtime: PathBuf,
}

impl Places {
    pub fn of_this_machine() -> Self {
        let declared = std::env::var_os("XDG_DATA_HOME").map(PathBuf::from);
        let native = choose_native_strategy().ok().map(|strategy| strategy.data_dir());
        let data = data_directory(declared, native);
        // Services and scheduled jobs may lack the variable that sessions of the same user have.
        let session = || {
            #[cfg(unix)]
            let directory = PathBuf::from(format!("/run/user/{}", nix::unistd::getuid()));
            #[cfg(not(unix))]
            let directory = PathBuf::new();
            directory.is_dir().then_some(directory)
        };
        let runtime = std::env::var_os("XDG_RUNTIME_DIR").filter(|it| !it.is_empty());
        let runtime = runtime.map(PathBuf::from).or_else(session);
        let runtime = runtime.map(|directory| directory.join(PROGRAM));
        let runtime = runtime.or_else(|| data.as_ref().map(|data| data.join(RUN)));
        let runtime = runtime.unwrap_or_else(|| std::env::temp_dir().join(PROGRAM));
        Self { data, runtime }
    }

    /// Where a command finds this node, or any: with the user's own nodes, or else with the systemd unit.
    pub fn of_node(name: Option<&str>) -> Self {
        let runs = |places: &Self| {
            name.map_or_else(|| !places.running().is_empty(), |name| places.is_running(name))
        };
        let own = Self::of_this_machine();
        Self::of_service().filter(|service| runs(service) && !runs(&own)).unwrap_or(own)
    }

    /// The directories of the systemd unit. `None` if the user has chosen others, to keep nodes apart.
    pub(crate) fn of_service() -> Option<Self> {
        let chosen = |name| std::env::var_os(name).filter(|it| !it.is_empty()).map(PathBuf::from);
        let is_usual = chosen("XDG_RUNTIME_DIR").is_none_or(|it| it.starts_with("/run/user"))
            && chosen("XDG_DATA_HOME").is_none();
        (cfg!(target_os = "linux") && is_usual)
            .then(|| Self { data: None, runtime: Path::new("/run").join(PROGRAM) })
    }

    /// Where nodes are found: the runtime directory, and one that all logins of the user share.
    /// On Unix, the latter is `run` beside the data folders, with a symbolic link to each socket.
    pub fn socket_directories(&self) -> Vec<PathBuf> {
        // No link can lead to a named pipe.
        if cfg!(windows) {
            return vec![self.runtime.clone()];
        }
        let shared = self.data.as_ref().map(|data| data.join(RUN));
        let resolved = |path: &Path| fs::canonicalize(path).unwrap_or_else(|_| path.to_owned());
        let shared = shared.filter(|shared| resolved(shared) != resolved(&self.runtime));
        std::iter::once(self.runtime.clone()).chain(shared).collect()
    }

    /// The names of the running nodes, in order.
    pub fn running(&self) -> Vec<String> {
        let directories = self.socket_directories();
        let mut names: Vec<_> = directories.iter().flat_map(|it| names_in(it)).flatten().collect();
        names.sort_by_key(|name| (name.len(), name.clone()));
        names.dedup();
        names
    }

    /// Whether a node of this name runs.
    pub fn is_running(&self, name: &str) -> bool {
        self.socket_directories().iter().any(|directory| runs_in(directory, name))
    }
}

/// The program's folder in `XDG_DATA_HOME`, or else in the directory of the platform.
///
/// On macOS and Windows, the two differ. If only the latter has nodes, it stays in use.
fn data_directory(declared: Option<PathBuf>, native: Option<PathBuf>) -> Option<PathBuf> {
    let declared = declared.filter(|it| it.is_absolute()).map(|it| it.join(PROGRAM));
    match (declared, native.map(|it| it.join(PROGRAM))) {
        (Some(declared), Some(native)) if native.exists() && !declared.exists() => Some(native),
        (declared, native) => declared.or(native),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_declared_data_directory_wins_unless_only_the_native_one_has_nodes() {
        let home = tempfile::tempdir().unwrap();
        let [declared, native] = ["declared", "native"].map(|name| home.path().join(name));
        let chosen = || data_directory(Some(declared.clone()), Some(native.clone())).unwrap();
        assert_eq!(chosen(), declared.join("rs2p"));
        fs::create_dir_all(native.join("rs2p")).unwrap();
        assert_eq!(chosen(), native.join("rs2p"));
        fs::create_dir_all(declared.join("rs2p")).unwrap();
        assert_eq!(chosen(), declared.join("rs2p"));
        assert_eq!(data_directory(Some("relative".into()), None), None);
    }
}
