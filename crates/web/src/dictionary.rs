//! The dictionary as pages use it.

use std::cell::{Cell, RefCell};
use std::rc::{Rc, Weak};

use js_sys::{Date, Function, Promise, Reflect, Uint8Array};
use rs2p_base::{Endpoint, Identity, NetworkKey, Time};
use rs2p_mesh::{MeshEvent, MeshInit, NodeEvent};
use rs2p_sync::{Replica, SyncConfig, SyncEvent};
use wasm_bindgen::closure::Closure;
use wasm_bindgen::prelude::wasm_bindgen;
use wasm_bindgen::{JsCast as _, JsError, JsValue};
use web_sys::{BinaryType, CloseEvent, MessageEvent, WebSocket};

use crate::client::{Action, Client};
use crate::values::{from_js, to_js};

#[wasm_bindgen]
extern "C" {
    #[wasm_bindgen(js_name = setTimeout)]
    fn set_timeout(act: &Closure<dyn FnMut()>, millis: f64) -> JsValue;
    #[wasm_bindgen(js_name = clearTimeout)]
    fn clear_timeout(timer: &JsValue);
}

/// A dictionary that this page shares with all nodes of a network.
///
/// It connects by itself, and again whenever the connection is lost. Keys are texts. Values are what JSON can
/// express, `Uint8Array`, `Date`, and integers of 64 bits as `BigInt`.
#[wasm_bindgen]
pub struct Dictionary {
    shared: Rc<Shared>,
}

struct Shared {
    client: RefCell<Client<Replica>>,
    url: String,
    identity: Identity,
    socket: RefCell<Option<Socket>>,
    timer: RefCell<Option<Timer>>,
    on_update: RefCell<Option<Function>>,
    on_connection: RefCell<Option<Function>>,
    /// The functions that resolve and reject each promise of `ready`.
    waiting: RefCell<Vec<(Function, Function)>>,
    is_connected: Cell<bool>,
    is_closed: Cell<bool>,
}

#[wasm_bindgen]
impl Dictionary {
    /// Opens a dictionary, and connects to a node of its network at a URL such as `ws://127.0.0.1:8080`.
    ///
    /// Options, all of which can be left out:
    /// - `network`: the name of the network, as in `--subnet`. Default: `sync`.
    /// - `key`: the key of the network, the content of its file. Default: none.
    /// - `leasing`: whether a write closes its key to others for a while, as on all nodes. Default: `true`.
    /// - `identity`: what `identity` of a former page returned, for the same id and leases. Default: a new one.
    #[wasm_bindgen(constructor)]
    pub fn new(url: String, options: JsValue) -> Result<Dictionary, JsError> {
        let option = |name: &str| match options.is_object() {
            true => Reflect::get(&options, &name.into()).unwrap_or_default(),
            false => JsValue::UNDEFINED,
        };
        let text = |name: &str| option(name).as_string();
        let key = text("key").map(|key| key.parse::<NetworkKey>()).transpose()?;
        let identity = match text("identity") {
            Some(secret) => {
                let secret = hex::decode(secret).ok().and_then(|secret| secret.try_into().ok());
                let wrong = || JsError::new("`identity` has 64 hexadecimal digits");
                Identity::from_secret(secret.ok_or_else(wrong)?)
            }
            None => Identity::generate().map_err(|error| JsError::new(&error.to_string()))?,
        };
        let mut seed = [0; 8];
        getrandom::fill(&mut seed).map_err(|error| JsError::new(&error.to_string()))?;
        let server = endpoint(&url).ok_or_else(|| {
            JsError::new("the URL has to begin with ws:// or wss://, and to name a host")
        })?;
        let leasing = option("leasing").as_bool().unwrap_or(true);
        let encryption = if key.is_some() { "noise" } else { "Plaintext" };
        let subnet = text("network").unwrap_or_else(|| "sync".to_owned());
        let mut init = MeshInit::new("", server.clone(), u64::from_le_bytes(seed));
        init.network = Replica::network(&subnet, encryption, leasing);
        let sync = Replica::new(SyncConfig { leasing, ..SyncConfig::default() });
        let client = Client::new(init, sync, server, identity.clone(), key);
        let shared = Rc::new(Shared {
            client: RefCell::new(client),
            url,
            identity,
            socket: RefCell::default(),
            timer: RefCell::default(),
            on_update: RefCell::default(),
            on_connection: RefCell::default(),
            waiting: RefCell::default(),
            is_connected: Cell::default(),
            is_closed: Cell::default(),
        });
        *shared.timer.borrow_mut() = Some(Timer::new(Rc::downgrade(&shared)));
        shared.run();
        Ok(Self { shared })
    }

    /// Resolves when the page has received the dictionary. It keeps waiting while the page is offline, and is rejected
    /// by `close`.
    #[wasm_bindgen(unchecked_return_type = "Promise<void>")]
    pub fn ready(&self) -> Promise {
        let waiting = &self.shared.waiting;
        let promise =
            Promise::new(&mut |resolve, reject| waiting.borrow_mut().push((resolve, reject)));
        self.shared.settle();
        promise
    }

    /// The value of a key; `undefined` if there is none.
    ///
    /// Throws an error if the page does not have the key and may lack it, as it does until it is `ready`.
    pub fn get(&self, key: &str) -> Result<JsValue, JsError> {
        match self.shared.client.borrow().protocol().get(key) {
            Some(value) => Ok(to_js(&value)),
            None => self.check_whole().map(|()| JsValue::UNDEFINED),
        }
    }

    /// All keys, in order. Throws an error if the page may lack some, as it does until it is `ready`.
    pub fn keys(&self) -> Result<Vec<String>, JsError> {
        self.check_whole().map(|()| self.local_keys())
    }

    /// The keys that the page has, in order, even if it may lack others.
    #[wasm_bindgen(js_name = localKeys)]
    pub fn local_keys(&self) -> Vec<String> {
        let keys = self.shared.client.borrow().protocol().keys();
        keys.iter().map(|key| String::from_utf8_lossy(key).into_owned()).collect()
    }

    /// Sets a key. Other nodes get the value at once, or when there is a connection again.
    ///
    /// Throws an error if another node has a lease of the key, or if the value would not come back as it is.
    pub fn set(&self, key: &str, value: &JsValue) -> Result<(), JsError> {
        let value = from_js(value)?;
        self.write(|sync, cx| sync.set(cx, key, value))
    }

    /// Deletes a key. Throws an error if the page does not have it, or if another node has a lease of it.
    pub fn delete(&self, key: &str) -> Result<(), JsError> {
        if !self.shared.client.borrow().protocol().contains(key) {
            self.check_whole()?;
        }
        self.write(|sync, cx| sync.del(cx, key))
    }

    /// Whether there is a connection at the moment.
    #[wasm_bindgen(getter)]
    pub fn connected(&self) -> bool {
        self.shared.client.borrow().is_connected()
    }

    /// The secret key of this node, for the option `identity` of a later page. Keep it secret: anyone who
    /// has it can use the id of this node.
    #[wasm_bindgen(getter)]
    pub fn identity(&self) -> String {
        hex::encode(self.shared.identity.to_secret())
    }

    /// Is called with the key and the new value of each change, of this page or of others. The value is
    /// `undefined` if the key was deleted.
    #[wasm_bindgen(setter)]
    pub fn set_onupdate(&self, call: Option<Function>) {
        *self.shared.on_update.borrow_mut() = call;
    }

    /// Is called with `true` when there is a connection, and with `false` when it is lost.
    #[wasm_bindgen(setter)]
    pub fn set_onconnection(&self, call: Option<Function>) {
        *self.shared.on_connection.borrow_mut() = call;
    }

    /// Ends the connection for good.
    pub fn close(&self) {
        self.shared.is_closed.set(true);
        self.shared.hang_up();
        self.shared.run();
    }

    fn check_whole(&self) -> Result<(), JsError> {
        match self.shared.client.borrow().protocol().gap() {
            Some(gap) => Err(JsError::new(&format!(
                "the answer is not known: {gap}. Await ready(), or list what the page has with localKeys()"
            ))),
            None => Ok(()),
        }
    }

    fn write<E: std::error::Error>(
        &self,
        write: impl FnOnce(&mut Replica, &mut rs2p_mesh::Context<'_, Replica>) -> Result<(), E>,
    ) -> Result<(), JsError> {
        let written = self.shared.client.borrow_mut().with(now(), write);
        self.shared.run();
        Ok(written?)
    }
}

impl Drop for Dictionary {
    fn drop(&mut self) {
        self.close();
    }
}

impl Shared {
    /// Does what the node wants done.
    fn run(self: &Rc<Self>) {
        while !self.is_closed.get() {
            let action = self.client.borrow_mut().poll(now());
            let Some(action) = action else { break };
            match action {
                Action::Open => self.dial(),
                Action::Send(bytes) => {
                    if let Some(socket) = &*self.socket.borrow() {
                        // If it fails, the end of the connection is reported next.
                        let _ = socket.socket.send_with_u8_array(&bytes);
                    }
                }
                Action::Close => self.hang_up(),
                Action::Event(event) => self.tell(&event),
            }
        }
        self.set_timer();
        self.settle();
    }

    /// Ends the waits of `ready` if they are over.
    fn settle(&self) {
        let serves = self.client.borrow().protocol().serves();
        if !serves && !self.is_closed.get() {
            return;
        }
        for (resolve, reject) in self.waiting.take() {
            // Neither function throws.
            let _ = match serves {
                true => resolve.call0(&JsValue::NULL),
                false => {
                    reject.call1(&JsValue::NULL, &JsError::new("the dictionary is closed").into())
                }
            };
        }
    }

    fn tell(&self, event: &NodeEvent<SyncEvent>) {
        let (key, value) = match event {
            NodeEvent::Protocol(SyncEvent::Update { key, value, .. }) => {
                (key, to_js(&value.to_value()))
            }
            NodeEvent::Protocol(SyncEvent::Delete { key, .. }) => (key, JsValue::UNDEFINED),
            NodeEvent::Mesh(MeshEvent::Connected(_) | MeshEvent::Disconnected { .. }) => {
                let is_connected = self.client.borrow().is_connected();
                if self.is_connected.replace(is_connected) != is_connected {
                    call(&self.on_connection, &[is_connected.into()]);
                }
                return;
            }
            _ => return,
        };
        call(&self.on_update, &[String::from_utf8_lossy(key).as_ref().into(), value]);
    }

    fn dial(self: &Rc<Self>) {
        match Socket::open(&self.url, Rc::downgrade(self)) {
            Ok(socket) => *self.socket.borrow_mut() = Some(socket),
            Err(_) => self.client.borrow_mut().closed(now(), "the browser refuses to connect"),
        }
    }

    fn hang_up(&self) {
        *self.socket.borrow_mut() = None;
    }

    fn set_timer(&self) {
        let deadline = self.client.borrow().poll_timeout();
        let deadline = deadline.filter(|_| !self.is_closed.get());
        if let Some(timer) = &mut *self.timer.borrow_mut() {
            timer.set(deadline);
        }
    }
}

/// Calls a function of the page. What it throws is its own matter.
fn call(function: &RefCell<Option<Function>>, arguments: &[JsValue]) {
    let function = function.borrow().clone();
    if let Some(function) = function {
        let _ = function.apply(&JsValue::NULL, &arguments.iter().collect());
    }
}

/// A call at the next deadline of the node.
struct Timer {
    act: Closure<dyn FnMut()>,
    id: JsValue,
}

impl Timer {
    fn new(shared: Weak<Shared>) -> Self {
        let act = Closure::new(move || {
            if let Some(shared) = shared.upgrade() {
                shared.client.borrow_mut().handle_timeout(now());
                shared.run();
            }
        });
        Self { act, id: JsValue::UNDEFINED }
    }

    fn set(&mut self, deadline: Option<Time>) {
        clear_timeout(&self.id);
        if let Some(deadline) = deadline {
            let wait = deadline.since(now()).as_millis().max(1) as f64;
            self.id = set_timeout(&self.act, wait);
        }
    }
}

/// A connection. Dropping it closes it.
struct Socket {
    socket: WebSocket,
    _opened: Closure<dyn FnMut()>,
    _message: Closure<dyn FnMut(MessageEvent)>,
    _closed: Closure<dyn FnMut(CloseEvent)>,
}

impl Socket {
    fn open(url: &str, shared: Weak<Shared>) -> Result<Self, JsValue> {
        let socket = WebSocket::new(url)?;
        socket.set_binary_type(BinaryType::Arraybuffer);
        let on = {
            let shared = shared.clone();
            move |act: &dyn Fn(&mut Client<Replica>)| {
                if let Some(shared) = shared.upgrade() {
                    act(&mut shared.client.borrow_mut());
                    shared.run();
                }
            }
        };
        let opened = Closure::new({
            let on = on.clone();
            move || on(&|client| client.opened(now()))
        });
        let message = Closure::new({
            let on = on.clone();
            move |event: MessageEvent| {
                let bytes = Uint8Array::new(&event.data()).to_vec();
                on(&|client| client.received(now(), &bytes));
            }
        });
        let closed = Closure::new(move |event: CloseEvent| {
            let reason = format!("the WebSocket was closed (code {})", event.code());
            on(&|client| client.closed(now(), &reason));
        });
        socket.set_onopen(Some(opened.as_ref().unchecked_ref()));
        socket.set_onmessage(Some(message.as_ref().unchecked_ref()));
        socket.set_onclose(Some(closed.as_ref().unchecked_ref()));
        Ok(Self { socket, _opened: opened, _message: message, _closed: closed })
    }
}

impl Drop for Socket {
    fn drop(&mut self) {
        self.socket.set_onopen(None);
        self.socket.set_onmessage(None);
        self.socket.set_onclose(None);
        let _ = self.socket.close();
    }
}

fn now() -> Time {
    Time::from_millis(Date::now() as u64)
}

/// Host and port of a URL.
fn endpoint(url: &str) -> Option<Endpoint> {
    let (scheme, rest) = url.split_once("://")?;
    let port = match &*scheme.to_ascii_lowercase() {
        "ws" => 80,
        "wss" => 443,
        _ => return None,
    };
    let host = rest.split(['/', '?', '#']).next()?;
    host.parse().or_else(|_| Endpoint::new(host, port)).ok()
}
