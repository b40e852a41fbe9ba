//! The panic of a task fails the test, unless the test expects it.

use std::future::pending;

use rs2p_simnet::hosts as sim;
use tokio::sync::oneshot;
use tokio::task::{JoinSet, yield_now};
use tokio::time::sleep;

use super::{SECOND, failure};

async fn broken() {
    panic!("two leaders");
}

fn assert_fails(service: impl AsyncFn()) {
    for host in ["a", "test"] {
        let text = failure(|| {
            sim::run(7, async |sim| {
                sleep(SECOND).await;
                sim.host(host).run(service()).await;
                sleep(SECOND).await;
            });
        });
        assert!(text.contains(&format!("[{host} at 1.000s] two leaders")), "{text}");
    }
}

#[test]
fn a_panic_that_nobody_awaits_fails_the_test() {
    assert_fails(async || drop(tokio::spawn(broken())));
    assert_fails(async || drop(tokio::spawn(async { drop(tokio::spawn(broken())) })));
    assert_fails(async || {
        let _held = JoinSet::from_iter([broken()]);
        pending().await
    });
}

#[test]
fn no_other_wake_counts_as_handling_a_panic() {
    assert_fails(async || {
        let (sender, receiver) = oneshot::channel::<()>();
        tokio::spawn(async move {
            let _sender = sender;
            broken().await;
        });
        receiver.await.unwrap_err();
    });
    assert_fails(async || {
        tokio::spawn(broken());
        tokio::spawn(async {}).await.unwrap();
    });
    // tokio wakes the tasks that have yielded after 61 polls.
    for earlier in 58..64 {
        assert_fails(async || {
            (0..earlier).for_each(|_| drop(tokio::spawn(async {})));
            tokio::spawn(broken());
            yield_now().await;
        });
    }
}

#[test]
fn an_awaited_panic_reaches_its_handle() {
    let handle = async || {
        assert!(tokio::spawn(broken()).await.unwrap_err().is_panic());
        assert!(JoinSet::from_iter([broken()]).join_next().await.unwrap().is_err());
        assert!(std::panic::catch_unwind(|| panic!("caught")).is_err());
    };
    sim::run(1, async |sim| {
        handle().await;
        sim.host("a").run(handle()).await;
        sim.host("a").spawn(handle()).await.unwrap();
    });
}

#[test]
fn a_search_notices_a_panic_whose_result_never_leaves_a_join() {
    let service = async |_: sim::Host| _ = tokio::join!(tokio::spawn(broken()), pending::<()>());
    let drawn =
        failure(|| sim::run(1, async |sim| sim.chaos(["a"], service).check(async {}).await));
    let searched = failure(|| {
        sim::explore(1..=1, async |sim| {
            sim.host("a").spawn(service(sim.host("a")));
            sleep(SECOND).await;
        });
    });
    assert!(drawn.contains("two leaders") && searched.contains("two leaders"), "{drawn}{searched}");
}

#[test]
#[should_panic = "] another panic"]
fn only_the_named_panic_is_allowed() {
    sim::run(1, async |sim| {
        sim.allow_panic("leaders");
        let (own, of_host) = (tokio::spawn(broken()), sim.host("a").spawn(broken()));
        sleep(SECOND).await;
        assert!(own.await.unwrap_err().is_panic() && of_host.await.unwrap_err().is_panic());
        tokio::spawn(async { panic!("another panic") });
        sleep(SECOND).await;
    });
}
