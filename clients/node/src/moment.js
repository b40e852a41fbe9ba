// Elapsed time for locks and registrations. It includes suspends, and ignores steps of the date.
"use strict";

const { readClocks } = require("./platform.js");

/** A reading of the clock, which a holder takes when it sends a request. */
class Moment {
  #readings = readClocks();

  /** Milliseconds, by the clock that has advanced most. */
  elapsed() {
    const now = readClocks();
    return Math.max(...this.#readings.map((then, index) => Number(now[index]) - then));
  }
}

exports.Moment = Moment;
