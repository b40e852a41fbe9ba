//! `--max-bytes` bounds the file of a dictionary.

use std::fs;

use serde_json::json;

use super::machine::Machine;

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_dictionary_full_of_large_values_has_a_file_within_a_quarter_of_its_limit() {
    fill(&[(66_000, SIGNED)]);
}

mod long {
    use super::{SIGNED, fill};

    #[test]
    #[ignore = "slow: cargo xtask ci long runs it"]
    fn a_full_dictionary_has_a_file_within_a_quarter_of_its_limit_for_values_of_any_size() {
        fill(&[(200, &[]), (200, SIGNED), (1_000, SIGNED), (4_100, &[])]);
    }
}

const SIGNED: &[&str] = &["--signed"];

/// Each case is the size of the values, and the options of the network's key.
#[expect(clippy::print_stdout, reason = "the measured sizes")]
fn fill(cases: &[(usize, &[&str])]) {
    const LIMIT: usize = 16 << 20;
    for &(size, kind) in cases {
        let mut machine = Machine::new(&["sync", "--key", "key", "--max-bytes", "16M"]);
        machine.run(&[&["network", "new", "key"], kind].concat());
        machine.start();
        // A multiplication scatters the keys.
        let key = |number: usize| format!("{:08x}", (number as u32).wrapping_mul(2_654_435_761));
        let line =
            |number| json!({ "key": key(number), "value": "x".repeat(size) }).to_string() + "\n";
        fs::write(machine.path("records"), (0..=LIMIT / size).map(line).collect::<String>())
            .unwrap();
        let error =
            String::from_utf8(machine.try_run(&["import", "records", "--force"]).stderr).unwrap();
        assert!(error.contains("max_bytes") || error.contains("max-bytes"), "{error}");

        let keys = machine.status()["sync"]["keys"].as_u64().unwrap() as usize;
        assert!(keys * (size + 250) > LIMIT * 9 / 10, "only {keys} values of {size} bytes fit");
        let length =
            |machine: &Machine| fs::metadata(machine.path("rs2p/sync/sync")).unwrap().len();
        machine.until("a compaction", |machine| length(machine) as usize <= LIMIT + LIMIT / 4);
        machine.until("the status", |it| it.status()["sync"]["store_bytes"] == length(it));
        println!(
            "values of {size} bytes: {:.2} of the limit",
            length(&machine) as f64 / LIMIT as f64
        );
    }
}
