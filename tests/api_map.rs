//! Compiles the right column of `docs/api-map.md`.
//!
//! The lists below hold each piece of code of that column once, and a test compares them with the
//! page. The code is type-checked, but never runs. Another test checks the values of the constants.

use std::collections::{BTreeMap, BTreeSet};
use std::future::Ready;
use std::net::SocketAddr;
use std::ops::ControlFlow;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use bytes::{Bytes, BytesMut};
use rand::rngs::StdRng;
use rs2p::base::net::{Connection, StreamConfig, Tcp};
use rs2p::base::{
    CloseReason, Fanout, Handshake, Input, Link, LinkConfig, LinkId, Links, Machine as _,
    NetworkId, NodeId, ProtocolId, Time,
};
use rs2p::bytestag::{
    CollectionInfo, Contact, Contents, Dht, DhtConfig, DhtEvent, DhtNode, DhtStatus, DiskContents,
    Download, Entry, FetchProgress, FileInfo, Library, Located, MAX_VALUE, Magnet, MemoryContents,
    NETWORK, NodeList, PART_SIZE, Placement, Record, Response, ScanProgress, ShareSummary,
    SharedFile, Topic, TorrentDocument, ValueId, safe_path,
};
use rs2p::chord::admin::ChordStatus;
use rs2p::chord::{Acknowledgement, Bootstrap, Chord, ChordEvent, ChordSocket, Table, distance};
use rs2p::kad::{Bucket, Key, Lookup, LookupConfig, RoutingTable, TableConfig, Update};
use rs2p::mesh::admin::MeshStatus;
use rs2p::mesh::{Mesh, MeshConfig, MeshEvent, MeshSocket, PeerInfo, PeerKind, Received};
use rs2p::sync::{Meta, Replica, SyncEvent, SyncSocket};
use rs2p::wire::{
    Compression, Frame, IdEncoding, Limits, MainFlag, Message, RESERVED, RawFrame, SubFlag, Value,
    base58,
};

const PAGE: &str = include_str!("../docs/api-map.md");

/// Type-checks the lists, and defines `CODE` as their text.
macro_rules! right_column {
    (
        variables { $($variable:ident: $of:ty;)* }
        types { $($type:ty;)* }
        patterns { $($pattern:pat_param,)* }
        expressions { $($expression:expr;)* }
    ) => {
        const CODE: &[&str] =
            &[$(stringify!($type),)* $(stringify!($pattern),)* $(stringify!($expression),)*];

        #[expect(clippy::disallowed_methods, reason = "the code never runs")]
        #[expect(unused_mut, reason = "only some variables are changed")]
        const _: fn(&str, ($($of,)*)) = |chosen, ($(mut $variable,)*)| {
            $(let _: Option<&$type> = None;)*
            $(if let Some($pattern) = None {})*
            // Only one branch runs, so each may consume its variables.
            $(if chosen == stringify!($expression) {
                std::hint::black_box(&$expression);
                return;
            })*
        };
    };
}

right_column! {
    variables {
        accepts: fn(&Received) -> bool; address: SocketAddr; bucket: Bucket<SocketAddr>;
        buffer: BytesMut; bytes: &[u8]; chord: ChordSocket; chord_machine: Chord;
        chord_status: ChordStatus; collection_info: CollectionInfo; compression: Compression;
        connection: Connection; contact: Contact; contents: Box<dyn Contents>; count: usize;
        data: Bytes; delta: Vec<(Value, Value)>; dht: DhtNode; dht_config: DhtConfig;
        dht_machine: Dht; dht_status: DhtStatus; download: Download; duration: Duration;
        entry: Entry; fanout: Fanout; file_info: FileInfo; frame: Frame;
        handler: fn(MeshSocket, Received) -> Ready<()>; id: ValueId; json: serde_json::Value;
        key: &str; library: Arc<dyn Library>; limits: Limits; link: Link;
        link_config: LinkConfig; link_id: LinkId; links: Links; located: Located;
        lookup: Lookup<SocketAddr>; magnet: Magnet; main_flag: MainFlag;
        may_receive: fn(NodeId, PeerKind) -> bool; mesh: MeshSocket; mesh_config: MeshConfig;
        mesh_machine: Mesh; mesh_status: MeshStatus; message: Message; meta: Meta;
        network_id: NetworkId; node_id: NodeId; node_list: NodeList; now: Time; offset: u64;
        on_fetch: fn(FetchProgress<'_>); on_scan: fn(ScanProgress<'_>) -> ControlFlow<()>;
        path: &'static Path; peer_info: PeerInfo; placement: Placement;
        protocol_id: ProtocolId; raw_frame: RawFrame; received: Received; record: Record;
        replica: Replica; response: Response; rng: StdRng; seconds: u64;
        share_summary: ShareSummary; shared_file: SharedFile; sizes: BTreeMap<ValueId, u64>;
        sync: SyncSocket; table: RoutingTable<SocketAddr>; text: &str; value: Value;
        values: Vec<Value>; acknowledgement: Acknowledgement<Value>; option: Option<Value>;
        size: u64;
    }
    types {
        MainFlag; SubFlag; Value; Received; Link; Handshake; Mesh; PeerInfo; CloseReason;
        Replica; Meta; Chord; Response; Located; Contact; NodeId; bool;
        Update<SocketAddr>; NodeList; Entry; Vec<Entry>; Option<Value>;
        Option<Acknowledgement<Value>>;
        ValueId; dyn Contents; MemoryContents; DiskContents; dyn Library;
        Record; DhtEvent; StreamConfig; FetchProgress<'_>; ScanProgress<'_>; Dht;
    }
    patterns {
        MeshEvent::Connected(_), MeshEvent::Message(_), MeshEvent::Disconnected { .. },
        SyncEvent::Update { .. }, SyncEvent::Delete { .. }, ChordEvent::Add { .. },
        ChordEvent::Delete { .. }, DhtEvent::StoreStarted { .. }, DhtEvent::StoreEnded { .. },
        Topic::Bytestag(_), Topic::BitTorrent(_), DhtEvent::Stored { .. },
        DhtEvent::Expired { .. }, DhtEvent::Published { .. },
    }
    expressions {
        NetworkId::new(text, text); network_id.subnet(); network_id.encryption();
        network_id.protocol_id(); MeshSocket::builder().subnet(text); NetworkId::VERSION;
        NodeId::derive(text, &protocol_id, text); RESERVED; MainFlag::Broadcast;
        MainFlag::Renegotiate; MainFlag::Whisper; MainFlag::Ping; MainFlag::Pong;
        SubFlag::Compression; SubFlag::Handshake; SubFlag::Notify; SubFlag::Peers;
        SubFlag::Request; SubFlag::Resend; SubFlag::Response; SubFlag::Store;
        SubFlag::Retrieve; SubFlag::Retrieved; SubFlag::Delta; SubFlag::Forward;
        SubFlag::NewPaths; SubFlag::RevokePaths; Compression::Bz2; Compression::Gzip;
        Compression::Lzma; Compression::Zlib; Compression::Snappy; Compression::AVAILABLE;
        frame.compressed(compression); raw_frame.decompress(Compression::AVAILABLE, &limits);
        Message::encode(main_flag, IdEncoding::Str, text, seconds, &values, &limits);
        RawFrame::split_from(&mut buffer, &limits);
        raw_frame.verify(Compression::AVAILABLE, &limits); Message::parse(frame);
        message.kind(); message.sender(); message.time(); message.id();
        base58::encode(&message.time().to_be_bytes()); message.payload(&limits);
        link_config.compression; frame.compression(); message.frame().plain();
        message.frame().wire_len(); received.time(); received.sender_id(); received.id();
        received.payload(); received.packets(); received.message();
        mesh_machine.local().protocol(); mesh.reply(&received, values); base58::encode(bytes);
        base58::decode::<8>(bytes); seconds.to_be_bytes(); u64::from_be_bytes([0; 8]);
        Value::from(text); SystemTime::now(); sync.network_time(); mesh.advertised();
        MeshSocket::builder().transport(Tcp);
        Compression::choose(Compression::AVAILABLE, &[0x13]); Table::Sha256.position(bytes);
        Table::Sha384.position(bytes); chord.get(key);
        MeshSocket::builder().listen(address).advertise(address).subnet(text).start();
        MeshSocket::builder().insecure();
        mesh.id(); mesh.status(); mesh_status.recent_errors; mesh.peers(); peer_info.outgoing;
        mesh_status.opening; mesh.on_message(accepts, handler); mesh.close();
        mesh.connect(address); mesh.disconnect(node_id); mesh.send(values);
        mesh.whisper(values); mesh_machine.broadcast_payload(now, main_flag, &values);
        mesh.recv(); mesh.recv_many(count); mesh.request_peers();
        mesh_machine.relay_where(now, &received, may_receive); mesh.events();
        mesh_config.max_outgoing; Bootstrap::new([address]).enlist(&mesh);
        mesh.send_to(node_id, values); links.send(now, link_id, &mut fanout);
        link.handle_message(now, message); mesh_status.counts.duplicates; link.peer();
        link.id(); mesh.node(); mesh.accept(address, connection); link_config.idle_timeout;
        SyncSocket::builder().leasing(true).start(); sync.get_or(key, value); sync.get(key);
        sync.set(key, value); sync.update([(key, value)]); sync.pop(key); sync.del(key);
        sync.apply_delta(key, delta); sync.keys_with(""); sync.keys(); sync.scan("");
        sync.local(); sync.values(); replica.iter(); sync.items(); sync.popitem(); sync.len(); sync.clear();
        sync.setdefault(key, value); sync.contains(key); sync.events(); sync.entry(key);
        meta.owner; meta.timestamp; ChordSocket::builder().start(); chord.connect(address);
        chord.join(); chord.unjoin(); chord.get_or_within(key, value, duration);
        chord.set(key, value); chord.update([(key, value)]); chord.pop(key); chord.del(key);
        chord.apply_delta(key, delta); chord.keys(); chord.values(); chord.items();
        chord.popitem(); chord.copy(); chord.len(); chord.clear();
        chord.setdefault(key, value); chord.contains(key); chord.events();
        chord.ring_position(); chord.mesh().advertised(); chord.successor();
        chord.predecessor(); chord.explain(key); chord_status.successors;
        chord_status.storing_peers; chord_machine.records(); peer_info.id.to_bytes();
        chord.mesh().node(); Table::ALL; Table::Sha1.position(bytes);
        distance(node_id, node_id); DhtNode::builder().listen_on(address).store(path).start();
        dht.close(); dht.machine(); dht_machine.values(); dht.shared();
        dht.report_stores(true); dht_status.uploads; dht.downloads(); download.id;
        download.from; download.received; download.size; dht.id(); dht.address();
        Contact::new(dht.id(), dht.address()); dht_machine.table(); dht.table();
        dht.join([address]); dht.ping_timed(address); response.node; response.round_trip;
        dht.find_at(contact, id.key); response.nodes;
        dht.find_value_at(contact, id.key, Some(id.index)); response.values;
        dht.read_at(contact, id, offset); dht.store_at(contact, Some(id.key), data, Some(now));
        dht.find(id.key); dht.locate(id.key, Some(id.index)); dht.get(id.key, Some(id.index));
        dht.republish(id); placement.stores; dht.put(data); dht.events(); dht_config.republish;
        dht_config.replicate; dht.published(); dht.fetch(&magnet, path, on_fetch);
        Lookup::new(id.key, LookupConfig::default(), [contact]); lookup.candidates();
        located.nodes; lookup.next(); lookup.add([contact]); lookup.is_done();
        lookup.answered(&contact.id, [contact]); lookup.failed(&contact.id); located.holders;
        located.common_entry(&id); contact.id; contact.address; bucket.number();
        bucket.contains(&contact);
        bucket.nodes(); bucket.changed(); bucket.update(duration, contact, count);
        bucket.keep_old(duration, &contact.id, count); bucket.keep_new(duration, &contact.id);
        table.buckets(); table.len(); table.bucket(&contact.id);
        table.bucket_number(&contact.id); table.update(duration, contact);
        table.closest(&id.key).take(count); table.count_closer(&id.key); text.parse::<Key>();
        Key::<20>::try_from(bytes); Key::<20>::random(&mut rng); ValueId::of(bytes).key;
        id.fits(bytes); id.key.as_bytes(); id.key.to_string(); id.key.to_base32();
        id.key.to_base64(); id.key.distance(&contact.id); Key::new([0; 4]).to_base64();
        text.parse::<Key<4>>(); id.key.distance(&contact.id).leading_zeros();
        id.key.common_prefix(&contact.id); id.key.random_in_bucket(7, &mut rng);
        file_info.to_bytes(); FileInfo::from_bytes(bytes); file_info.id().index;
        NodeList::from(vec![contact]); node_list.sort_by_distance(&id.key);
        serde_json::to_value(&node_list); serde_json::from_value::<NodeList>(json);
        record.entry(id); serde_json::to_value(entry); serde_json::from_value::<Entry>(json);
        dht_machine.entries(&id.key); serde_json::to_value(&response.values);
        serde_json::from_value::<Vec<Entry>>(json); file_info.hash(); file_info.parts();
        file_info.size(); file_info.filename(); FileInfo::looks_like(bytes);
        collection_info.files(); collection_info.name(); collection_info.comment();
        collection_info.timestamp(); collection_info.to_bytes();
        CollectionInfo::from_bytes(bytes); CollectionInfo::looks_like(bytes);
        TorrentDocument::from_bytes(bytes);
        TorrentDocument::looks_like(path.as_os_str(), bytes); Magnet::new(id.key);
        text.parse::<Magnet>(); magnet.parameters(text); magnet.parameter(text);
        magnet.parameter("xt"); magnet.topic(); dht_machine.with_contents(now, contents);
        dht_machine.share(now, library, sizes); dht_machine.record(&id); dht_config.capacity;
        id.key; id.index; contents.read(&id); record.size; record.lives; record.original;
        record.stamp; record.expires(); dht.store_size(); contents.records();
        dht.shared_roots(); dht.share(path, on_scan); dht.unshare(path); dht.rescan(on_scan);
        dht.shares(); share_summary.files; share_summary.size; shared_file.mark();
        shared_file.info(); PART_SIZE; shared_file.parts().len();
        safe_path(&[text.to_owned()], &id.key); dht_machine.poll_timeout();
        dht_machine.handle_timeout(now); dht_config.operations; dht_config.uploads;
        dht_config.incoming; dht.status(); tokio::spawn(async {}); dht_status.to_publish;
        dht_machine.handle_input(now, Input::Datagram { from: address, data });
        dht_machine.poll_output(); dht_status.questions;
        dht.store_at(contact, None, data, None); option.unwrap_or(value); acknowledgement.value;
        NETWORK; MAX_VALUE; dht_config.lookup.alpha; dht_config.parallel; dht_config.expire;
        dht_config.refresh; dht_config.table.k; Key::<20>::BITS; dht_config.idle;
        dht_config.timeouts; dht_config.store_timeouts; dht_config.chunk_timeouts;
        DhtNode::builder().id(id.key).seeds([address]); Bucket::<SocketAddr>::new();
        RoutingTable::<SocketAddr>::new(id.key, TableConfig::default());
        FileInfo::new(id.key, vec![id.index]); file_info.with_size(size);
        file_info.with_filename(vec![text.to_owned()]); CollectionInfo::new(vec![file_info]);
        collection_info.with_name(text); collection_info.with_comment(text);
        collection_info.with_timestamp(seconds);
    }
}

/// The first cell and the rest of each row, without the heads of the tables.
fn rows() -> impl Iterator<Item = (&'static str, &'static str)> {
    let rows = PAGE.lines().filter_map(|line| line.strip_prefix('|')?.split_once('|'));
    rows.filter(|(_, right)| ![" rs2p |", " --- |"].iter().any(|head| right.starts_with(head)))
}

fn without_spaces(code: &str) -> String {
    code.split_whitespace().collect()
}

#[test]
fn the_compiled_code_is_exactly_the_right_column() {
    let spans = rows().flat_map(|(_, right)| right.split('`').skip(1).step_by(2));
    let shown: BTreeSet<_> = spans.map(without_spaces).collect();
    let compiled: BTreeSet<_> = CODE.iter().copied().map(without_spaces).collect();
    let differing: Vec<_> = shown.symmetric_difference(&compiled).collect();
    assert!(differing.is_empty(), "only on the page, or only in this test: {differing:?}");
}

#[test]
fn each_name_has_code_or_a_link_or_says_why_it_has_no_counterpart() {
    for (left, right) in rows() {
        let is_mapped = ["`", "](", " None: "].iter().any(|mark| right.contains(mark));
        assert!(left.contains('`') && is_mapped, "{left}|{right}");
    }
}

#[test]
fn each_constant_has_the_stated_value() {
    let stated: BTreeMap<&str, String> = rows()
        .filter_map(|(_, right)| right.strip_suffix(" |")?.split_once(" | "))
        .map(|(code, value)| (code.trim_matches([' ', '`']), value.replace(',', "")))
        .collect();
    let config = DhtConfig::default();
    let seconds = |duration: Duration| format!("{} s", duration.as_secs_f64());
    let actual = BTreeMap::from([
        ("NETWORK", NETWORK.to_owned()),
        ("MAX_VALUE", format!("{MAX_VALUE} bytes")),
        ("dht_config.lookup.alpha", config.lookup.alpha.to_string()),
        ("dht_config.parallel", config.parallel.to_string()),
        ("dht_config.expire", seconds(config.expire)),
        ("dht_config.refresh", seconds(config.refresh)),
        ("dht_config.replicate", seconds(config.replicate)),
        ("dht_config.republish", seconds(config.republish)),
        ("dht_config.table.k", config.table.k.to_string()),
        ("Key::<20>::BITS", Key::<20>::BITS.to_string()),
        ("dht_config.idle", seconds(config.idle)),
        ("PART_SIZE", format!("{PART_SIZE} bytes")),
    ]);
    assert_eq!(stated, actual);
}
