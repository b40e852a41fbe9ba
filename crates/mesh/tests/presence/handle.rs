//! The handle and the watch of presence, in virtual time.

use std::time::Duration;

use rs2p_mesh::PresenceEvent::{Changed, Joined, Left, Unreadable};
use rs2p_mesh::cause::{PresenceError, StartError};
use rs2p_mesh::{Handle, MeshSocket, Presence, sim};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::time::{sleep, timeout};

const SECOND: Duration = Duration::from_secs(1);

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Profile {
    name: String,
}

fn profile(name: &str) -> Profile {
    Profile { name: name.to_owned() }
}

async fn start<T>(metadata: T, seed: Option<&MeshSocket>) -> Handle<Presence<T>>
where
    T: Serialize + DeserializeOwned + 'static,
{
    let builder = MeshSocket::builder().seeds(Vec::from_iter(seed.and_then(MeshSocket::address)));
    let node = builder.host(Presence::new(&metadata).unwrap()).await.unwrap();
    node.ready().await.unwrap();
    node
}

#[test]
fn a_watch_reports_the_members_and_their_changes_and_ends_with_its_node() {
    sim::run(1, async |sim| {
        let ann = start(profile("Ann"), None).await;
        let mut watch = ann.watch().unwrap();
        assert_eq!(watch.recv().await, Ok(Joined(ann.mesh().id(), profile("Ann"))));
        let bob = start(profile("Bob"), Some(ann.mesh())).await;
        let id = bob.mesh().id();
        assert_eq!(bob.members().unwrap().len(), 2);
        assert_eq!(watch.recv().await, Ok(Joined(id, profile("Bob"))));
        let refused = bob.set(&profile(&"b".repeat(2_000)));
        assert!(matches!(
            refused.as_ref().unwrap_err().downcast_ref(),
            Some(PresenceError::TooLarge { .. })
        ));
        bob.set(&profile("Robert")).unwrap();
        assert_eq!(watch.recv().await, Ok(Changed(id, profile("Robert"))));

        let before = sim.elapsed();
        bob.mesh().close().await.unwrap();
        assert_eq!(watch.recv().await, Ok(Left(id, profile("Robert"))));
        assert!(sim.elapsed() < before + SECOND);
        assert!(bob.members().is_err() && bob.watch().is_err());
        drop(ann);
        assert_eq!(
            tokio::spawn(async move { watch.recv().await }).await.unwrap(),
            Err(rs2p_mesh::Stopped.into())
        );
    });
}

#[test]
fn a_second_presence_of_another_type_is_refused_and_one_of_the_same_type_replaces_the_first() {
    sim::run(1, async |_| {
        let builder = || MeshSocket::builder().protocol(Presence::new(&1_u32).unwrap());
        let both = builder().host(Presence::new(&profile("Ann")).unwrap()).await;
        assert!(matches!(
            both.as_ref().unwrap_err().downcast_ref(),
            Some(StartError::SameName { protocol: "rs2p.presence" })
        ));
        let replaced = builder().host(Presence::new(&2_u32).unwrap()).await.unwrap();
        assert_eq!(Vec::from_iter(replaced.members().unwrap().into_values()), [2]);
    });
}

#[test]
fn a_slow_reader_receives_the_latest_state() {
    sim::run(2, async |_| {
        let one = start(0, None).await;
        let two = start(0, Some(one.mesh())).await;
        let mut watch = one.watch().unwrap();
        for _ in 0..2 {
            assert!(matches!(watch.recv().await, Ok(Joined(..))));
        }
        for value in 1..=4_000 {
            one.set(&value).unwrap();
            if value == 2_000 {
                two.leave().unwrap();
                sleep(SECOND).await;
            }
        }
        sleep(SECOND).await;
        let events = [watch.recv().await.unwrap(), watch.recv().await.unwrap()];
        assert!(events.contains(&Changed(one.mesh().id(), 4_000)));
        assert!(events.contains(&Left(two.mesh().id(), 0)));
        assert!(timeout(60 * SECOND, watch.recv()).await.is_err());
    });
}

#[test]
fn metadata_of_another_type_is_reported() {
    sim::run(3, async |_| {
        let narrow = start(1_u8, None).await;
        let mut watch = narrow.watch().unwrap();
        watch.recv().await.unwrap();
        let wide = start(2_u32, Some(narrow.mesh())).await;
        let id = wide.mesh().id();
        assert_eq!(watch.recv().await, Ok(Joined(id, 2)));
        wide.set(&1_000).unwrap();
        assert_eq!(watch.recv().await, Ok(Left(id, 2)));
        assert!(matches!(watch.recv().await, Ok(Unreadable(node, _)) if node == id));
        assert_eq!(narrow.members().unwrap().len(), 1);
        wide.set(&3).unwrap();
        assert_eq!(watch.recv().await, Ok(Joined(id, 3)));
    });
}

#[cfg(feature = "net")]
#[test]
fn a_signing_member_that_is_dropped_is_removed_after_the_chosen_timeout() {
    sim::run(4, async |_| {
        let key = rs2p_mesh::NetworkKey::generate().unwrap().with_signatures(true);
        let start = async || {
            let presence = Presence::new(&()).unwrap().with_timeout(20 * SECOND);
            MeshSocket::builder().key(key.clone()).host(presence).await.unwrap()
        };
        let (one, two) = (start().await, start().await);
        two.mesh().connect(one.mesh().address().unwrap()).await.unwrap();
        one.ready().await.unwrap();
        drop(two);
        for (seconds, count) in [(19, 2), (2, 1)] {
            sleep(seconds * SECOND).await;
            assert_eq!(one.members().unwrap().len(), count);
        }
    });
}
