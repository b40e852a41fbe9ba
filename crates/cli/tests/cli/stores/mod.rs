//! What nodes have stored stays theirs: through upgrades, keys, backups and restarts.

mod conversions;
mod copies;
mod creation;
mod imports;
mod keys;
mod machine;
mod parts;
mod procedures;
mod rehearsal;
mod released;
mod salvage;
mod size;
mod trials;
mod whole_imports;
