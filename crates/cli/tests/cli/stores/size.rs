//! `--max-bytes` bounds the file of a dictionary.

use std::fs;

use serde_json::json;

use super::machine::Machine;

#[test]
fn a_full_dictionary_has_a_file_within_a_quarter_of_its_limit_for_values_of_any_size() {
    const LIMIT: usize = 16 << 20;
    let (trusting, signed) = (&[][..], &["--signed"][..]);
    for (size, kind) in
        [(200, trusting), (200, signed), (1_000, signed), (4_100, trusting), (66_000, signed)]
    {
        let mut machine = Machine::new(&["sync", "--key", "key", "--max-bytes", "16M"]);
        machine.run(&[&["network", "new", "key"], kind].concat());
        machine.start();
        // A multiplication scatters the keys.
        let key = |number: usize| format!("{:08x}", (number as u32).wrapping_mul(2_654_435_761));
        let line =
            |number| json!({ "key": key(number), "value": "x".repeat(size) }).to_string() + "\n";
        fs::write(machine.path("records"), (0..=LIMIT / size).map(line).collect::<String>())
            .unwrap();
        let error = String::from_utf8(machine.try_run(&["import", "records"]).stderr).unwrap();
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
