//! The patterns that leave paths out of a share.

use std::ops::Range;
use std::path::Path;

#[derive(Clone, Debug)]
pub(super) struct Pattern {
    /// As the user has written it.
    pub(super) text: String,
    /// All that it can mean, with `*` as the only special character.
    forms: Vec<String>,
}

impl Pattern {
    pub(super) fn plain(text: &str) -> Self {
        Self { text: text.trim().to_owned(), forms: vec![text.trim().to_owned()] }
    }

    /// Splits at the commas outside braces. Each part also matches what the whole list names.
    pub(super) fn list(list: &str) -> Vec<Self> {
        let (whole, groups) = (expand(list.trim()), groups(list));
        let commas = list.match_indices(',').map(|it| it.0);
        let ends = commas.filter(|at| !groups.iter().any(|it| it.contains(at))).chain([list.len()]);
        let mut start = 0;
        let part = |end| {
            let text = list[std::mem::replace(&mut start, end + 1)..end].trim();
            let mut forms = expand(text);
            if text != list.trim() {
                forms.extend(whole.iter().take(MAX_WHOLE).cloned());
            }
            Self { text: text.to_owned(), forms }
        };
        ends.map(part).collect()
    }

    /// Whether some of its alternatives are not applied.
    pub(super) fn is_too_large(&self) -> bool {
        self.forms.len() > MAX_FORMS
    }

    pub(super) fn excludes(&self, path: &Path) -> bool {
        self.forms.iter().any(|form| {
            let mut names = path.iter().rev().map(|it| it.to_string_lossy());
            let mut wanted = form
                .rsplit(std::path::is_separator)
                .filter(|it| !["", "."].contains(it))
                .peekable();
            wanted.peek().is_some()
                && wanted.all(|it| names.next().is_some_and(|name| matches(it, &name)))
        })
    }
}

/// The text itself, and what its braces stand for. It stops above [`MAX_FORMS`].
fn expand(text: &str) -> Vec<String> {
    let mut forms = vec![text.to_owned()];
    for next in 0..MAX_FORMS {
        let Some(form) = forms.get(next).cloned() else { break };
        let Some(group) = groups(&form).into_iter().next() else { continue };
        let (before, after) = (&form[..group.start - 1], &form[group.end + 1..]);
        let choices = form[group].split(',').take(MAX_FORMS + 1 - forms.len());
        forms.extend(choices.map(|it| format!("{before}{}{after}", it.trim())));
    }
    forms
}

/// The insides of the pairs of braces that contain a comma, inner ones first.
fn groups(text: &str) -> Vec<Range<usize>> {
    let (mut open, mut groups) = (Vec::new(), Vec::new());
    for (at, brace) in text.match_indices(['{', '}']) {
        if brace == "{" {
            open.push(at + 1);
        } else if let Some(start) = open.pop().filter(|it| text[*it..at].contains(',')) {
            groups.push(start..at);
        }
    }
    groups
}

fn matches(pattern: &str, name: &str) -> bool {
    let mut parts = pattern.split('*');
    let (Some(first), Some(last)) = (parts.next(), parts.next_back()) else {
        return pattern == name;
    };
    let middle = name.strip_prefix(first).and_then(|it| it.strip_suffix(last));
    middle.and_then(|it| parts.try_fold(it, |rest, part| Some(rest.split_once(part)?.1))).is_some()
}

const MAX_FORMS: usize = 1_024;

/// Forms of a list as one name. The groups of unrelated patterns multiply there.
const MAX_WHOLE: usize = 16;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_list_excludes_its_parts_their_alternatives_and_its_own_name() {
        for (list, excluded, kept) in [
            ("a,b", &["a", "b", "a,b"][..], "ab"),
            ("Doe, J.pdf", &["Doe, J.pdf"], "Roe, J.pdf"),
            ("*.{key,pem,txt},c", &["a.key", "a.txt", "c", "a.{key,pem,txt}"], "pem"),
            ("{a,b{1,2}}/x{,~}", &["a/x", "b2/x~"], "b/x"),
            ("{id},},{a,b", &["{id}", "}", "{a", "b"], "id"),
        ] {
            let excludes =
                |path: &&str| Pattern::list(list).iter().any(|it| it.excludes(path.as_ref()));
            assert!(excluded.iter().all(excludes) && !excludes(&kept), "{list}");
        }
        assert!(Pattern::list(&"{a,b}".repeat(40))[0].is_too_large());
    }
}
