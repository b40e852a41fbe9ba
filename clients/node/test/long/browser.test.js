// The example page and the client in Chromium.
"use strict";

const assert = require("node:assert/strict");
const { once } = require("node:events");
const fs = require("node:fs");
const http = require("node:http");
const path = require("node:path");
const { test } = require("node:test");
const { buildSync } = require("esbuild");
const { chromium } = require("playwright-core");
const rs2p = require("rs2p");
const { LONG, home, start, until } = require("../support.js");

const EXAMPLE = path.join(__dirname, "../../examples/list");
const TOKEN = "a/token,with=separators";

/** Serves the example, and the client alone. */
async function serve(t) {
  const bundle = (file) =>
    buildSync({ entryPoints: [file], bundle: true, write: false, format: "esm" }).outputFiles[0]
      .text;
  const files = {
    "/": fs.readFileSync(`${EXAMPLE}/index.html`),
    "/bundle.js": bundle(`${EXAMPLE}/list.mjs`),
    "/rs2p.js": bundle(require.resolve("rs2p/browser")),
  };
  const server = http.createServer(({ url }, response) => {
    response
      .setHeader("content-type", url === "/" ? "text/html" : "text/javascript")
      .end(files[url]);
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => server.close());
  return `http://127.0.0.1:${server.address().port}`;
}

test("a page uses a ring", { timeout: 4 * LONG }, async (t) => {
  const onPath = process.env.PATH.split(path.delimiter).map((it) => path.join(it, "chromium"));
  const executablePath = [process.env.CHROMIUM ?? "", ...onPath].find(fs.existsSync);
  const browser = await chromium.launch({ executablePath, args: ["--disable-gpu"] });
  t.after(() => browser.close());
  const [page, origin] = [await browser.newPage(), await serve(t)];
  const [faults, sockets] = [[], new Set()];
  page.setDefaultTimeout(LONG);
  page
    .on("pageerror", (error) => faults.push(error))
    .on("websocket", (it) => sockets.add(it.url()));

  fs.writeFileSync(`${home}/token`, TOKEN, { mode: 0o600 });
  const other = await start(t, rs2p.chord);
  const options = {
    name: "member",
    connect: other.address,
    allowOrigin: origin,
    httpToken: `${home}/token`,
  };
  const member = await start(t, rs2p.chord, { ...options, http: "127.0.0.1:0" });
  const url = (await member.status()).http;

  const logIn = async (site, token) => {
    await page.goto(site);
    await page.fill("#url", url);
    await page.fill("#token", token);
    await page.click("#login button");
  };
  const says = (hasText) => page.locator("#state", { hasText }).waitFor();
  const lists = (...items) =>
    until(
      async () =>
        `${await page.locator("li").allTextContents()}` === `${items.map((it) => `${it} Remove`)}`,
    );

  await t.test("only with its token and from a listed origin", async () => {
    await logIn(origin, `${TOKEN}x`);
    await says("the token is wrong");
    await logIn(origin.replace("127.0.0.1", "localhost"), TOKEN);
    await says("--allow-origin");
  });

  await t.test("its list stays live through the restart of its member", async () => {
    await logIn(origin, TOKEN);
    await says("Live");
    await page.fill("#text", "<b>milk</b>");
    await page.click("#add button");
    await other.set("list/a", "tea");
    await lists("<b>milk</b>", "tea");
    assert.equal(await page.inputValue("#text"), "");
    await member.close();
    await says("Reconnecting");
    await until(() =>
      other
        .delete("list/a")
        .then(() => other.set("list/b", "rice"))
        .then(() => true),
    );
    await start(t, rs2p.chord, { ...options, http: new URL(url).host });
    await says("Live");
    await lists("<b>milk</b>", "rice");
    await page.click("li button");
    await lists("rice");
  });

  await t.test("it has values of all types, locks and registrations", async () => {
    const values = {
      "in/bytes": Buffer.alloc(200_000, "abc"),
      "in/mixed": [2n ** 63n, NaN, Buffer.of(0, 255), "成功".repeat(20_000)],
    };
    await other.update(values);
    await page.evaluate(
      async ([url, token]) => {
        const ring = await (await import("/rs2p.js")).default.attach(url, { token });
        await ring.register("visitor", 1, { expire: 600_000 });
        await ring.withLock("job", async () => {
          for await (const [key] of ring.scan("in/"))
            await ring.set(`copy/${key}`, await ring.get(key));
        });
      },
      [url, TOKEN],
    );
    for (const key in values) assert.deepEqual(await other.get(`copy/${key}`), values[key]);
    assert.equal(await other.get("visitor"), 1);
  });

  await t.test("a page that is left frees its lock and its registration at once", async () => {
    await page.evaluate(
      async ([url, token]) => {
        const ring = await (await import("/rs2p.js")).default.attach(url, { token });
        await ring.lock("page", { lease: 3_600_000 });
      },
      [url, TOKEN],
    );
    await page.reload();
    await other.withLock("page", () => {}, { wait: LONG });
    await until(async () => !(await other.has("visitor")));
  });

  await t.test("a removed token ends a watch, unless a function has the new one", async () => {
    await page.evaluate(
      async ([url, token]) => {
        const { attach } = (await import("/rs2p.js")).default;
        const watch = async (token) =>
          (await attach(url, { token })).watch("w/", { reconnect: true });
        const firstKey = async (changes) => {
          for await (const { key } of changes) if (key) return key;
        };
        globalThis.token = token;
        const watches = [await watch(token), await watch(() => globalThis.token)];
        globalThis.ends = Promise.all(watches.map((it) => firstKey(it).catch(({ kind }) => kind)));
        globalThis.token = `${token}-new`;
      },
      [url, TOKEN],
    );
    fs.writeFileSync(`${home}/token`, `${TOKEN}-new`);
    await until(() =>
      rs2p.attach([url], { token: `${TOKEN}-new` }).then((it) => it.close().then(() => true)),
    );
    await other.set("w/a", 1);
    assert.deepEqual(await page.evaluate(() => globalThis.ends), ["usage", "w/a"]);
  });
  assert.deepEqual([faults, [...sockets]], [[], [`${url.replace("http", "ws")}/v1/control`]]);
});
