// The classes of js2p on top of the client, with the types and exceptions that its manual describes.
"use strict";

const { MeshSocket, Protocol, flags } = require("./js2p/base.js");
const { ChordConnection, ChordSocket, get_hashes } = require("./js2p/chord.js");
const { SyncSocket, metatuple } = require("./js2p/sync.js");

/** The connections that a node dials by itself, here as in js2p. */
const max_outgoing = 4;

exports.base = { Protocol, flags };
exports.mesh = {
  // One example calls it without `new`.
  MeshSocket: new Proxy(MeshSocket, {
    apply: (Socket, _, args) => Reflect.construct(Socket, args),
  }),
  max_outgoing,
  default_protocol: new Protocol("mesh"),
};
exports.sync = { SyncSocket, metatuple, default_protocol: new Protocol("sync") };
exports.chord = {
  ChordSocket,
  ChordConnection,
  get_hashes,
  max_outgoing,
  default_protocol: new Protocol("chord"),
};
exports.MeshSocket = MeshSocket;
exports.SyncSocket = SyncSocket;
exports.ChordSocket = ChordSocket;
exports.Protocol = Protocol;
exports.flags = flags;
