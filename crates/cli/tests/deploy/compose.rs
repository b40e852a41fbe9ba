//! The compose file, with the image of the Dockerfile.

use std::collections::BTreeMap;
use std::path::Path;
use std::process::Command;

use rs2p_testkit::{Http, run};
use serde_json::Value;

use crate::https::Https;
use crate::image::Image;
use crate::machine::{Machine, Mount, Network, User, set_owner};
use crate::sandbox::{
    ROOT, commands_of_manual, create_secrets, is_inside, items, text, texts, until,
};

#[test]
#[ignore = "needs other programs: cargo xtask ci deploy runs it"]
fn the_services_become_healthy_share_their_data_and_keep_it() {
    if !is_inside() {
        return;
    }
    let mut network = Network::new();
    let secrets = network.volume("secrets", User::ROOT, 0o755);
    let token = create_secrets(&secrets);
    // Compose validates the file and resolves it. That needs no engine, and it is given none.
    let mut config = Command::new("docker-compose");
    config.args(["--file", "deploy/docker/compose.yaml", "config", "--format", "json"]);
    config.env("DOCKER_HOST", format!("unix://{}/none", secrets.display())).env("HOME", &secrets);
    let project: Value = serde_json::from_str(&run(config.current_dir(ROOT))).unwrap();

    let containers = up(&mut network, &project, &secrets);
    for command in commands_of_manual("docker compose exec ") {
        until("a command of the manual", || containers[&command[0]].exec(&command[1..]));
    }
    containers.into_values().for_each(Machine::stop);

    let containers = up(&mut network, &project, &secrets);
    let published = &project["services"]["one"]["ports"][0];
    assert_eq!(published["host_ip"], "127.0.0.1");
    for (name, container) in &containers {
        let address = format!("{}:{}", container.ip, published["target"]);
        for host in [name, "localhost"] {
            let server = Https::new(&address, host, &secrets, &token);
            assert_eq!(until("a read", || server.read("/v1/kv/colour")), "green");
        }
        assert!(
            Http::at(&address).with_token(&token).read("/v1/kv/colour").is_err(),
            "without TLS"
        );
    }
}

/// As `docker compose up --wait`.
fn up(network: &mut Network, project: &Value, secrets: &Path) -> BTreeMap<String, Machine> {
    let image = Image::read();
    let mut containers = BTreeMap::new();
    for (name, service) in project["services"].as_object().unwrap() {
        let context = Path::new(text(&service["build"]["context"]));
        assert!(context.join("Cargo.lock").exists());
        assert!(context.join(text(&service["build"]["dockerfile"])).exists());
        let mut mounts = Vec::new();
        for volume in items(&service["volumes"]) {
            assert_eq!(volume["target"], image.volume);
            let (owner, mode) = image.volume_access;
            let source = network.volume(text(&volume["source"]), owner, mode);
            mounts.push(Mount::writable(source, &image.volume));
        }
        for tmpfs in texts(&service["tmpfs"]) {
            let (target, options) = tmpfs.split_once(':').unwrap();
            let option = |name: &str, radix| {
                let value = options.split(',').find_map(|it| it.strip_prefix(name)).unwrap();
                u32::from_str_radix(value, radix).unwrap()
            };
            let owner = User { uid: option("uid=", 10), gid: option("gid=", 10) };
            let source = network.volume(&format!("tmpfs-{name}"), owner, option("mode=", 8));
            mounts.push(Mount::writable(source, target));
        }
        for secret in items(&service["secrets"]) {
            let name = text(&secret["source"]);
            let file = Path::new(text(&project["secrets"][name]["file"]));
            let file = secrets.join(file.file_name().unwrap());
            if commands_of_manual("sudo chown 900 ")[0].iter().any(|given| file.ends_with(given)) {
                set_owner(&file, User { gid: 0, ..image.user }, 0o600);
            }
            mounts.push(Mount::read_only(file, &format!("/run/secrets/{name}")));
        }
        let command = [image.entrypoint.clone(), texts(&service["command"])].concat();
        let container = network.start(image.setup(mounts), &command);
        network.publish(name, &container.ip);
        containers.insert(name.clone(), container);
    }
    for container in containers.values_mut() {
        until("a healthy container", || {
            container.assert_runs();
            container.exec(&image.health_check)
        });
    }
    containers
}
