//! The figures and charts of the layer, in words and with their units.

figures! {
    "members", Network, "nodes", "Members of the ring";
    "in_order", Network, "share", "Members with the correct neighbours";
    "ordered_s", Network, "s", "Time until all neighbours stay correct";
    "ok", Result, "share", "Reads with a correct result in time";
    "ok_sound", Result, "share", "Correct reads of keys with a sound majority of replicas";
    "ok_written", Result, "share", "Correct reads under attack, of keys with an acknowledged write";
    "reads", Operations, "reads", "Completed reads";
    "failed", Result, "reads", "Reads without a result";
    "pending", Result, "operations", "Operations in progress";
    "slow", Result, "runs", "Runs in which a sound majority took over 5 s";
    "old_reads", Operations, "reads", "Completed reads of legacy peers";
    "old_ok", Result, "share", "Correct reads of legacy peers";
    "acked", Operations, "writes", "Acknowledged writes";
    "unacked", Result, "writes", "Writes not acknowledged in time";
    "counted", Operations, "writes", "Increments that returned a sum";
    "uncounted", Result, "writes", "Increments that failed";
    "locks", Result, "locks", "Locks granted";
    "watched", Result, "share", "Watched keys whose last value was reported";
    "lost", Result, "keys", "Keys whose current value no node has";
    "keys", Result, "keys", "Keys with a value, not written for 10 s";
    "destroyed", Result, "share", "Keys whose copies have all failed at once";
    "destroyed_chance", Result, "share", "Probability that this failure destroys so many keys or more";
    "copies", Result, "nodes", "Replicas of a key, mean";
    "copies_min", Result, "nodes", "Replicas of a key, minimum";
    "mirrors", Result, "mirrors", "Current mirrors of a key, mean";
    "mirrors_min", Result, "mirrors", "Current mirrors of a key, minimum";
    "unmirrored", Result, "mirrors", "Mirrors that a key of an available ring lacks, mean";
    "unmirrored_max", Result, "mirrors", "Mirrors that a key of an available ring lacks, maximum";
    "lookups", Operations, "lookups", "Completed lookups, one per position of a key";
    "found", Result, "share", "Lookups that found the owner";
    "hops", Result, "links", "Path of a lookup, mean";
    "hops_p99", Result, "links", "Path of a lookup, 99th percentile";
    "hops_max", Result, "links", "Path of a lookup, maximum";
    "hops_half_log", Result, "share", "Mean path relative to ½ log₂ of the members";
    "hops_saved", Result, "links", "Mean path saved since the previous phase";
    "load_max", Result, "share", "Records of the fullest node relative to the mean";
    "bytes", Network, "B/s", "Traffic per node";
    "p50_ms", Result, "ms", "Read latency, median";
    "p99_ms", Result, "ms", "Read latency, 99th percentile";
    "max_ms", Result, "ms", "Read latency, maximum";
    "write_p50_ms", Result, "ms", "Write latency, median";
    "write_p99_ms", Result, "ms", "Write latency, 99th percentile";
    "vanished", Operations, "times", "Transfers that asked for a record which was gone";
    "stale", Operations, "times", "Transfers whose horizons removed records";
    "excluded", Operations, "times", "Steps of claims that went on without a voter";
    "old_quorum", Operations, "times", "Quorums of a group that was known to be replaced";
    "confirmed", Operations, "times", "Reads that made a doubted record final";
    "raised", Operations, "times", "Later writes that replaced a higher version";
    "unknown", Operations, "times", "Leases with unknown keys";
    "belated", Operations, "times", "Writes rejected after a long silence";
    "withdrawn", Operations, "times", "Withdrawals of sick members";
    "thin_line", Operations, "times", "Lines found far slower than another";
    "long_copy", Operations, "times", "Copies that put off their claim for 6 s";
    "thin", Operations, "times", "Leases that began with the records on a minority";
    "renewed", Operations, "times", "Leases that got a new epoch during a copy";
    "made_way", Operations, "times", "Members that left a range to one with its records";
    "recovered", Operations, "times", "Claims that carried out a recovery";
    charts {
        "members in order", "share", "Members with the correct neighbours";
        "reads that succeed", "share", "Successful reads";
        "links on the way of a lookup", "links", "Path of a lookup";
        "time of a read", "ms", "Read latency";
        "from a write to its acknowledgement", "ms", "Write latency";
        "records of a node", "records", "Records per node";
    }
}
