// The rules for the URL of a node and for its token.
"use strict";

const { Rs2pError } = require("./error.js");

/** @typedef {string | (() => string | Promise<string>)} Token Each connection calls a function anew. */

/** @param {string | string[]} given */
function splitUrls(given) {
  const urls = Array.isArray(given)
    ? given
    : String(given)
        .split(",")
        .filter((it) => it.trim());
  if (urls.length === 0) throw usage("the list of URLs is empty");
  return urls.map((url) => String(url).trim());
}

/**
 * Where a node takes calls. Errors do not repeat a wrong URL, which may contain a token.
 * @param {string} text @param {boolean | undefined} allowsHttp @returns {URL}
 */
function controlUrl(text, allowsHttp) {
  if (/[#?@]/.test(text))
    throw usage("the URL of a node has no part with `#`, `?` or `@`: use the option `token`");
  if (!/^https?:\/\//i.test(text) || !URL.canParse(text))
    throw usage("the URL of a node has the form http://HOST:PORT or https://HOST:PORT");
  const url = new URL(text);
  url.pathname = `${url.pathname.replace(/\/+$/, "")}/v1/control`;
  const isLoopback = /^(localhost|127(\.\d+){3}|\[::1\])$/.test(url.hostname);
  if (url.protocol === "https:" || isLoopback || allowsHttp) return url;
  throw usage(
    `${text} would receive the token without encryption: use https://, or \`allowHttp\` if ` +
      "you trust the network",
  );
}

/** Its rights can follow a token. @param {string} line */
function tokenIn(line) {
  const [token = ""] = line.trim().split(/[ \t]/);
  if (!/^[!-~]{16,}$/.test(token)) throw usage("a token is at least 16 visible ASCII characters");
  return token;
}

/** A function that fails is an outage, as when it cannot reach its own server. @param {Token} token */
async function tokenFrom(token) {
  let line;
  try {
    line = typeof token === "function" ? await token() : token;
  } catch (error) {
    throw new Rs2pError("unreachable", `the function \`token\` has failed: ${error}`);
  }
  return tokenIn(String(line));
}

const usage = (/** @type {string} */ text) => new Rs2pError("usage", text);

/** The subprotocol of WebSocket. */
exports.PROTOCOL = "rs2p-control";
/** Bytes in a frame. Some gateways take at most 32 KiB. */
exports.MAX_FRAME = 32_000;
exports.splitUrls = splitUrls;
exports.controlUrl = controlUrl;
exports.tokenFrom = tokenFrom;
exports.tokenIn = tokenIn;
