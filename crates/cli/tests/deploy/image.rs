//! What the last stage of the Dockerfile declares.

use std::collections::BTreeMap;

use crate::machine::{Mount, Setup, User};
use crate::sandbox::{read, words};

pub(crate) struct Image {
    pub(crate) user: User,
    pub(crate) entrypoint: Vec<String>,
    pub(crate) health_check: Vec<String>,
    pub(crate) volume: String,
    /// The owner and the mode of that directory, which Docker gives to a new volume.
    pub(crate) volume_access: (User, u32),
    program: String,
    variables: BTreeMap<String, String>,
}

impl Image {
    pub(crate) fn read() -> Self {
        let file = read("deploy/docker/Dockerfile");
        let stage = file.rsplit("\nFROM ").next().unwrap();
        let after = |start: &str| stage.lines().find_map(|it| it.strip_prefix(start)).unwrap();
        let list = |line: &str| serde_json::from_str(&line[line.find('[').unwrap()..]).unwrap();
        let user =
            |uid: &str, gid: &str| User { uid: uid.parse().unwrap(), gid: gid.parse().unwrap() };
        let (uid, gid) = after("USER ").split_once(':').unwrap();
        let volume = after("VOLUME ").to_owned();
        let install = words(after("RUN install -d "));
        assert!(install.contains(&volume));
        let option = |name| &install[install.iter().position(|it| it == name).unwrap() + 1];
        let mode = u32::from_str_radix(option("-m"), 8).unwrap();
        let variables = after("ENV ").split(' ').map(|pair| pair.split_once('=').unwrap());
        Self {
            user: user(uid, gid),
            entrypoint: list(after("ENTRYPOINT ")),
            health_check: list(after("HEALTHCHECK ")),
            volume,
            volume_access: (user(option("-o"), option("-g")), mode),
            program: format!("{}rs2p", after("COPY --from=build /out/bin/rs2p ")),
            variables: variables.map(|(name, value)| (name.into(), value.into())).collect(),
        }
    }

    pub(crate) fn setup(&self, mounts: Vec<Mount>) -> Setup {
        let (program, variables) = (self.program.clone(), self.variables.clone());
        Setup { program, user: self.user, variables, mounts }
    }
}

#[test]
fn the_image_is_built_with_the_compiler_and_tagged_with_the_version_of_the_workspace() {
    let dockerfile = read("deploy/docker/Dockerfile");
    assert!(dockerfile.contains(concat!("FROM rust:", env!("CARGO_PKG_RUST_VERSION"), "-")));
    for file in
        [dockerfile, read("deploy/kubernetes/rs2p.yaml"), read("docs/operations/service.md")]
    {
        assert!(file.contains(concat!("rs2p:", env!("CARGO_PKG_VERSION"))));
    }
}
