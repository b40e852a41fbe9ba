// A node that speaks the protocol of calls, and answers only what a test tells it to.
"use strict";

const { createHash } = require("node:crypto");
const { once } = require("node:events");
const http = require("node:http");
const net = require("node:net");
const { Duplex } = require("node:stream");
const rs2p = require("rs2p");
const { Control } = require("../src/control.js");
const { LONG, home, unique, until } = require("./support.js");

const TOKEN = "0123456789abcdef";

/** A server's side of a WebSocket, for frames of less than 64 KiB. */
function withinFrames(socket) {
  const stream = new Duplex({
    read() {},
    write(data, _, done) {
      const length = data.length < 126 ? [data.length] : [126, data.length >> 8, data.length];
      socket.write(Buffer.concat([Buffer.of(0x82, ...length), data]));
      done();
    },
    destroy: (_, done) => done(void socket.destroy()),
  });
  let rest = Buffer.alloc(0);
  socket.on("data", (chunk) => {
    rest = Buffer.concat([rest, chunk]);
    while (rest.length >= 6) {
      const isShort = (rest[1] & 127) < 126;
      const [length, start] = isShort ? [rest[1] & 127, 6] : [rest.readUInt16BE(2), 8];
      if (rest.length < start + length) return;
      stream.push(
        rest.subarray(start, start + length).map((it, at) => it ^ rest[start - 4 + (at % 4)]),
      );
      rest = rest.subarray(start + length);
    }
  });
  for (const event of ["error", "end", "close"]) socket.on(event, () => stream.destroy());
  return stream;
}

class ScriptedNode {
  /** The calls so far, except `id`. */
  calls = [];
  cancelled = [];
  /** The header `Authorization` of each connection. */
  tokens = [];
  sockets = new Set();
  /** Answers by command, for calls that the test does not answer itself. */
  answers = { id: () => ({ reply: "id" }) };

  constructor(hello) {
    this.hello = {
      reply: "hello",
      id: unique(),
      layer: "chord",
      network: "n",
      ready: true,
      ...hello,
    };
  }

  static async local(t, hello, options) {
    const node = new ScriptedNode(hello);
    const path = `${home}/${unique()}`;
    await node.#listen(
      t,
      net.createServer((socket) => node.#serve(socket)),
      path,
    );
    const client = new rs2p.Dictionary(new Control(path, LONG, options), {});
    t.after(() => client.close());
    await client.flush();
    return [node, client];
  }

  static async remote(t, hello) {
    const node = new ScriptedNode(hello);
    const server = http.createServer().on("upgrade", ({ headers }, socket) => {
      const key = `${headers["sec-websocket-key"]}258EAFA5-E914-47DA-95CA-C5AB0DC85B11`;
      const accept = `Sec-WebSocket-Accept: ${createHash("sha1").update(key).digest("base64")}`;
      socket.write(
        `HTTP/1.1 101 OK\r\nConnection: upgrade\r\nUpgrade: websocket\r\n${accept}\r\n\r\n`,
      );
      node.tokens.push(headers.authorization);
      node.#serve(withinFrames(socket));
    });
    await node.#listen(t, server, { host: "127.0.0.1", port: 0 });
    node.url = `http://127.0.0.1:${server.address().port}`;
    return node;
  }

  /** The commands so far, with their keys as text. */
  get log() {
    const text = (word) =>
      word.startsWith("hex:") ? `${Buffer.from(word.slice(4), "hex")}` : word;
    return this.calls.map(({ words }) => words.slice(0, 2).map(text).join(" "));
  }

  /** Waits for the call with this index. */
  async call(index) {
    await until(() => this.calls.length > index);
    return this.calls[index];
  }

  announce(event) {
    for (const socket of this.sockets) socket.write(`${JSON.stringify(event)}\n`);
  }

  disconnect() {
    for (const socket of this.sockets) socket.destroy();
  }

  kill() {
    this.server.close();
    this.disconnect();
  }

  async #listen(t, server, address) {
    this.server = server;
    t.after(() => this.kill());
    await once(server.listen(address), "listening");
  }

  #serve(socket) {
    this.sockets.add(socket);
    socket.on("error", () => {}).on("close", () => this.sockets.delete(socket));
    socket.on("end", () => socket.destroy());
    let rest = "";
    socket.on("data", (chunk) => {
      const lines = (rest + chunk).split("\n");
      rest = lines.pop();
      for (const line of lines) if (line) this.#onLine(socket, JSON.parse(line));
    });
  }

  #onLine(socket, request) {
    const write = (it) => socket.write(`${JSON.stringify(it)}\n`);
    if (Array.isArray(request)) return this.hello && write(this.hello);
    if (request.cancel) {
      this.cancelled.push(request.cancel);
      return write({ call: request.cancel, error: "cancelled", kind: "failed" });
    }
    const send = (...answers) => answers.forEach((it) => write({ call: request.call, ...it }));
    const [command] = request.words;
    if (command !== "id") this.calls.push({ ...request, socket, send });
    if (this.answers[command]) send(...[this.answers[command](request.words)].flat());
  }
}

/** Scripted members with these replies to `hello`, and a client of them all. */
async function scriptedMembers(t, hellos, options) {
  const nodes = await Promise.all(hellos.map((hello) => ScriptedNode.remote(t, hello)));
  const urls = nodes.map((node) => node.url);
  const client = await rs2p.attach(urls, { token: TOKEN, timeout: LONG, ...options });
  t.after(() => client.close());
  // On a slow machine, a later member can answer first.
  const isCurrent = (node) => node.hello.id === client.id;
  return [client, ...nodes.filter(isCurrent), ...nodes.filter((it) => !isCurrent(it))];
}

module.exports = { ScriptedNode, TOKEN, scriptedMembers };
