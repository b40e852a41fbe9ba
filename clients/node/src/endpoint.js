// The two ways to a node: its control socket, and its URL.
"use strict";

const { X509Certificate } = require("node:crypto");
const fs = require("node:fs");
const net = require("node:net");
const path = require("node:path");
const { Rs2pError } = require("./error.js");

/** @import { IncomingMessage } from "node:http" */
/** @import { PeerCertificate } from "node:tls" */

/**
 * @typedef {object} Endpoint
 * @property {string} name
 * @property {boolean} isRemote
 * @property {(use: (socket: net.Socket) => void, fail: (error: Rs2pError) => void,
 *   read: (buffer: Buffer, length: number) => void) => () => void} dial Returns a function that ends
 *   the attempt. Data arrives as events of the socket, or in a buffer that `read` only borrows.
 */

/**
 * @typedef {object} Access
 * @property {string} [token] By default the first token of `tokenFile`, or else `RS2P_TOKEN`.
 * @property {string} [tokenFile] Read for each connection; by default `RS2P_TOKEN_FILE`.
 * @property {string | Uint8Array} [ca] The only trusted authorities, as a path or as bytes of PEM;
 *   by default the path in `RS2P_CA`, or else those that Node.js trusts.
 * @property {boolean} [allowHttp] Permits `http://` to another machine, as `RS2P_ALLOW_HTTP` does.
 */

/** @implements {Endpoint} */
class LocalEndpoint {
  isRemote = false;

  /** @param {string} socket */
  constructor(socket) {
    this.name = socket;
  }

  /** @type {Endpoint["dial"]} */
  dial(use, _, read) {
    // This saves the stream of the socket, and an allocation for each reply.
    const onread = {
      buffer: BUFFER,
      callback: (/** @type {number} */ length) => (read(BUFFER, length), true),
    };
    const connect = (/** @type {string} */ path) => net.connect({ path, onread });
    const isLong = process.platform !== "win32" && Buffer.byteLength(this.name) > MAX_PATH;
    const socket = isLong ? connectByLink(this.name, connect) : connect(this.name);
    use(socket);
    return () => socket.destroy();
  }
}

/**
 * Reaches a socket whose path is too long for an address.
 * @param {string} target @param {(path: string) => net.Socket} connect
 */
function connectByLink(target, connect) {
  // TMPDIR may be as long as the path.
  const folder = fs.mkdtempSync("/tmp/rs2p-");
  const remove = () => fs.rmSync(folder, { recursive: true, force: true });
  try {
    fs.symlinkSync(path.resolve(target), `${folder}/socket`);
    return connect(`${folder}/socket`).once("connect", remove).once("close", remove);
  } catch (error) {
    remove();
    throw error;
  }
}

/** @implements {Endpoint} */
class RemoteEndpoint {
  isRemote = true;
  #url;
  #access;

  /** Errors do not repeat a wrong URL, which may contain a token. @param {string} url @param {Access} access */
  constructor(url, access) {
    if (/[#?@]/.test(url))
      throw usage("the URL of a node has no part with `#`, `?` or `@`: use the option `token`");
    if (!/^https?:\/\//i.test(url) || !URL.canParse(url))
      throw usage("the URL of a node has the form http://HOST:PORT or https://HOST:PORT");
    if (access.token !== undefined && access.tokenFile !== undefined)
      throw usage("give either `token` or `tokenFile`");
    this.name = url;
    this.#url = new URL(url);
    this.#url.pathname = `${this.#url.pathname.replace(/\/+$/, "")}/v1/control`;
    this.#access = access;
    const isLoopback = /^(localhost|127(\.\d+){3}|\[::1\])$/.test(this.#url.hostname);
    const allowsHttp = access.allowHttp ?? /^(true|1|yes|on)$/i.test(env("ALLOW_HTTP") ?? "");
    if (this.#url.protocol === "http:" && !isLoopback && !allowsHttp) {
      throw usage(
        `${url} would receive the token without encryption: use https://, or \`allowHttp\` if ` +
          "you trust the network",
      );
    }
  }

  /** @type {Endpoint["dial"]} */
  dial(use, fail) {
    const isSecure = this.#url.protocol === "https:";
    // Loaded late, because a client of a local node needs neither.
    const { request } = isSecure ? require("node:https") : require("node:http");
    const headers = {
      authorization: `Bearer ${readToken(this.#access)}`,
      connection: "upgrade",
      upgrade: "rs2p-control",
    };
    const trust = isSecure ? readTrust(this.#access.ca ?? env("CA")) : {};
    const attempt = request(this.#url, { agent: false, headers, ...trust });
    attempt.on("upgrade", (_, socket, head) => {
      socket.setNoDelay(true).unshift(head);
      use(socket);
    });
    attempt.on("response", (response) => this.#refusal(response).then(fail));
    attempt.on("error", (error) => fail(this.#failure(error, attempt.socket)));
    attempt.end();
    return () => attempt.destroy();
  }

  /** A redirection is a refusal too: the token is only for this URL. @param {IncomingMessage} response */
  async #refusal(response) {
    const status = response.statusCode ?? 0;
    let reason;
    try {
      let body = "";
      for await (const chunk of response) if ((body += chunk).length > MAX_REFUSAL) break;
      reason = JSON.parse(body).error;
    } catch {
      // The status is reported without a reason.
    }
    const text = `${this.name} answers ${status}: ${reason ?? "it is not a node of rs2p"}`;
    if (status === 401 || status === 403) return usage(text);
    // Also the answers of a proxy whose node is down.
    return new Rs2pError(status >= 502 && status <= 504 ? "unreachable" : "failed", text);
  }

  /** @param {NodeJS.ErrnoException} error @param {net.Socket | null} socket */
  #failure({ code, message }, socket) {
    const insecure = (/** @type {string} */ remedy) =>
      new Rs2pError("failed", `no secure connection to ${this.name}: ${message.trim()}. ${remedy}`);
    if (socket && "authorizationError" in socket && socket.authorizationError)
      return insecure("Use a name of its certificate, and give its authority as `ca`");
    if (code === "EPROTO") return insecure("If it has no --http-cert, use http://");
    return new Rs2pError(
      "unreachable",
      `cannot reach the node at ${this.name}: ${message || code}`,
    );
  }
}

/** @param {Access} access */
function readToken({ token, tokenFile = env("TOKEN_FILE") }) {
  if (token === undefined && tokenFile !== undefined) {
    const text = decode(read(tokenFile, "the token file"));
    const lines = text.split(/[\r\n]/).flatMap((line) => line.trim() || []);
    // A generated password on the only line can begin with `#`.
    const line = lines.length === 1 ? lines[0] : lines.find((it) => !it.startsWith("#"));
    token = line ?? "";
  }
  // Its rights can follow it.
  token = (token ?? env("TOKEN"))?.trim().split(/[ \t]/)[0];
  if (token === undefined) {
    throw usage(
      "a node at a URL needs its token: give `token` or `tokenFile`, or set RS2P_TOKEN_FILE. " +
        "`rs2p status` on its machine shows the file",
    );
  }
  if (!/^[!-~]{16,}$/.test(token)) throw usage("a token is at least 16 visible ASCII characters");
  return token;
}

/** Windows PowerShell writes UTF-16. @param {Buffer} bytes */
function decode(bytes) {
  const mark = bytes.toString("hex", 0, 2);
  if (mark === "feff" && bytes.length % 2 === 0) return bytes.swap16().toString("utf16le");
  return bytes.toString(mark === "fffe" ? "utf16le" : "utf8");
}

/** @param {Access["ca"]} source */
function readTrust(source) {
  if (source === undefined) return {};
  const ca = typeof source === "string" ? read(source, "`ca`") : Buffer.from(source);
  const given = ca.toString().match(/-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g);
  if (!given) throw usage("`ca` contains no certificate in PEM format");
  /** @param {string} host @param {PeerCertificate} certificate */
  const checkServerIdentity = (host, certificate) => {
    // A plain `openssl req -x509` writes no names. That certificate itself identifies the node.
    const isGiven = (/** @type {string} */ it) =>
      new X509Certificate(it).raw.equals(certificate.raw);
    if (!certificate.subjectaltname && given.some(isGiven)) return undefined;
    return require("node:tls").checkServerIdentity(host, certificate);
  };
  return { ca, checkServerIdentity };
}

/** @param {string} file @param {string} what */
function read(file, what) {
  try {
    return fs.readFileSync(file);
  } catch (error) {
    throw usage(`cannot read ${what}: ${/** @type {Error} */ (error).message}`);
  }
}

const env = (/** @type {string} */ name) => process.env[`RS2P_${name}`] || undefined;
const usage = (/** @type {string} */ text) => new Rs2pError("usage", text);

/** Bytes of the path in a socket address on macOS. Linux allows 107. */
const MAX_PATH = 103;
/** Takes what any control socket receives, for one call of its reader. */
const BUFFER = Buffer.allocUnsafeSlow(1 << 16);
const MAX_REFUSAL = 16 << 10;

exports.LocalEndpoint = LocalEndpoint;
exports.RemoteEndpoint = RemoteEndpoint;
