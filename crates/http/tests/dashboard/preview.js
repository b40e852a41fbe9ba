// `npm run mock -- [KIND] [MEMBERS]`: serves the page for work on it, without a build.

import { Mock, TOKEN } from "./mock.js";

const [name = "chord", size = "16"] = process.argv.slice(2);
const kind = /** @type {const} */ (["chord", "sync", "mesh", "kad"]).find((it) => it === name);
if (!kind || !(Number(size) >= 1)) {
  console.error("usage: npm run mock -- [chord|sync|mesh|kad] [MEMBERS]");
  process.exit(2);
}
console.log(`${await new Mock(kind, Number(size)).listen()}#token=${TOKEN}`);
