//! Locks, ephemeral keys and batches on sockets, in virtual time.
#![cfg(feature = "net")]
#![expect(clippy::unwrap_used, reason = "a test that cannot go on fails")]

use std::time::Duration;

use rs2p_chord::cause::{LockError, ReadError};
use rs2p_chord::{ChordSocket, KeepStep, KeyHolder, Value, WriteError, WriteOptions};
use rs2p_simnet::hosts::{self as sim, Sim};
use tokio::time::{Instant, sleep, timeout};

const SECOND: Duration = Duration::from_secs(1);
const MINUTE: Duration = Duration::from_secs(60);
const DAY: Duration = Duration::from_secs(86_400);

/// A member and two clients.
async fn nodes(sim: &Sim) -> [ChordSocket; 3] {
    let member = sim.host("a").run(ChordSocket::builder().start()).await.unwrap();
    let client = async |host| {
        let builder = ChordSocket::builder().joins(false).seeds(member.address());
        let client = sim.host(host).run(builder.start()).await.unwrap();
        client.ready().await.unwrap();
        client
    };
    let (one, two) = (client("b").await, client("c").await);
    [member, one, two]
}

#[test]
fn any_node_renews_and_releases_a_lock_and_is_then_named_as_its_holder() {
    sim::run(1, async |sim| {
        let [member, one, two] = nodes(&sim).await;
        let _other = one.lock("other", MINUTE).await.unwrap();
        let guard = one.lock("job", MINUTE).await.unwrap();
        let token = guard.token();
        guard.abandon();
        sleep(SECOND).await;
        let began = Instant::now().into_std();
        let lasts = two.renew_lock("job", token).await.unwrap().unwrap() - began;
        assert!((53 * SECOND..55 * SECOND).contains(&lasts), "{lasts:?}");
        for (key, node) in [("job", &two), ("other", &one)] {
            assert_eq!(member.lock_holder(key).await.unwrap().unwrap().node, Some(node.id()));
        }
        assert_eq!(two.renew_lock("job", token + 1).await.unwrap(), None);
        assert!(member.release_lock("job", token).await.unwrap());
        assert!(!member.release_lock("job", token).await.unwrap());
        assert!(two.try_lock("job", MINUTE).await.unwrap().is_some());
        member.close().await.unwrap();
        assert!(
            two.renew_lock("job", token).await.unwrap_err().downcast_ref::<LockError>().is_some()
        );
    });
}

#[test]
fn an_ephemeral_key_gets_a_time_to_live_of_over_a_day() {
    sim::run(1, async |sim| {
        let [member, one, _] = nodes(&sim).await;
        let _entry = one.set_ephemeral("web/1", 1, 7 * DAY).await.unwrap();
        let expiry = member.entry("web/1").await.unwrap().unwrap().expiry.unwrap();
        let left = expiry.since(member.network_time().unwrap());
        assert!((7 * DAY - MINUTE..7 * DAY + MINUTE).contains(&left), "{left:?}");
        assert!(one.set_ephemeral("web/2", 1, Duration::MAX).await.is_ok());
    });
}

#[test]
fn closing_completes_releases_and_deletes_ephemeral_keys() {
    sim::run(1, async |sim| {
        let [member, one, _] = nodes(&sim).await;
        let entry = one.set_ephemeral("web/1", 1, MINUTE).await.unwrap();
        let dropped = one.lock("dropped", MINUTE).await.unwrap();
        sim.set_latency(SECOND / 10..=SECOND / 10);
        // The owner has granted this lock, but its answer is still on the way.
        assert!(timeout(SECOND * 15 / 100, one.lock("cancelled", MINUTE)).await.is_err());
        assert!(member.lock_holder("cancelled").await.unwrap().is_some());
        drop(dropped);
        one.close().await.unwrap();
        entry.lost().await;
        assert_eq!(member.get("web/1").await.unwrap(), None);
        for key in ["dropped", "cancelled"] {
            assert_eq!(member.lock_holder(key).await.unwrap(), None, "{key}");
        }
    });
}

#[test]
fn a_guard_keeps_its_key_until_it_is_dropped_released_abandoned_or_replaced() {
    sim::run(1, async |sim| {
        let [member, one, two] = nodes(&sim).await;
        let keys = ["dropped", "released", "abandoned", "replaced"];
        let keep =
            async |index: usize| one.set_ephemeral(keys[index], 1, 8 * SECOND).await.unwrap();
        let guards = [keep(0).await, keep(1).await, keep(2).await, keep(3).await];
        sleep(20 * SECOND).await;
        assert!(guards.iter().zip(keys).all(|(guard, key)| guard.is_held() && guard.key() == key));
        let [dropped, released, abandoned, replaced] = guards;
        drop(dropped);
        abandoned.abandon();
        released.release().await;
        assert_eq!(member.get("released").await.unwrap(), None);
        two.set("replaced", 2).await.unwrap();
        timeout(3 * SECOND, replaced.lost()).await.unwrap();
        drop(replaced);
        let values = [None, None, Some(1.into()), Some(2.into())];
        assert_eq!(two.get_many(keys).await.unwrap(), values);
        sleep(8 * SECOND).await;
        assert_eq!(two.get_many(keys).await.unwrap(), [None, None, None, Some(2.into())]);

        member.close().await.unwrap();
        let error = one.set_ephemeral("key", 1, MINUTE).await.unwrap_err();
        assert!(matches!(error.downcast_ref(), Some(WriteError::NotSent { .. })), "{error}");
    });
}

#[test]
fn a_batch_expires_unless_its_keys_are_renewed() {
    sim::run(1, async |sim| {
        let [member, one, two] = nodes(&sim).await;
        let after = |seconds| WriteOptions::new().expire_after(seconds * SECOND);
        let keys = Vec::from_iter((0..100).map(|number| number.to_string()));
        one.update(keys.iter().zip(0..)).with(after(10)).await.unwrap();
        let all = Vec::from_iter((0..100).map(|number| Some(Value::from(number))));
        assert_eq!(two.get_many(&keys).await.unwrap(), all);
        assert!(two.expire("1", after(60)).await.unwrap());
        assert!(two.expire_if("2", 2, WriteOptions::new()).await.unwrap());
        assert!(!two.expire_if("3", 2, after(60)).await.unwrap());
        sleep(20 * SECOND).await;
        assert!(!two.expire("3", after(60)).await.unwrap());
        let values = one.get_many(["2", "3", "1", "2"]).await.unwrap();
        assert_eq!(values, [Some(2.into()), None, Some(1.into()), Some(2.into())]);
        let expiry = one.entry("1").await.unwrap().unwrap().expiry.unwrap();
        let left = expiry.since(one.network_time().unwrap());
        assert!((39 * SECOND..=40 * SECOND).contains(&left), "{left:?}");

        member.close().await.unwrap();
        assert!(one.get_many(["1", "2"]).await.unwrap_err().downcast_ref::<ReadError>().is_some());
    });
}

#[test]
fn a_holder_that_resumes_takes_an_absent_key_but_no_other_holders() {
    sim::run(1, async |sim| {
        let [member, one, two] = nodes(&sim).await;
        let later = two.set_ephemeral("web", "new", MINUTE).await.unwrap();
        for value in ["old", "new"] {
            assert!(one.resume_ephemeral("web", value, MINUTE).await.unwrap().is_none());
        }
        assert_eq!(member.get("web").await.unwrap(), Some("new".into()));
        later.release().await;
        let (first, second) = tokio::join!(
            one.resume_ephemeral("web", 1, MINUTE),
            two.resume_ephemeral("web", 1, MINUTE)
        );
        assert_ne!(first.unwrap().is_some(), second.unwrap().is_some());
    });
}

#[test]
fn a_later_holder_with_the_same_value_takes_over_and_the_earlier_one_deletes_nothing() {
    sim::run(1, async |sim| {
        let [member, one, two] = nodes(&sim).await;
        let _closed = one.set_ephemeral("web", "web:80", MINUTE).await.unwrap();
        let running = two.set_ephemeral("web", "web:80", MINUTE).await.unwrap();
        let latest = member.set_ephemeral("web", "web:80", MINUTE).await.unwrap();
        one.close().await.unwrap();
        assert!(member.contains("web").await.unwrap());
        timeout(MINUTE / 2, running.lost()).await.unwrap();
        drop(running);
        sleep(2 * MINUTE).await;
        assert!(latest.is_held() && member.contains("web").await.unwrap());
        latest.release().await;
        assert!(!member.contains("web").await.unwrap());
    });
}

#[test]
fn any_node_makes_the_steps_of_a_holder_and_each_can_be_repeated() {
    use KeepStep::{End, Renew, Resume, Take};
    sim::run(1, async |sim| {
        let nodes = nodes(&sim).await;
        let steps = [
            (1, Renew, false),
            (1, Resume, true),
            (1, Resume, true),
            (2, Resume, false),
            (2, Take, true),
            (2, Take, true),
            (1, Renew, false),
            (1, End, false),
            (2, Renew, true),
            (2, End, true),
            (2, End, false),
        ];
        for ((token, step, is_own), node) in steps.into_iter().zip(nodes.iter().cycle()) {
            let done = node.keep("web", "up", KeyHolder { token, ttl: MINUTE }, step).await;
            assert_eq!(done.unwrap(), is_own, "{step:?} of {token}");
        }
    });
}

#[test]
fn a_step_of_the_holders_date_ends_neither_a_lock_nor_a_registration() {
    sim::run(1, async |sim| {
        let [member, one, _] = nodes(&sim).await;
        let lock = one.lock("job", 10 * SECOND).await.unwrap();
        let entry = one.set_ephemeral("web", 1, 10 * SECOND).await.unwrap();
        sim.host("b").set_clock_ahead(40 * SECOND);
        assert!(lock.is_held());
        assert!(timeout(MINUTE, lock.lost()).await.is_err());
        assert!(entry.is_held() && member.contains("web").await.unwrap());
        assert!(lock.deadline().unwrap() < Instant::now().into_std() + 10 * SECOND);
    });
}

#[test]
fn a_registration_gets_a_whole_time_to_live_after_its_only_member_was_paused() {
    sim::run(1, async |sim| {
        let [member, one, _] = nodes(&sim).await;
        one.set_ephemeral("dead", 1, 10 * SECOND).await.unwrap().abandon();
        let options = WriteOptions::new().expire_after(10 * SECOND);
        one.set("session", 1).with(options).await.unwrap();
        sim.host("a").pause();
        sleep(20 * SECOND).await;
        sim.host("a").resume();
        sleep(9 * SECOND).await;
        assert_eq!(member.get_many(["dead", "session"]).await.unwrap(), [Some(1.into()), None]);
        sleep(3 * SECOND).await;
        assert!(!member.contains("dead").await.unwrap());
    });
}
