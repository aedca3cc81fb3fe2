// How the programs wait.

import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";

// A program gives up if what it waits for does not happen within this time.
const TIMEOUT_MS = 100_000;

/**
 * Polls until the condition holds.
 * @param {string} what
 * @param {() => boolean | Promise<boolean>} condition
 * @returns {Promise<void>}
 */
export async function waitFor(what, condition) {
  const deadline = Date.now() + TIMEOUT_MS;
  while (!(await condition())) {
    assert.ok(Date.now() < deadline, `timed out waiting for ${what}`);
    await sleep(50);
  }
}

/**
 * Polls until a count reaches its goal. The timeout applies to each step, not to the whole.
 * @param {string} what
 * @param {number} goal
 * @param {() => number | Promise<number>} count
 * @returns {Promise<void>}
 */
export async function waitForCount(what, goal, count) {
  for (let reached = await count(); reached < goal; ) {
    const before = reached;
    await waitFor(`more than ${before} ${what}`, async () => (reached = await count()) > before);
  }
}

/**
 * Returns at the first line on stdin, or at its end.
 * @returns {Promise<void>}
 */
export async function waitForLine() {
  await process.stdin[Symbol.asyncIterator]().next();
  process.stdin.destroy();
}
