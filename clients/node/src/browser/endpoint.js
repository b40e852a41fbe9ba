// The way to a node through the browser's WebSocket.
"use strict";

const { Rs2pError } = require("../error.js");
const { toBytes, toHex } = require("../platform.js");
const { MAX_FRAME, PROTOCOL, controlUrl, tokenIn } = require("../url.js");

/** @import { Endpoint } from "../endpoint.js" */

/** @implements {Endpoint} */
class BrowserEndpoint {
  isRemote = true;
  #url;
  #protocols;

  /** @param {string} url @param {{ token?: string, allowHttp?: boolean }} access */
  constructor(url, { token, allowHttp }) {
    this.name = url;
    this.#url = controlUrl(url, allowHttp).href.replace(/^http/, "ws");
    if (typeof token !== "string")
      throw new Rs2pError("usage", "a browser needs the option `token`");
    // A page can set no other header, and proxies log URLs.
    this.#protocols = [PROTOCOL, `rs2p-token.${toHex(tokenIn(token))}`];
  }

  /** @type {Endpoint["dial"]} */
  dial(use, fail, read) {
    const socket = new WebSocket(this.#url, this.#protocols);
    // A browser hides the status of a refusal.
    let problem = "is down, or refuses the token or this page: see --allow-origin";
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
    return () => socket.close();
  }
}

exports.BrowserEndpoint = BrowserEndpoint;
