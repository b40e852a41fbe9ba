//! Names and links on file systems that cannot hold all of them.

use rs2p_fs::Folding;

use super::*;
use crate::disk::layout::Layout;
use crate::disk::rules::Rules;
use crate::disk::sink::DiskSink;
use crate::disk::staging::Staging;

const FAT: Rules = Rules {
    folding: Folding::Case,
    has_windows_names: true,
    needs_utf8: true,
    has_links: false,
    has_holes: false,
};

/// Writes out a manifest without data at `got`, as if its file system had these rules.
fn write_out(place: &Place, manifest: Arc<Manifest>, rules: Rules) -> Stored {
    let to = place.at("got");
    let staging = Staging::open(Staging::path_for(&to, &manifest), &to).unwrap();
    let sink = DiskSink::new(staging, Layout::new(manifest, rules), place.at(""), vec![to], None);
    Box::new(sink.unwrap()).finish().unwrap()
}

#[test]
fn names_that_fit_stay_and_the_others_get_free_ones() {
    let place = Place::new();
    let names = [&b".. "[..], b"..\\up", b"A", b"C:", b"a", b"a?", b"a_", b"nul", b"\xff"];
    let manifest =
        invented("top", |it| names.iter().try_fold(0, |_, name| it.file(named(0, name), 0, &[])));
    assert_eq!(write_out(&place, manifest, FAT).renamed, 7);
    let expected = [".._up", "A", "C_", "_", "_nul", "a (2)", "a_", "a_ (2)", "\u{fffd}"];
    assert_eq!(place.names("got"), expected);
}

#[test]
fn a_name_that_is_too_long_here_is_cut() {
    let place = Place::new();
    let name = format!("{}.txt", "\u{65e5}".repeat(252));
    let manifest = invented("top", |it| it.file(named(0, &name), 0, &[]));
    assert_eq!(sink(&manifest, &place.at("got")).finish().unwrap().renamed, 1);
    assert_eq!(place.names("got"), [format!("{}.txt", "\u{65e5}".repeat(65))]);
    assert!(
        matches!(open(&manifest, &place.at("got")), Ok(Opened::Complete(it)) if it.renamed == 1)
    );
}

fn with_links() -> Arc<Manifest> {
    invented("top", |it| {
        let directory = it.directory(named(0, "d?"))?;
        it.link(named(0, "loop"), b"loop/x")?;
        it.link(named(0, "out"), b"..\\..\\x/C:")?;
        it.link(named(0, "short"), b"d?")?;
        it.file(named(directory, "F"), 0, &[])?;
        it.file(named(directory, "f"), 0, &[])?;
        it.link(named(directory, "link"), b"../short/f")
    })
}

#[test]
fn links_lead_to_the_new_names_and_never_out() {
    let place = Place::new();
    write_out(&place, with_links(), Rules { has_links: true, ..FAT });
    let target = |link| fs::read_link(place.at("got").join(link)).unwrap();
    let expected = ["d_", "../short/f (2)", ".._.._x/C_", "loop/x"].map(PathBuf::from);
    assert_eq!(["short", "d_/link", "out", "loop"].map(target), expected);
}

#[test]
fn where_there_are_no_links_a_file_holds_the_target() {
    let place = Place::new();
    assert_eq!(write_out(&place, with_links(), FAT).renamed, 6);
    assert_eq!(place.names("got"), ["d_", "loop.symlink", "out.symlink", "short.symlink"]);
    assert_eq!(fs::read(place.at("got/short.symlink")).unwrap(), b"d_");
}
