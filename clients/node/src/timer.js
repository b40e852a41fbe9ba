// Timers that a hidden tab keeps. Chromium runs a timer only once a minute if other timers have led to it.
"use strict";

const { afterInput, unref } = require("./platform.js");

/**
 * Runs `work` after some milliseconds, and after the input that has arrived by then. Returns a
 * function that prevents it.
 * @param {number} delay @param {() => void} work @param {boolean} keepsProcess
 */
function later(delay, work, keepsProcess = false) {
  const due = performance.now() + Math.min(delay, MAX_DELAY);
  /** @type {NodeJS.Timeout | undefined} */
  let timer;
  let isWanted = true;
  // A task of its own sets the timer, which is then no part of a chain.
  afterInput(() => {
    if (!isWanted) return;
    timer = setTimeout(afterInput, Math.max(0, due - performance.now()), () => isWanted && work());
    if (!keepsProcess) unref(timer);
  });
  return () => {
    isWanted = false;
    clearTimeout(timer);
  };
}

/** Longer timers would fire at once. */
const MAX_DELAY = 2 ** 30;

exports.later = later;
exports.MAX_DELAY = MAX_DELAY;
