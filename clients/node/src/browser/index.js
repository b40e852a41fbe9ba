// The client of rs2p for web pages, which reach the members of a network by URL.
"use strict";

const { Ext } = require("../codec.js");
const { Control } = require("../control.js");
const { Dictionary } = require("../dictionary.js");
const { Rs2pError } = require("../error.js");
const { Lock } = require("../lock.js");
const { only } = require("../options.js");
const { Registration } = require("../registration.js");
const { connected, settings } = require("../settings.js");
const { splitUrls } = require("../url.js");
const { Watch } = require("../watch.js");
const { BrowserEndpoint } = require("./endpoint.js");

/**
 * Connects to members that have this page's origin in `--allow-origin`. Bytes come back as `Uint8Array`s.
 * @param {string | string[]} urls
 * @param {Omit<import("../index.js").ClientOptions, "program"> & { token: string, allowHttp?: boolean, lazy?: boolean }} options
 */
async function attach(urls, options) {
  const all = only(options, ["token", "allowHttp", "lazy", "timeout", "ordered", "onWarning"]);
  const endpoints = splitUrls(urls).map((url) => new BrowserEndpoint(url, all));
  const { timeout, ...rest } = settings(all);
  const node = new Dictionary(new Control(endpoints, timeout, { ...rest, isLazy: all.lazy }), {});
  return all.lazy ? node : connected(node);
}

exports.attach = attach;
exports.Dictionary = Dictionary;
exports.Lock = Lock;
exports.Registration = Registration;
exports.Watch = Watch;
exports.Ext = Ext;
exports.Rs2pError = Rs2pError;
