// The way to a node through the browser's WebSocket.
"use strict";

const { Rs2pError } = require("../error.js");
const { toBytes, toHex } = require("../platform.js");
const { MAX_FRAME, PROTOCOL, controlUrl, tokenFrom, tokenIn } = require("../url.js");

/** @import { Endpoint } from "../connection.js" */
/** @import { Token } from "../url.js" */

/** @implements {Endpoint} */
class BrowserEndpoint {
  isRemote = true;
  #url;
  #token;

  /** @param {string} url @param {{ token?: Token, allowHttp?: boolean }} access */
  constructor(url, { token, allowHttp }) {
    this.name = url;
    this.#url = controlUrl(url, allowHttp).href.replace(/^http/, "ws");
    if (typeof token === "string") tokenIn(token);
    else if (typeof token !== "function")
      throw new Rs2pError("usage", "a browser needs the option `token`");
    this.#token = token;
  }

  /** @type {Endpoint["dial"]} */
  dial(use, fail, read) {
    /** @type {WebSocket | undefined} */
    let socket;
    let isWanted = true;
    tokenFrom(this.#token)
      .then((token) => {
        if (isWanted) socket = this.#open(token, use, fail, read);
      })
      // A page of https:// must not use ws://, for example.
      .catch((error) =>
        fail(error instanceof Rs2pError ? error : new Rs2pError("usage", `${error}`)),
      );
    return () => {
      isWanted = false;
      socket?.close();
    };
  }

  /** @param {string} token @param {Parameters<Endpoint["dial"]>} handlers */
  #open(token, ...[use, fail, read]) {
    // A page can set no other header, and proxies log URLs.
    const socket = new WebSocket(this.#url, [PROTOCOL, `rs2p-token.${toHex(token)}`]);
    // A browser hides the status of a refusal, such as that of a proxy.
    let problem = "is down, or cannot be reached";
    const write = (/** @type {string | Uint8Array} */ data) => {
      const bytes = toBytes(data);
      for (let at = 0; at < bytes.length; at += MAX_FRAME)
        socket.send(bytes.subarray(at, at + MAX_FRAME));
    };
    socket.binaryType = "arraybuffer";
    socket.onopen = () => {
      problem = "has ended";
      use({ write });
    };
    socket.onmessage = ({ data }) => {
      const bytes = toBytes(data);
      read(bytes, bytes.length);
    };
    socket.onclose = () =>
      fail(new Rs2pError("unreachable", `the node at ${this.name} ${problem}`));
    return socket;
  }
}

exports.BrowserEndpoint = BrowserEndpoint;
