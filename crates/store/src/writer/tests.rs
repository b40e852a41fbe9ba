//! The writer on a disk that is full, stands still, or panics.

use super::*;
use crate::body::faulty::Disk;

struct Bench {
    directory: tempfile::TempDir,
    disk: Arc<Disk>,
    store: Arc<Store>,
}

fn bench() -> Bench {
    let directory = tempfile::tempdir().unwrap();
    let store = Arc::new(Store::open(directory.path().join("a"), "test 1").unwrap());
    Bench { directory, disk: Disk::of_this_thread(), store }
}

impl Bench {
    fn writer(&self, config: WriterConfig) -> Writer {
        Writer::start(Arc::clone(&self.store), config).unwrap()
    }

    /// A writer whose thread has one set of changes in hand, on a disk that stands still.
    fn busy_writer(&self, config: WriterConfig) -> (Writer, u64) {
        let writer = self.writer(config);
        self.disk.stand_still();
        let first = writer.write(one("first", "1")).unwrap();
        self.disk.until_someone_waits();
        (writer, first)
    }

    /// A writer that could not write this entry, on a disk that is full.
    async fn failing_writer(&self, config: WriterConfig) -> (Writer, u64) {
        let writer = self.writer(config);
        self.disk.fill();
        let first = writer.write(one("first", "1")).unwrap();
        let error = in_time(writer.saved(first)).await.unwrap_err();
        assert!(matches!(*error, StoreError::DiskFull { .. }), "{error}");
        (writer, first)
    }
}

async fn in_time<R>(wait: impl Future<Output = R>) -> R {
    tokio::time::timeout(Duration::from_secs(30), wait).await.unwrap()
}

fn one(key: &str, value: &str) -> Changes {
    let mut changes = Changes::new();
    changes.put(key, value);
    changes
}

fn briefly() -> WriterConfig {
    WriterConfig { close_within: Duration::from_millis(1), ..WriterConfig::default() }
}

#[tokio::test]
async fn what_waits_while_the_disk_is_busy_is_written_together() {
    let bench = bench();
    let (writer, first) = bench.busy_writer(WriterConfig::default());
    let numbers: Vec<_> =
        (0..100).map(|n| writer.write(one(&n.to_string(), "x")).unwrap()).collect();
    assert_eq!(bench.store.len().unwrap(), 0, "nothing shows before it is durable");
    assert_eq!(writer.get(b"99").unwrap().unwrap(), b"x", "except in the writer");
    bench.disk.go_on();
    in_time(writer.saved(first)).await.unwrap();
    for number in numbers {
        in_time(writer.saved(number)).await.unwrap();
    }
    assert_eq!(bench.store.len().unwrap(), 101);
    in_time(writer.close()).await.unwrap();
}

#[tokio::test]
async fn a_full_queue_refuses_and_has_room_again_later() {
    let bench = bench();
    let config = WriterConfig { queue_bytes: 3 * one("first", "1").bytes(), ..Default::default() };
    let (writer, _) = bench.busy_writer(config);
    writer.write(one("2", "2")).unwrap();
    let third = writer.write(one("3", "3")).unwrap();
    let refused = writer.write(one("four", "4")).unwrap_err();
    assert!(matches!(refused, Refused::QueueFull { .. }), "{refused}");
    bench.disk.go_on();
    in_time(writer.saved(third)).await.unwrap();
    let large = writer.write(one("four", &"4".repeat(1000))).unwrap();
    in_time(writer.saved(large)).await.unwrap();
}

#[test]
fn a_key_that_is_too_long_is_refused() {
    let writer = bench().writer(WriterConfig::default());
    let refused = writer.write(one(&"k".repeat(70_000), "")).unwrap_err();
    assert!(matches!(refused, Refused::TooLarge(_)), "{refused}");
}

#[tokio::test]
async fn what_a_full_disk_does_not_take_is_written_when_there_is_room() {
    let bench = bench();
    let mut before = one("before", "0");
    before.put("gone", "0");
    bench.store.write(&before).unwrap();
    let (writer, first) = bench.failing_writer(WriterConfig::default()).await;
    let mut problems = writer.problems();
    assert!(matches!(problems.borrow_and_update().as_deref(), Some(StoreError::DiskFull { .. })));

    // What is on the disk can be read, and more changes are taken.
    assert_eq!(bench.store.get(b"before").unwrap().unwrap(), b"0");
    assert_eq!(bench.store.get(b"first").unwrap(), None);
    writer.write(one("first", "2")).unwrap();
    let mut gone = Changes::new();
    let last = writer.write(gone.remove("gone").clone()).unwrap();
    assert_eq!(writer.get(b"first").unwrap().unwrap(), b"2");
    assert_eq!(writer.get(b"gone").unwrap(), None);
    in_time(writer.saved(last)).await.unwrap_err();
    assert!(!problems.has_changed().unwrap(), "the same condition is reported once");

    bench.disk.recover();
    in_time(problems.wait_for(Option::is_none)).await.unwrap();
    in_time(writer.saved(first)).await.unwrap();
    in_time(writer.saved(last)).await.unwrap();
    assert_eq!(bench.store.get(b"first").unwrap().unwrap(), b"2");
    assert_eq!(bench.store.get(b"gone").unwrap(), None);
}

#[tokio::test]
async fn who_writes_after_the_disk_has_recovered_waits_for_no_pause() {
    let bench = bench();
    let (writer, _) = bench.failing_writer(WriterConfig::default()).await;
    // Until the pauses are long.
    let mut progress = writer.shared.progress.subscribe();
    in_time(progress.wait_for(|progress| progress.attempts > 5)).await.unwrap();
    bench.disk.recover();
    let begin = tokio::time::Instant::now();
    let number = writer.write(one("second", "2")).unwrap();
    in_time(writer.saved(number)).await.unwrap();
    assert!(begin.elapsed() < retry::LONGEST_PAUSE / 2, "{:?}", begin.elapsed());
}

#[tokio::test]
async fn a_panic_in_the_database_is_survived() {
    let bench = bench();
    let writer = bench.writer(WriterConfig::default());
    bench.disk.panic();
    let number = writer.write(one("a", "b")).unwrap();
    let error = in_time(writer.saved(number)).await.unwrap_err();
    assert!(matches!(*error, StoreError::Stopped { .. }), "{error}");
    bench.disk.recover();
    let mut problems = writer.problems();
    in_time(problems.wait_for(Option::is_none)).await.unwrap();
    assert_eq!(bench.store.get(b"a").unwrap().unwrap(), b"b");
}

#[tokio::test]
async fn keys_that_come_and_go_while_nothing_can_be_written_are_not_kept() {
    let bench = bench();
    bench.store.write(&one("there", "1")).unwrap();
    let (writer, _) = bench.failing_writer(WriterConfig::default()).await;
    let mut removals = Changes::new();
    for number in 0..2 * PRUNE_ABOVE {
        removals.remove(number.to_string());
    }
    writer.write(removals.remove("there").clone()).unwrap();
    let mut progress = writer.shared.progress.subscribe();
    let attempts = progress.borrow().attempts;
    in_time(progress.wait_for(|progress| progress.attempts > attempts + 1)).await.unwrap();
    assert_eq!(writer.shared.state().len(), 2, "the first entry, and the key that is there");
    bench.disk.recover();
    let mut problems = writer.problems();
    in_time(problems.wait_for(Option::is_none)).await.unwrap();
    assert_eq!(bench.store.get(b"there").unwrap(), None);
}

#[tokio::test]
async fn closing_on_a_full_disk_reports_what_is_missing() {
    let bench = bench();
    let (writer, first) = bench.failing_writer(briefly()).await;
    writer.write(one("second", "2")).unwrap();
    let error = in_time(writer.close()).await.unwrap_err();
    assert!(matches!(*error, StoreError::Unsaved { changes: 2, .. }), "{error}");
    in_time(writer.saved(first)).await.unwrap_err();
    let refused = writer.write(one("third", "3")).unwrap_err();
    assert!(matches!(refused, Refused::Closed { .. }), "{refused}");
}

#[tokio::test]
async fn closing_gives_the_disk_time_to_recover() {
    let bench = bench();
    let (writer, _) = bench.failing_writer(WriterConfig::default()).await;
    let closing = tokio::spawn({
        let writer = writer.clone();
        async move { writer.close().await }
    });
    let mut progress = writer.shared.progress.subscribe();
    let attempts = progress.borrow().attempts;
    in_time(progress.wait_for(|progress| progress.attempts > attempts)).await.unwrap();
    bench.disk.recover();
    in_time(closing).await.unwrap().unwrap();
    assert_eq!(bench.store.get(b"first").unwrap().unwrap(), b"1");
}

#[tokio::test]
async fn closing_does_not_wait_for_ever_for_a_disk_that_stands_still() {
    let bench = bench();
    let (writer, _) = bench.busy_writer(briefly());
    let late = writer.close().await.unwrap_err();
    assert!(matches!(*late, StoreError::Unsaved { changes: 1, .. }), "{late}");
    bench.disk.go_on();
    writer.close().await.unwrap();
}

#[tokio::test]
async fn the_file_can_be_opened_again_whoever_still_has_a_handle() {
    let Bench { directory, store, .. } = bench();
    let writer = Writer::start(store, WriterConfig::default()).unwrap();
    writer.write(one("a", "1")).unwrap();
    in_time(writer.close()).await.unwrap();
    let store = Store::open(directory.path().join("a"), "test 1").unwrap();
    assert_eq!(store.get(b"a").unwrap().unwrap(), b"1");
}

#[tokio::test]
async fn an_idle_writer_makes_up_for_a_compaction_that_a_reader_has_prevented() {
    let bench = bench();
    bench.store.write(&one("large", &"x".repeat(2 << 20))).unwrap();
    bench.store.write(&one("small", "1")).unwrap();
    let remove = || bench.store.write(Changes::new().remove("large")).unwrap();
    let while_reading = |_: &[u8], _: &[u8]| std::thread::scope(|scope| drop(scope.spawn(remove)));
    bench.store.entries_of(b"small", while_reading).unwrap();
    assert!(bench.store.file_size().unwrap() > 2 << 20);
    let writer = bench.writer(WriterConfig::default());
    let mut progress = writer.shared.progress.subscribe();
    let shrunk = 200_000 + crate::current::LOG_BYTES as u64;
    in_time(progress.wait_for(|_| writer.file_size().unwrap() < shrunk)).await.unwrap();
}

#[tokio::test]
async fn a_backup_rescues_what_was_saved_from_a_disk_that_fails() {
    let bench = bench();
    bench.store.write(&one("saved", "1")).unwrap();
    let (writer, _) = bench.failing_writer(briefly()).await;
    // The thread that writes the copy has a disk of its own.
    let copy = bench.directory.path().join("copy");
    in_time(writer.backup(&copy)).await.unwrap();
    assert_eq!(Store::open(copy, "test 1").unwrap().get(b"saved").unwrap().unwrap(), b"1");
}

#[cfg(unix)]
#[tokio::test]
async fn a_file_that_is_deleted_under_the_writer_is_written_again() {
    let Bench { directory, store, .. } = bench();
    let path = directory.path().join("a");
    let writer = Writer::start(store, WriterConfig::default()).unwrap();
    let first = writer.write(one("a", "1")).unwrap();
    in_time(writer.saved(first)).await.unwrap();
    std::fs::remove_file(&path).unwrap();
    let second = writer.write(one("b", "2")).unwrap();
    in_time(writer.saved(second)).await.unwrap();
    in_time(writer.close()).await.unwrap();
    let store = Store::open(path, "test 1").unwrap();
    assert_eq!(store.get(b"a").unwrap().unwrap(), b"1");
    assert_eq!(store.get(b"b").unwrap().unwrap(), b"2");
}

#[tokio::test]
async fn a_disk_that_stands_still_fails_until_it_goes_on() {
    let bench = bench();
    let (writer, first) = bench.busy_writer(WriterConfig::default());
    let error = in_time(writer.saved(first)).await.unwrap_err();
    assert!(error.to_string().contains("has not ended within 10 s"), "{error}");
    assert!(writer.problems().borrow().is_some());
    bench.disk.go_on();
    in_time(writer.problems().wait_for(Option::is_none)).await.unwrap();
    in_time(writer.saved(first)).await.unwrap();
}
