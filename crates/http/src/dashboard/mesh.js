// Draws a mesh: its members evenly on a circle, and all links between them.

import { links, markers } from "./circle.js";

/** @import { Known, Scene } from "./types.js" */

const RADIUS = 262;

/** @param {Scene} scene */
export function drawMesh(scene) {
  const own = scene.members.findIndex((it) => it.self);
  const places = new Map(
    scene.members.map((it, at, all) => [it, ((at - own + all.length) % all.length) / all.length]),
  );
  const place = (/** @type {Known} */ member) => places.get(member) ?? 0;
  return [...links(scene, place, RADIUS), ...markers(scene, place, RADIUS)];
}
