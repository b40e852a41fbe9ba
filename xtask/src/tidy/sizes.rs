//! The manual stays short enough for a newcomer to finish.

use super::Finding;
use crate::workspace::Workspace;

/// The most bytes of the pages for users, and of all pages.
const MAX_FOR_USERS: usize = 220_000;
const MAX_IN_ALL: usize = 430_000;

/// The pages for implementers and contributors.
const INTERNAL: &[&str] = &[
    "docs/api-map.md",
    "docs/architecture.md",
    "docs/protocol/",
    "docs/scenarios.md",
    "docs/simulation.md",
    "docs/store.md",
];

pub(super) fn check(workspace: &Workspace) -> Vec<Finding> {
    let files = workspace.files();
    let pages = files.iter().filter(|file| file.starts_with("docs/") && file.ends_with(".md"));
    check_sizes(pages.map(|page| (page.as_str(), workspace.text(page).unwrap_or_default().len())))
}

fn check_sizes<'a>(pages: impl IntoIterator<Item = (&'a str, usize)>) -> Vec<Finding> {
    let (mut for_users, mut in_all) = (0, 0);
    for (page, size) in pages {
        in_all += size;
        if !INTERNAL.iter().any(|start| page.starts_with(start)) {
            for_users += size;
        }
    }
    let mut findings = Vec::new();
    for (part, size, limit) in
        [("the pages for users", for_users, MAX_FOR_USERS), ("all pages", in_all, MAX_IN_ALL)]
    {
        if size > limit {
            let what = format!("{part} have {size} bytes, over {limit}: move details to rustdoc");
            findings.push(Finding::new("docs/SUMMARY.md", 1, what));
        }
    }
    findings
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn internal_pages_count_only_towards_the_whole() {
        let found = |users: usize, internal: usize| {
            check_sizes([("docs/a.md", users), ("docs/protocol/a.md", internal)]).len()
        };
        assert_eq!(found(MAX_FOR_USERS, MAX_IN_ALL - MAX_FOR_USERS), 0);
        assert_eq!(found(MAX_FOR_USERS + 1, 0), 1);
        assert_eq!(found(1, MAX_IN_ALL), 1);
    }
}
