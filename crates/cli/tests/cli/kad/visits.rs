//! Nodes that run for a moment, and those that stay.

use super::network;
use crate::node::{Node, script};

/// The script of the tutorial, again and again.
#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn the_tenth_visit_is_like_the_first_and_leaves_no_trace() {
    let mut nodes = network(3);
    for visit in 0..10 {
        let by = nodes[visit % 3].address.clone();
        let (data, remarks) = script(&["kad", "--join", &by], &format!("put hello{visit}\n"));
        assert!(!data.is_empty(), "{remarks}");
        assert!(remarks.matches("in a network").count() <= 1, "{remarks}");
    }
    for node in &mut nodes {
        node.ask_until("status", |it| it["contacts"] == 2);
    }
}

mod long {
    use std::time::Duration;

    use rs2p_testkit::now;

    use super::{Node, network};

    /// A killed visitor sends no goodbye. Later lookups must not wait 8 s for it.
    #[test]
    #[ignore = "slow: cargo xtask ci long runs it"]
    fn visitors_that_are_killed_hardly_slow_down_others() {
        let mut nodes = network(3);
        let mut took = Vec::new();
        for visit in 0..10 {
            let begun = now();
            let mut visitor = Node::start_as("kad", &["--join", &nodes[visit % 3].address]);
            assert!(visitor.ask(&format!("put hello{visit}"))["stored"].as_u64() > Some(0));
            took.push(begun.elapsed());
        }
        for node in &mut nodes {
            let begun = now();
            node.ask("find 0000000000000000000000000000000000000000");
            took.push(begun.elapsed());
        }
        // Much more than the first visit took, and less than a wait for two nodes that are gone.
        let limit = took[0] * 5 + Duration::from_secs(5);
        assert!(took.iter().all(|took| *took < limit), "{took:?}");
    }
}
