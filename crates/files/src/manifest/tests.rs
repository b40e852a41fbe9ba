//! Tests of the format, of what the parser refuses, and of the index.

use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::Index;

use super::*;

const PART: u32 = Manifest::MIN_PART;
const UNIT: u64 = Manifest::HOLE_UNIT;

fn named(parent: usize, name: &str) -> Header<'_> {
    Header { parent, name: name.as_bytes(), mode: 0o755, modified: (-2, 5) }
}

/// A directory with the entries that `fill` adds.
fn folder(
    fill: impl FnOnce(&mut Builder) -> Result<usize, ManifestError>,
) -> Result<Manifest, ManifestError> {
    let mut builder = Builder::new();
    builder.directory(named(0, "top"))?;
    fill(&mut builder)?;
    builder.finish(PART)
}

fn sample() -> Manifest {
    let manifest = folder(|it| {
        let directory = it.directory(named(0, "d"))?;
        it.file(named(0, "f"), 3 * UNIT + 1, &[0..UNIT, 2 * UNIT..3 * UNIT + 1])?;
        it.link(named(directory, "l"), b"../f")
    });
    manifest.unwrap().with_hashes(&[[7; 32]])
}

#[track_caller]
fn assert_refused(result: Result<Manifest, ManifestError>, reason: &str) {
    let message = result.unwrap_err().to_string();
    assert!(message.contains(reason), "{message}");
}

fn seed(name: &str) -> Vec<u8> {
    std::fs::read(format!("{SEEDS}/{name}")).unwrap()
}

const SEEDS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/fuzz/seeds/manifest");

#[test]
fn format_1_has_these_bytes() {
    assert_eq!(sample().as_bytes()[..], seed("folder"));
    let manifest = Manifest::parse(seed("folder").into()).unwrap();
    let totals = (manifest.name(), manifest.files(), manifest.size(), manifest.stream_len());
    assert_eq!(totals, ("top", 1, 3 * UNIT + 1, UNIT));
    let paths: Vec<_> = manifest.entries().map(|entry| entry.path()).collect();
    assert_eq!(paths, [&b""[..], b"d", b"f", b"d/l"]);
    let link = manifest.entry(3);
    assert_eq!((link.kind(), link.mode()), (EntryKind::Link { target: b"../f" }, 0o755));
    #[cfg(unix)]
    assert_eq!(
        std::time::UNIX_EPOCH.duration_since(link.modified().unwrap()).unwrap().as_nanos(),
        1_999_999_995
    );
}

#[test]
fn the_seeds_of_the_fuzz_target_hold() {
    let seeds = std::fs::read_dir(SEEDS).unwrap().map(|it| std::fs::read(it.unwrap().path()));
    assert!(seeds.map(|seed| check_any(&seed.unwrap())).count() >= 3);
}

#[test]
fn bytes_are_hashed_in_parts() {
    let content = vec![1; PART as usize + 1];
    let manifest = Manifest::of_bytes("a", &content, PART).unwrap();
    let expected: [[u8; 32]; 2] = [blake3::hash(&content[1..]).into(), blake3::hash(&[1]).into()];
    assert_eq!(manifest.hashes(), expected);
    assert_eq!(manifest.part(1), (PART.into(), 1));
    assert!(Manifest::of_bytes("a", b"", PART).unwrap().hashes().is_empty());
    for size in [0, PART / 2, PART + 1, 2 * Manifest::MAX_PART] {
        assert_eq!(Manifest::of_bytes("a", b"x", size), Err(ManifestError::PartSize(size)));
    }
}

#[test]
fn parts_grow_with_the_stream() {
    let best = |size| {
        let mut builder = Builder::new();
        builder.file(named(0, "a"), size, &[]).unwrap();
        builder.best_part_size() >> 10
    };
    assert_eq!([0, 1 << 36, (1 << 36) + 1, 1 << 45].map(best), [256, 256, 512, 4096]);
}

#[test]
fn another_format_is_named() {
    assert_eq!(Manifest::parse(vec![0, 2].into()), Err(ManifestError::Format(2)));
}

#[test]
fn a_manifest_has_exactly_one_length() {
    let bytes = sample().as_bytes().clone();
    assert!((0..bytes.len()).all(|length| Manifest::parse(bytes.slice(..length)).is_err()));
    for more in [1, 32] {
        let longer = [&bytes[..], &vec![0; more]].concat();
        assert_eq!(Manifest::parse(longer.into()), Err(ManifestError::Length));
    }
    assert_refused(Builder::new().finish(PART), "cut off");
}

#[test]
fn names_that_are_paths_are_refused() {
    for name in ["", ".", "..", "a/b", "/", "../a", "a\0"] {
        assert_refused(folder(|it| it.file(named(0, name), 0, &[])), "an empty name");
        assert_refused(Manifest::of_bytes(name, b"", PART), "an empty name");
    }
}

#[test]
fn only_the_name_of_the_root_must_be_utf_8() {
    let header = Header { name: b"\xff", ..named(0, "") };
    assert_eq!(folder(|it| it.directory(header)).unwrap().entry(1).name(), b"\xff");
    let mut builder = Builder::new();
    builder.directory(header).unwrap();
    assert_refused(builder.finish(PART), "UTF-8");
}

#[test]
fn names_are_sorted_and_unique() {
    for second in ["b", "a"] {
        let both =
            |it: &mut Builder| it.link(named(0, "b"), b".").and(it.directory(named(0, second)));
        assert_refused(folder(both), "repeated or out of order");
    }
}

#[test]
fn only_earlier_directories_have_entries() {
    let below_link =
        |it: &mut Builder| it.link(named(0, "a"), b".").and(it.directory(named(1, "b")));
    assert_refused(folder(below_link), "not an earlier directory");
    assert_refused(folder(|it| it.directory(named(1, "itself"))), "not an earlier directory");
    assert_refused(folder(|it| it.directory(named(9, "later"))), "not an earlier directory");
}

#[test]
fn links_stay_within_the_root() {
    let link = |target: &str| {
        folder(|it| it.directory(named(0, "d")).and(it.link(named(1, "l"), target.as_bytes())))
    };
    for target in [".", "..", "../x/y", "l", "..."] {
        assert!(link(target).is_ok(), "{target}");
    }
    for target in ["", "/etc", "../..", "../../top", "x/..", "./x", "x//y", "x/", "../.", "x\0"] {
        assert_refused(link(target), "lead out");
    }
    let mut builder = Builder::new();
    builder.link(named(0, "root"), b".").unwrap();
    assert_refused(builder.finish(PART), "lead out");
}

#[test]
fn special_mode_bits_and_invalid_times_are_refused() {
    assert_refused(folder(|it| it.directory(Header { mode: 0o4755, ..named(0, "a") })), "mode");
    let modified = (0, 1_000_000_000);
    assert_refused(folder(|it| it.directory(Header { modified, ..named(0, "a") })), "time");
}

#[test]
fn holes_are_aligned_apart_and_within_their_file() {
    let pairs = [(0, 0), (1, UNIT), (0, 5), (UNIT, 9 * UNIT), (UNIT, 0), (0, u64::MAX)];
    let mut cases: Vec<Vec<_>> = pairs.map(|(a, b)| std::iter::once(a..b).collect()).into();
    cases.extend([vec![0..UNIT, UNIT..2 * UNIT], vec![2 * UNIT..3 * UNIT, 0..UNIT]]);
    for holes in cases {
        assert_refused(folder(|it| it.file(named(0, "a"), 4 * UNIT, &holes)), "hole");
    }
}

#[test]
fn limits_are_exact() {
    let nested = |depth, name: &str| {
        folder(|it| (0..depth).try_fold(0, |parent, _| it.directory(named(parent, name))))
    };
    assert!(nested(128, "d").is_ok() && nested(1, &"n".repeat(765)).is_ok());
    assert!(nested(16, &"n".repeat(255)).is_ok());
    assert_refused(nested(129, "d"), "more than 128 names in a path");
    assert_refused(nested(1, &"n".repeat(766)), "more than 765 bytes in a name");
    assert_refused(nested(17, &"n".repeat(240)), "more than 4095 bytes in a path");
    assert_refused(folder(|it| it.file(named(0, "a"), 1 << 45, &[])), "names and hashes");
    assert_refused(Manifest::parse(vec![0; Manifest::MAX_BYTES + 1].into()), "names and hashes");

    let patched = |at: usize, value: &[u8]| {
        let mut bytes = seed("file");
        bytes[at..at + value.len()].copy_from_slice(value);
        Manifest::parse(bytes.into())
    };
    assert_refused(patched(6, &1_000_001_u32.to_be_bytes()), "more than 1000000 files");
    assert_refused(patched(32, &u64::MAX.to_be_bytes()), "bytes in all files");
    assert_refused(patched(40, &u32::MAX.to_be_bytes()), "cut off");
}

/// A folder of files whose units are data or holes, and the file and offset of each byte of data.
fn sparse_files(files: &[(Vec<bool>, u64)]) -> (Manifest, Vec<(usize, u64)>) {
    let mut places = Vec::new();
    let manifest = folder(|it| {
        for (number, (units, tail)) in files.iter().enumerate() {
            let mut holes: Vec<Range<u64>> = Vec::new();
            for (unit, _) in (0..).zip(units).filter(|(_, is_hole)| **is_hole) {
                let start = holes.pop_if(|last| last.end == unit * UNIT).map(|last| last.start);
                holes.push(start.unwrap_or(unit * UNIT)..(unit + 1) * UNIT);
            }
            let size = units.len() as u64 * UNIT + tail;
            let index = it.file(named(0, &number.to_string()), size, &holes)?;
            let data = (0..size).filter(|at| units.get((at / UNIT) as usize) != Some(&true));
            places.extend(data.map(|at| (index, at)));
        }
        Ok(0)
    });
    (manifest.unwrap(), places)
}

proptest! {
    #[test]
    fn spans_name_the_place_of_every_byte(
        files in vec((vec(any::<bool>(), 0..4), 0..3_u64), 0..5),
        ends in any::<[Index; 2]>(),
    ) {
        let (manifest, places) = sparse_files(&files);
        prop_assert_eq!(manifest.stream_len(), places.len() as u64);
        let [a, b] = ends.map(|end| end.index(places.len() + 1));
        let mut found = Vec::new();
        for span in manifest.spans(a.min(b) as u64, a.abs_diff(b)).unwrap() {
            prop_assert_eq!(span.range.start, found.len());
            found.extend((span.offset..).take(span.range.len()).map(|at| (span.entry, at)));
        }
        prop_assert!(found == places[a.min(b)..a.max(b)]);
        prop_assert!(manifest.spans(a as u64, places.len() - a + 1).is_none());
    }

    #[test]
    fn whatever_tree_is_accepted_is_safe_and_indexed(
        entries in vec((any::<Index>(), "[ab]", proptest::option::of("(\\.\\./){0,2}([ab.]|\\.\\.)(/([ab]|\\.\\.))?")), 0..7),
    ) {
        // Each entry stays if the parser accepts it, so that deep trees come about.
        let mut kept = Vec::new();
        let build = |entries: &[(usize, &str, Option<&str>)]| folder(|it| {
            entries.iter().try_fold(0, |_, (parent, name, target)| match target {
                Some(target) => it.link(named(*parent, name), target.as_bytes()),
                None => it.directory(named(*parent, name)),
            })
        });
        for (parent, name, target) in &entries {
            kept.push((parent.index(kept.len() + 1), name.as_str(), target.as_deref()));
            if build(&kept).is_err() {
                kept.pop();
            }
        }
        let manifest = build(&kept).unwrap();
        check_any(manifest.as_bytes());
        for (index, (parent, name, _)) in (1..).zip(&kept) {
            prop_assert_eq!(manifest.child(*parent, name.as_bytes()), Some(index));
            let siblings = kept.iter().filter(|other| other.0 == *parent).count();
            let children = manifest.children(*parent);
            prop_assert!(children.contains(&index) && children.len() == siblings);
        }
    }

    #[test]
    fn damaged_manifests_are_refused_or_safe(
        changes in vec((any::<Index>(), prop_oneof![any::<u8>(), 0..3_u8, Just(b'.'), Just(b'/')]), 1..4),
    ) {
        let mut bytes = sample().as_bytes().to_vec();
        for (at, byte) in changes {
            *at.get_mut(&mut bytes) = byte;
        }
        check_any(&bytes);
    }
}

/// What the fuzz target checks, and that the parts cover the content.
fn check_any(input: &[u8]) {
    fuzzed::manifest(input);
    let Ok(manifest) = Manifest::parse(input.to_vec().into()) else { return };
    assert!(manifest.stream_len() <= manifest.size());
    let parts = manifest.stream_len().div_ceil(manifest.part_size().into());
    assert_eq!(manifest.hashes().len() as u64, parts);
}
