//! An error that a task returns fails the test, unless somebody reads it.

use rs2p_simnet::hosts as sim;
use tokio::time::sleep;

use super::{SECOND, failure};

async fn refused() -> Result<(), &'static str> {
    sleep(SECOND).await;
    Err("too large")
}

#[test]
fn the_error_of_a_task_without_a_handle_fails_the_test_at_once() {
    let text = failure(|| {
        sim::run(1, async |sim| {
            sim.host("a").spawn(refused());
            sleep(2 * SECOND).await;
            panic!("the test went on");
        })
    });
    assert!(text.contains("[a at 1.000s] the task from"), "{text}");
    assert!(text.contains("errors.rs") && text.contains(r#"returned Err("too large")"#), "{text}");
}

#[test]
#[should_panic = "too large"]
fn a_handle_that_is_never_awaited_fails_the_test_at_its_end() {
    sim::run(1, async |sim| {
        let _task = sim.host("a").spawn(refused());
        sleep(2 * SECOND).await;
    });
}

#[test]
#[should_panic = "the test's own reason"]
fn an_unread_error_does_not_hide_the_panic_of_the_test() {
    sim::run(1, async |sim| {
        let _task = sim.host("a").spawn(refused());
        sleep(2 * SECOND).await;
        panic!("the test's own reason");
    })
}

#[test]
fn awaited_errors_other_results_and_crashed_tasks_pass() {
    sim::run(1, async |sim| {
        let (a, b) = (sim.host("a"), sim.host("b"));
        let (early, late, crashed) = (a.spawn(refused()), a.spawn(refused()), b.spawn(refused()));
        a.spawn(async { Ok::<_, ()>("Err(1)") });
        a.spawn(async { "Err(1)" });
        b.crash();
        assert_eq!(early.await.unwrap(), Err("too large"));
        sleep(SECOND).await;
        assert_eq!(late.await.unwrap(), Err("too large"));
        assert!(crashed.is_finished());
    });
}
