//! Logs and failures name the node and the virtual time, in both kinds of simulation.

use std::future::pending;

use futures_util::FutureExt as _;
use rs2p::base::{Identity, NetworkId};
use rs2p::mesh::{Mesh, MeshConfig, MeshSocket};
use rs2p::sim;
use tokio::time::sleep;
use tracing::{Instrument as _, info, info_span};

use super::{SECOND, logs};

#[test]
fn log_lines_name_the_host_and_the_present_time() {
    let text = logs(|| {
        sim::run(1, async |sim| {
            let service = async {
                sleep(90 * SECOND).await;
                info!(jobs = 3, "working");
                MeshSocket::builder().start().await.unwrap()
            };
            let node =
                sim.host("a").spawn(service.instrument(info_span!("service"))).await.unwrap();
            node.node().call(|_, _| info!("within")).unwrap();
            info!("done");
        });
    });
    for message in ["working jobs=3", "accepting peers", "within"] {
        assert!(text.contains(&format!("[a at 90.000s] {message}")), "{text}");
    }
    assert!(text.contains("service: ") && text.contains("[test at 90.000s] done"), "{text}");
}

#[test]
#[should_panic = "the seed 7 has failed: [b at 5.000s] no such job"]
fn the_panic_of_a_task_fails_the_test() {
    sim::run(7, async |sim| {
        sim.host("b").spawn(async {
            sleep(5 * SECOND).await;
            panic!("no such job");
        });
        sleep(10 * SECOND).await;
    });
}

#[test]
#[should_panic = "] a wrong message"]
fn the_panic_of_a_handler_fails_the_test() {
    sim::run(7, async |sim| {
        let builder = || MeshSocket::builder().listen("0.0.0.0:4444").seeds(["a:4444"]);
        let a = sim.host("a").run(builder().start()).await.unwrap();
        let b = sim.host("b").run(builder().start()).await.unwrap();
        a.on_message(|_| true, async |_, _| panic!("a wrong message")).unwrap();
        b.ready().await.unwrap();
        b.send(["hello".into()]).await.unwrap();
        sleep(10 * SECOND).await;
    });
}

#[test]
#[should_panic = "[b at 0.000s] too late"]
fn a_panic_in_the_last_step_fails_the_test() {
    sim::run(7, async |sim| {
        sim.host("b").run(async { panic!("too late") }).now_or_never();
    });
}

#[test]
#[should_panic = "still waits after 60s"]
fn an_endless_wait_fails_the_test() {
    sim::run(1, async |sim| {
        sim.set_time_limit(60 * SECOND);
        pending::<()>().await;
    });
}

#[test]
#[should_panic = "choose another name"]
fn an_address_is_no_name_for_a_host() {
    sim::run(1, async |sim| drop(sim.host("127.0.0.7")));
}

#[test]
fn no_path_of_a_host_leads_to_real_files() {
    sim::run(1, async |sim| {
        assert_eq!(sim.host("a").path("/../store"), sim.host("a").path("store"))
    });
}

#[tokio::test]
#[should_panic = "use `#[test]`"]
async fn a_simulation_within_a_runtime_names_the_remedy() {
    sim::run(1, async |_| {});
}

#[test]
fn the_log_lines_of_a_machine_name_the_node_and_the_time() {
    let text = logs(|| in_a_machine(1, || info!("working")));
    assert!(text.contains("sim{node=0 at=5.000000s}") && text.contains("working"), "{text}");
}

#[test]
#[should_panic = "seed 3 of 3 to 3 fails in node 0 at 5.000000s"]
fn the_panic_of_a_machine_names_the_node_and_the_time() {
    rs2p_simnet::explore(3..=3, |seed| in_a_machine(seed, || panic!("no such job")));
}

fn in_a_machine(seed: u64, act: fn()) {
    let mut sim = rs2p_simnet::Sim::new(seed, rs2p_simnet::Network::default());
    let (id, network) = (Identity::from_secret([1; 32]).id(), NetworkId::new("mesh", "Plaintext"));
    let node = sim.add(|init| Mesh::new(id, &network, None, MeshConfig::default(), init.seed));
    sim.run_for(5 * SECOND);
    sim.call(node, |_, _| act());
}
