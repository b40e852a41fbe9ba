//! Commands that are valid, but that users of other programs mean differently.

use std::path::Path;

use crate::output::printable;
use crate::parameter::EXPIRY;
use crate::values::expiry;
use crate::words::quote;

/// What the user has probably meant by a command of the prompt. Paths count from this process's directory.
pub fn advice(words: &[String]) -> Option<String> {
    let (name, arguments) = words.split_first()?;
    match (name.as_str(), arguments) {
        ("set", [_, _, time]) if expiry(time).is_ok() => Some(format!(
            "`{time}` is a lease, which keeps other nodes from writing the key: the value does not \
             expire. To delete it after that time, write {}",
            quote(&EXPIRY.with(time))
        )),
        _ => unsent_file(name, arguments),
    }
}

/// The advice for a message that consists of the names of files.
pub fn unsent_file(command: &str, arguments: &[String]) -> Option<String> {
    let text = match command {
        "send" | "whisper" | "reply" => arguments,
        "send_to" => arguments.get(1..)?,
        _ => return None,
    };
    let first = printable(&quote(text.first()?));
    // Windows would connect to the host of a network path.
    let is_file = |word: &String| {
        !word.starts_with(r"\\") && !word.starts_with("//") && Path::new(word).exists()
    };
    text.iter().all(is_file).then(|| {
        format!(
            "`{command}` sends the name {first} as a message, not its contents. To send a file or a \
             folder, run `rs2p share --temporary {first}`"
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn advise(words: &[&str]) -> Option<String> {
        advice(&Vec::from_iter(words.iter().map(ToString::to_string)))
    }

    #[test]
    fn a_lease_is_explained_unless_the_user_knows_the_options() {
        assert!(advise(&["set", "a", "b", "10m"]).unwrap().ends_with("write --expire=10m"));
        assert_eq!(advise(&["set", "a", "10m"]), None);
        assert_eq!(advise(&["set", "a", "b", "--expire=10m"]), None);
        assert_eq!(advise(&["set", "a", "b", "10m", "--expire=1h"]), None);
    }

    #[test]
    fn only_a_message_of_nothing_but_paths_suggests_a_share() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let path = file.path().to_str().unwrap();
        assert!(advise(&["send", path]).unwrap().contains("rs2p share"));
        assert!(advise(&["send_to", "node", path, path]).is_some());
        assert_eq!(advise(&["send", "see", path]), None);
        assert_eq!(advise(&["send"]), None);
        assert_eq!(advise(&["get", path]), None);
    }
}
