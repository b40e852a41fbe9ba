//! Extracts the commands from the code blocks of a page.

/// A command of a page.
#[derive(Debug, PartialEq)]
pub(super) struct Step {
    pub(super) line: usize,
    pub(super) place: Place,
    pub(super) command: String,
    /// The transcript shows an error as its result.
    pub(super) fails: bool,
}

/// Where the reader enters a command.
#[derive(Debug, PartialEq)]
pub(super) enum Place {
    Shell,
    /// The prompt of the node that was started last.
    Prompt,
}

/// The commands below each heading.
pub(super) fn sections(page: &str) -> Vec<Vec<Step>> {
    let mut sections: Vec<Vec<Step>> = vec![Vec::new()];
    let mut language = None;
    let mut lines = page.lines().zip(1..);
    while let Some((text, line)) = lines.next() {
        if let Some(name) = text.trim_start().strip_prefix("```") {
            language = language.is_none().then_some(name);
            continue;
        }
        let Some(language) = language else {
            if text.starts_with('#') {
                sections.push(Vec::new());
            }
            continue;
        };
        let steps = sections.last_mut().unwrap();
        let mut add = |place, command: &str| {
            steps.push(Step { line, place, command: command.to_owned(), fails: false });
        };
        match language {
            "sh" => {
                let mut command = text.split(" # ").next().unwrap().trim().to_owned();
                if command.ends_with("; do") {
                    while !command.ends_with("done") {
                        command = format!("{command}\n{}", lines.next().unwrap().0);
                    }
                }
                if !command.is_empty() && !command.starts_with('#') {
                    add(Place::Shell, &command);
                }
            }
            "text" => match text.split_once(' ') {
                Some(("$", command)) => add(Place::Shell, command),
                Some((">", command)) => add(Place::Prompt, command),
                Some(("error:" | "wrong", _)) => {
                    if let Some(step) = steps.last_mut().filter(|step| line - step.line <= 2) {
                        step.fails = true;
                    }
                }
                _ => {}
            },
            "ini" => {
                if let Some(command) = text.strip_prefix("ExecStart=") {
                    add(Place::Shell, command);
                }
            }
            // `http::manual` runs these as one script.
            "bash" => {}
            "json" | "python" | "rust" | "rust,ignore" | "toml" | "yaml" => {}
            other => panic!("line {line}: cannot find the commands in a block of `{other}`"),
        }
    }
    sections.retain(|steps| !steps.is_empty());
    sections
}

#[test]
fn commands_are_found_in_scripts_and_transcripts() {
    let page =
        "# A\n```sh\n# why\na b # c\nd; do\n e\ndone\n```\n# B\n```text\n$ f\n> g\nerror: h\n```";
    let sections = sections(page);
    let found = |index: usize| -> Vec<_> {
        sections[index].iter().map(|step| (step.line, &*step.command, step.fails)).collect()
    };
    assert_eq!(found(0), [(4, "a b", false), (5, "d; do\n e\ndone", false)]);
    assert_eq!(found(1), [(11, "f", false), (12, "g", true)]);
}
