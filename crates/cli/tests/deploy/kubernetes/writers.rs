//! Applications that keep writing new keys through the service.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use super::cluster::Endpoints;
use crate::https::Https;
use crate::sandbox::until;

const WRITERS: usize = 4;
/// Between two writes of one writer. It bounds the load, and the number of keys to read back.
const PAUSE: Duration = Duration::from_millis(50);

pub(super) struct Writers {
    shared: Arc<Shared>,
    threads: Vec<JoinHandle<()>>,
}

struct Shared {
    endpoints: Endpoints,
    acknowledged: Mutex<Vec<String>>,
    stop: AtomicBool,
}

impl Writers {
    pub(super) fn start(endpoints: Endpoints) -> Self {
        let shared =
            Arc::new(Shared { endpoints, acknowledged: Mutex::default(), stop: false.into() });
        let start = |writer| {
            let shared = shared.clone();
            thread::spawn(move || shared.write(writer))
        };
        let threads = (0..WRITERS).map(start).collect();
        Self { shared, threads }
    }

    /// Waits for enough further writes to reach all ranges of the ring.
    pub(super) fn await_progress(&self) {
        let count = || self.shared.acknowledged.lock().unwrap().len();
        let wanted = count() + 40;
        until("acknowledged writes", || match count() {
            count if count < wanted => Err(format!("{count} of {wanted}")),
            _ => Ok(()),
        });
    }

    /// Stops writing, and reads every acknowledged key.
    pub(super) fn verify(self) {
        self.shared.stop.store(true, Ordering::Relaxed);
        self.threads.into_iter().for_each(|thread| thread.join().unwrap());
        let (shared, keys) = (&self.shared, self.shared.acknowledged.lock().unwrap());
        thread::scope(|scope| {
            for keys in keys.chunks(keys.len().div_ceil(WRITERS)) {
                scope.spawn(move || {
                    keys.iter().enumerate().for_each(|(turn, key)| shared.read(turn, key));
                });
            }
        });
        println!("read {} acknowledged writes", keys.len());
    }
}

impl Shared {
    fn read(&self, turn: usize, key: &str) {
        let server = self.server(turn).unwrap();
        let answer = until(key, || match server.send(&format!("GET /v1/kv/{key}"), &[], "") {
            Ok(response) if response.status < 500 => Ok((response.status, response.text())),
            other => Err(format!("{other:?}")),
        });
        assert_eq!(answer, (200, format!("value of {key}")), "an acknowledged write is lost");
    }

    fn write(&self, writer: usize) {
        for turn in (0..).take_while(|_| !self.stop.load(Ordering::Relaxed)) {
            let key = format!("{writer}/{turn}");
            let (put, value) = (format!("PUT /v1/kv/{key}"), format!("value of {key}"));
            if self.server(writer + turn).is_some_and(|it| it.expect(200, &put, &value).is_ok()) {
                self.acknowledged.lock().unwrap().push(key);
            }
            thread::sleep(PAUSE);
        }
    }

    fn server(&self, turn: usize) -> Option<Https> {
        self.endpoints.lock().unwrap().values().cycle().nth(turn % 12).cloned()
    }
}
