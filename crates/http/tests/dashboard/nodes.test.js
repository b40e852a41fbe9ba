// The page in Chromium, as real nodes serve it. RS2P_BIN is the program.

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { test } from "node:test";

import { has, shows, visit } from "./browser.js";

/** @import { Page } from "playwright-core" */

const program = process.env.RS2P_BIN ?? "";
assert(program, "set RS2P_BIN to the path of rs2p");

/**
 * Runs the program until the test ends. Returns its event `ready`, and a way to send commands.
 * @param {import("node:test").TestContext} context
 * @param {string[]} words
 */
async function start(context, words) {
  const home = mkdtempSync(join(tmpdir(), "rs2p-"));
  const env = { HOME: home, XDG_RUNTIME_DIR: home };
  const child = spawn(program, [...words, "--json"], { env, stdio: ["pipe", "pipe", "inherit"] });
  const ended = once(child, "exit");
  context.after(async () => {
    child.kill();
    await ended;
    rmSync(home, { recursive: true });
  });
  const [line] = await Promise.race([once(createInterface(child.stdout), "line"), ended]);
  const ready = JSON.parse(line);
  assert.equal(ready?.event, "ready", `rs2p ${words.join(" ")}: ${line}`);
  return { ready, command: (/** @type {string} */ line) => child.stdin.write(`${line}\n`) };
}

/**
 * @param {string} name
 * @param {string[]} options
 * @param {(page: Page, command: (line: string) => void) => Promise<void>} steps
 */
function scenario(name, options, steps) {
  test(name, { timeout: 300_000 }, async (context) => {
    const { ready, command } = await start(context, ["demo", ...options]);
    await visit(context, ready.dashboard, (page) => steps(page, command));
  });
}

scenario("a real ring loses a third and recovers", ["6"], async (page, command) => {
  await has(page, "#drawing .range.good", 6);
  await shows(page, "#entries tbody tr", /epoch \d+/);
  await page.locator("#entries button").first().click();
  await has(page, "#drawing .pin", 5);
  await shows(page, "#route tr.home", "this node");
  await shows(page, "#selection", /copies on node\d, node\d/);

  const bytes = await page.evaluate(() =>
    [...performance.getEntriesByType("navigation"), ...performance.getEntriesByType("resource")]
      .filter((it) => !it.name.includes("/v1/"))
      .reduce((sum, it) => sum + /** @type {PerformanceResourceTiming} */ (it).decodedBodySize, 0),
  );
  assert(bytes > 20_000 && bytes < 150_000, `${bytes} bytes`);
  const policy = (await fetch(page.url())).headers.get("content-security-policy");
  assert.match(policy ?? "", /^default-src 'none'; script-src 'self';/);

  command("kill");
  await has(page, "#members tr.lost", 2);
  await shows(page, "#changes", /lost: node\d/);
  await has(page, "#drawing .range.good", 4);
  await shows(page, "#verdict", "Every range has an owner and 3 copies");
  command("revive");
  await has(page, "#drawing .range.good", 6);
  command("quit");
  await shows(page, "#connection", "Not live");
});

scenario("a real dictionary shows its links and leases", ["3", "--kind", "sync"], async (page) => {
  await shows(page, "#verdict", "All 3 members are ready");
  await shows(page, "#selection", "2 connections");
  await shows(page, "#entries tbody tr", /for \d+ min/);
});

test("a real kad node shows its table and a lookup", { timeout: 300_000 }, async (context) => {
  const node = ["kad", "--memory", "--listen", "127.0.0.1:0"];
  const { ready } = await start(context, [...node, "--http", "127.0.0.1:0"]);
  await start(context, [...node, "--join", ready.listen]);
  const token = readFileSync(ready.http_token_file, "utf8").trim();
  await visit(context, `${ready.http}/#token=${token}`, async (page) => {
    await has(page, "#drawing .member", 1);
    await page.locator("#key").fill("no key");
    await page.keyboard.press("Enter");
    await shows(page, "#route-error", "no key");
    await page.locator("#key").fill("ab".repeat(20));
    await page.keyboard.press("Enter");
    await has(page, "#drawing .found", 1);
  });
});
