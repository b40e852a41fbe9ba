//! What nodes have stored stays theirs: through upgrades, keys, backups and restarts.

mod keys;
mod machine;
mod parts;
mod procedures;
mod released;
mod salvage;
mod size;
