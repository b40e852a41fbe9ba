//! The names of the commands, options and events that clients and nodes share.

/// Waits for what goes on in the background, in layers that have it among their commands.
pub(crate) const WAIT: &str = "wait";

/// Stops it, likewise.
pub(crate) const CANCEL: &str = "cancel";

/// Sends changes as they happen.
pub(crate) const WATCH: &str = "watch";

/// Lists words that complete an argument.
pub(crate) const CANDIDATES: &str = "candidates";

/// Adds the text for people to each object, and with an interval starts heartbeats.
pub(crate) const RECORDS: &str = "records";

/// Takes a lock, and holds it for this connection.
pub(crate) const HOLD: &str = "hold";

/// Releases it, or ends the wait for it.
pub(crate) const UNLOCK: &str = "unlock";

/// The event that moves the deadline of the lock.
pub(crate) const LOCK_RENEWED: &str = "lock_renewed";

/// The event that ends the lock before its deadline.
pub(crate) const LOCK_LOST: &str = "lock_lost";

/// The event that shows a client that its node is not frozen.
pub(crate) const HEARTBEAT: &str = "heartbeat";

/// The event after `stop` if the node ends with a failure.
pub(crate) const STOP_FAILED: &str = "stop_failed";

/// The option with which a watch begins with the current values.
pub(crate) const CURRENT: &str = "--current";

pub(crate) const SET_IF: &str = "set_if";
pub(crate) const LS_PAGE: &str = "ls_page";
pub(crate) const EXPORT_PAGE: &str = "export_page";
pub(crate) const IMPORT_LINES: &str = "import_lines";
pub(crate) const ALL: &str = "--all";
pub(crate) const FORCE: &str = "--force";
pub(crate) const DROP_EXPIRY: &str = "--drop-expiry";

/// The event of a watch that has lost its source.
pub(crate) const STALE: &str = "stale";

/// The event of a watch that has its source again.
pub(crate) const RESUMED: &str = "resumed";

pub(crate) const ITEMS_PAGE: &str = "items_page";

/// Sends a copy of the store, as events of this name.
pub(crate) const BACKUP_STREAM: &str = "backup_stream";

/// Makes `share` of a `kad` node include hidden files.
pub(crate) const HIDDEN: &str = "--hidden";

/// Returns what identifies a path on the node's file system.
pub(crate) const IDENTIFY: &str = "identify_path";

/// As the first line of a connection, begins the protocol of calls.
pub(crate) const HELLO: &str = "hello";

/// The event that follows the last one of a stream.
pub(crate) const END: &str = "end";

/// The event that reports whether a node is ready.
pub(crate) const HEALTH: &str = "health";

/// Sends the messages that the node receives.
pub(crate) const WATCH_MESSAGES: &str = "watch_messages";

/// Sets a key that ends with its holder.
pub(crate) const KEEP: &str = "keep";

/// The event that gives that key another time to live.
pub(crate) const KEY_RENEWED: &str = "key_renewed";

/// The event of such a key that was replaced or deleted.
pub(crate) const KEY_LOST: &str = "key_lost";

pub(crate) const LOCK_ACQUIRE: &str = "lock_acquire";
pub(crate) const LOCK_RENEW: &str = "lock_renew";
pub(crate) const LOCK_RELEASE: &str = "lock_release";
pub(crate) const LOCK_HOLDER: &str = "lock_holder";
pub(crate) const INCR: &str = "incr";
pub(crate) const TTL: &str = "ttl";
pub(crate) const EXPIRE: &str = "expire";
pub(crate) const GET_MANY: &str = "get_many";
