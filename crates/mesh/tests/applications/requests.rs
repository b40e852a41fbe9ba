//! Requests get their own answers, or an error that names the cause.

use std::collections::BTreeMap;

use rs2p_mesh::{DeliverError, MeshError, MeshSocket, NodeId, RequestError, Service, sim};
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::{SECOND, eventually, mesh, pair};

/// The service of [`nap`].
fn naps(node: &MeshSocket) -> Service<u32, u32> {
    node.service("nap")
}

async fn nap(_asker: NodeId, seconds: u32) -> u32 {
    sleep(seconds * SECOND).await;
    seconds
}

fn ask_often(
    service: &Service<u32, u32>,
    to: NodeId,
    times: usize,
) -> JoinSet<Result<u32, RequestError>> {
    let ask = |service: Service<_, _>| async move { service.ask(to, &1).await };
    (0..times).map(|_| service.clone()).map(ask).collect()
}

#[test]
fn answers_overtake_each_other_and_match_their_requests() {
    sim::run(1, async |sim| {
        let [server, client] = mesh(&sim).await;
        naps(&server).serve(nap).unwrap();
        let (remote, own, to, began) = (naps(&client), naps(&server), server.id(), sim.elapsed());
        let answers = tokio::try_join!(remote.ask(to, &3), remote.ask(to, &1), own.ask(to, &2));
        assert_eq!((answers.unwrap(), (sim.elapsed() - began).as_secs()), ((3, 1, 2), 3));
    });
}

#[test]
fn all_servers_answer_once_also_those_that_are_not_peers() {
    sim::run(1, async |sim| {
        let nodes = mesh::<16>(&sim).await;
        let (servers, asker) = (&nodes[1..], &nodes[15]);
        assert!(asker.peers().unwrap().len() < 13);
        for node in servers {
            node.service("who").serve(async |asker, (): ()| asker).unwrap();
        }
        let began = sim.elapsed();
        let mut answers = asker.service("who").timeout(5 * SECOND).ask_all(&()).await.unwrap();
        let mut seen = BTreeMap::<_, NodeId>::new();
        while let Some((node, answer)) = answers.next().await.transpose().unwrap() {
            assert_eq!(seen.insert(node, answer), None);
        }
        assert_eq!(seen, servers.iter().map(|node| (node.id(), asker.id())).collect());
        assert_eq!((sim.elapsed() - began).as_secs(), 5);
    });
}

#[test]
fn handlers_stay_within_their_bound_and_a_departed_asker_keeps_no_other_waiting() {
    sim::run(1, async |sim| {
        let [server, client, guest] = mesh(&sim).await;
        naps(&server).concurrency(4).serve(nap).unwrap();
        let began = sim.elapsed();
        assert!(
            ask_often(&naps(&client), server.id(), 12).join_all().await.iter().all(Result::is_ok)
        );
        assert_eq!((sim.elapsed() - began).as_secs(), 3);

        let mut flood = ask_often(&naps(&guest).timeout(600 * SECOND), server.id(), 4_097);
        assert!(matches!(flood.join_next().await, Some(Ok(Err(RequestError::Busy(_))))));
        guest.close().await;
        for _ in 0..15 {
            naps(&client).timeout(SECOND * 3 / 2).ask(server.id(), &0).await.unwrap();
        }
    });
}

#[test]
fn large_requests_and_answers_wait_for_room() {
    sim::run(1, async |sim| {
        let [server, client] = mesh(&sim).await;
        server.service("echo").serve(async |_, text: String| text.repeat(4)).unwrap();
        let (echo, to) = (client.service::<_, String>("echo"), server.id());
        let calls = vec![echo; 100]
            .into_iter()
            .map(|echo| async move { echo.ask(to, &"x".repeat(10_000)).await.unwrap().len() });
        assert_eq!(JoinSet::from_iter(calls).join_all().await, [40_000; 100]);
    });
}

#[test]
fn each_failure_has_its_own_error() {
    use RequestError::*;
    sim::run(1, async |sim| {
        let [server, client] = mesh(&sim).await;
        let (to, service) = (server.id(), naps(&client));
        assert!(matches!(service.ask(to, &0).await, Err(NoHandler(_))));
        naps(&server).concurrency(1).serve(nap).unwrap();
        assert!(matches!(naps(&server).serve(nap), Err(AlreadyServed)));
        assert!(matches!(service.ask(to, &999).await, Err(Timeout(_))));
        assert_eq!(service.ask(to, &0).await.unwrap(), 0, "the expired handler has ended");
        assert!(matches!(
            client.service::<_, u32>("nap").ask(to, &"a").await,
            Err(InvalidRequest(..))
        ));
        assert!(matches!(
            client.service::<_, String>("nap").ask(to, &0).await,
            Err(InvalidAnswer(..))
        ));
        let absent = service.ask(NodeId::from_words([1; 6]), &0).await;
        assert!(matches!(absent, Err(NotSent(MeshError::Deliver(DeliverError::NotFound { .. })))));

        server.service("huge").serve(async |_, _: String| "x".repeat(17 << 20)).unwrap();
        let huge = client.service::<_, String>("huge");
        assert!(matches!(huge.ask(to, &String::new()).await, Err(Failed(..))));
        assert!(matches!(huge.ask(to, &"x".repeat(17 << 20)).await, Err(NotSent(_))));

        let mut answers = service.ask_all(&5).await.unwrap();
        client.close().await;
        assert!(matches!(answers.next().await, Some(Err(Stopped(_)))));
        assert!(answers.next().await.is_none());
    });
}

#[tokio::test]
async fn a_handler_continues_after_a_panic_and_does_not_keep_its_node() {
    let [server, client] = pair().await;
    server.service("divide").concurrency(1).serve(async |_, by: u8| 6 / by).unwrap();
    let divide = client.service::<u8, u8>("divide").timeout(300 * SECOND);
    assert!(matches!(divide.ask(server.id(), &0).await, Err(RequestError::Failed(..))));
    assert_eq!(divide.ask(server.id(), &2).await.unwrap(), 3);
    let mut events = server.events().unwrap();
    drop(server);
    eventually(async { while events.recv().await.is_ok() {} }).await;
}
