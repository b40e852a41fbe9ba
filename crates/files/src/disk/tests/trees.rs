//! What is shared arrives as it was, at the place that the user expects.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt as _;
use std::time::{Duration, UNIX_EPOCH};

use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::{Index, select};

use super::*;

#[test]
fn a_folder_arrives_with_its_modes_times_links_and_empty_entries() {
    let place = Place::new();
    let from = sample(&place);
    let stored = fetch(&from, &place.at("new/got")).unwrap();
    assert_eq!(
        (&stored.path, &stored.real_path, stored.renamed),
        (&place.at("new/got"), &stored.path, 0)
    );
    assert_eq!(snapshot(&stored.path), snapshot(&from.path));
    assert_eq!(place.names("new"), ["got"]);
    let length = from.manifest.stream_len() as usize;
    assert!(read(&*stored.source, 0, length).unwrap() == read(&*from.source, 0, length).unwrap());
}

#[test]
fn holes_stay_holes_and_are_not_in_the_stream() {
    let place = Place::new();
    write_sparse(&place.at("disk"), (1 << 30) + 7, &[(5, b"a"), (1 << 29, b"b")]);
    let from = scanned(&place.at("disk"));
    assert!(from.manifest.stream_len() <= 8 << 20, "{}", from.manifest.stream_len());
    let got = File::open(fetch(&from, &place.at("got")).unwrap().path).unwrap();
    assert_eq!(got.metadata().unwrap().len(), (1 << 30) + 7);
    assert!(got.metadata().unwrap().blocks() * 512 <= 64 << 20);
    let mut bytes = [9; 3];
    got.read_exact_at(&mut bytes, (1 << 29) - 1).unwrap();
    assert_eq!(&bytes, b"\0b\0");
}

#[test]
fn many_small_files_share_a_part() {
    let place = Place::new();
    (0..100).for_each(|number| {
        drop(place.write(format!("many/{}/{number}", number % 3), noise(number, 99)))
    });
    let from = scanned(&place.at("many"));
    assert_eq!((from.manifest.files(), from.manifest.hashes().len()), (100, 1));
    // To finish would sync the whole disk, which takes long on a busy machine.
    assert_eq!(fill(&mut *sink(&from.manifest, &place.at("got")), &from), 1);
    assert_eq!(fs::read(place.staging().join("content/2/98")).unwrap(), noise(98, 99));
}

#[test]
fn in_a_directory_the_result_gets_its_name_or_a_number() {
    let place = Place::new();
    let from = scanned(&place.write("a: b.txt", "new"));
    assert_eq!(fetch(&from, &place.at("in/")).unwrap().path, place.at("in/a: b.txt"));
    place.write("in/a: b.txt", "old");
    for _ in 0..2 {
        assert_eq!(fetch(&from, &place.at("in")).unwrap().path, place.at("in/a: b (2).txt"));
    }
    assert_eq!(place.names("in"), ["a: b (2).txt", "a: b.txt"]);
    assert_eq!(fs::read(place.at("in/a: b.txt")).unwrap(), b"old");
}

#[test]
fn only_an_exact_copy_is_complete() {
    let place = Place::new();
    let from = sample(&place);
    fn patch(path: &Path, offset: u64) {
        chmod(path, 0o644);
        File::options().write(true).open(path).unwrap().write_all_at(b"xx", offset).unwrap();
    }
    let changes: [fn(&Path); 7] = [
        |got| patch(&got.join("fixed/large"), 599_990),
        |got| patch(&got.join("fixed/sparse"), 9),
        |got| patch(&got.join("empty"), 0),
        |got| chmod(&got.join("run.sh"), 0o644),
        |got| fs::write(got.join("logs/more"), "").unwrap(),
        |got| fs::rename(got.join("logs"), got.join("other")).unwrap(),
        |got| {
            fs::remove_file(got.join("fixed/link")).unwrap();
            symlink("large", got.join("fixed/link")).unwrap();
        },
    ];
    for (number, change) in changes.into_iter().enumerate() {
        let to = place.at(format!("{number}/"));
        let got = fetch(&from, &to).unwrap().path;
        chmod(&got, 0o755);
        chmod(&got.join("fixed"), 0o755);
        assert!(matches!(open(&from.manifest, &to), Ok(Opened::Complete(it)) if it.path == got));
        change(&got);
        assert!(matches!(open(&from.manifest, &to), Ok(Opened::Resumed(_))), "{number}");
    }
}

#[derive(Clone, Debug)]
enum Node {
    Directory,
    File { size: u64, data: Vec<(Index, usize)> },
    Link(&'static str),
}

fn node() -> impl Strategy<Value = Node> {
    let size = select(vec![0, 1, 4095, 4096, 4097, 70_000, 1 << 18, 300_000]);
    let data = vec((any::<Index>(), select(vec![1, 5000, 300_000])), 0..3);
    prop_oneof![
        2 => Just(Node::Directory),
        3 => (size, data).prop_map(|(size, data)| Node::File { size, data }),
        1 => select(vec![".", "a", "A/a", "none"]).prop_map(Node::Link),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(24))]

    #[test]
    fn any_tree_arrives_as_it_was(
        nodes in vec(
            (
                any::<Index>(),
                select(vec![&b"a"[..], b"A", b".a", b"a b.", b"\n\\:*", b"\xc3\xa9", b"e\xcc\x81", b"\xff", b"nul"]),
                node(),
                select(vec![0o500, 0o600, 0o700, 0o444, 0o755]),
                any::<(u32, u16)>(),
            ),
            0..12,
        ),
    ) {
        let place = Place::new();
        let mut directories = vec![place.write("top/first", "1").with_file_name("")];
        let mut made = Vec::new();
        for (parent, name, node, mode, time) in nodes {
            let path = parent.get(&directories).join(OsStr::from_bytes(name));
            // Some file systems refuse some of the names.
            if File::create_new(&path).and_then(|_| fs::remove_file(&path)).is_err() {
                continue;
            }
            match node {
                Node::Directory => {
                    fs::create_dir(&path).unwrap();
                    directories.push(path.clone());
                    made.push((path, mode | 0o500, time));
                }
                Node::File { size, data } => {
                    let bytes = noise(time.1 as u8, size as usize + 1);
                    let ranges = data.iter().map(|(at, length)| (at.index(bytes.len()), *length));
                    let data: Vec<_> = ranges
                        .map(|(at, length)| (at as u64, &bytes[at..(at + length).min(size as usize)]))
                        .collect();
                    write_sparse(&path, size, &data);
                    made.push((path, mode, time));
                }
                Node::Link(target) => symlink(target, &path).unwrap(),
            }
        }
        for (path, mode, (seconds, nanos)) in made {
            let time = UNIX_EPOCH + Duration::new((seconds / 2).into(), nanos.into());
            File::open(&path).unwrap().set_modified(time).unwrap();
            chmod(&path, mode);
        }
        let from = scanned(&place.at("top"));
        let stored = fetch(&from, &place.at("in/")).unwrap();
        prop_assert_eq!((from.skipped.total(), stored.renamed), (0, 0));
        prop_assert_eq!(snapshot(&stored.path), snapshot(&from.path));
        prop_assert!(matches!(open(&from.manifest, &place.at("in")), Ok(Opened::Complete(_))));
        prop_assert_eq!(place.names("in"), ["top"]);
    }
}
