// The steps that test a recipe of the manual; ../README.md describes the protocol.

import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { waitForLine } from "./waiting.mjs";

const PAUSE_MS = 250;
// A step fails if its job or message does not arrive within this time.
const DELIVERY_TIMEOUT_MS = 3_000;

export const [recipeFile, name] = process.argv.slice(2);

/** @type {Set<number>} */
const received = new Set();

/**
 * Records that a worker or a subscriber has received the number of a step.
 * @param {number | string} number
 * @returns {void}
 */
export function receive(number) {
  received.add(Number(number));
}

/**
 * @param {number} number
 * @returns {Promise<void>}
 */
async function waitForDelivery(number) {
  const deadline = Date.now() + DELIVERY_TIMEOUT_MS;
  while (!received.has(number)) {
    assert.ok(Date.now() < deadline, `${number} has not arrived`);
    await sleep(PAUSE_MS);
  }
}

/**
 * Runs steps until stdin ends, checks the acknowledged writes, and exits.
 * @param {object} actions
 * @param {(number: string) => Promise<unknown>} actions.write
 * @param {(number: string) => Promise<unknown>} [actions.send] Must lead to a call of `receive`.
 * @param {() => Promise<Iterable<string>>} actions.readAll
 * @returns {Promise<never>}
 */
export async function runSteps({ write, send, readAll }) {
  const acknowledged = [];
  let [completed, isStopped] = [0, false];
  waitForLine().then(() => (isStopped = true));
  for (let number = 0; !isStopped; number += 1) {
    try {
      await write(String(number));
      acknowledged.push(String(number));
      if (send) {
        await send(String(number));
        await waitForDelivery(number);
      }
      console.log(`progress ${++completed}`);
    } catch (error) {
      console.error(error.message);
    }
    await sleep(PAUSE_MS);
  }
  const stored = new Set(await readAll());
  const missing = acknowledged.filter((number) => !stored.has(number));
  assert.deepEqual(missing, []);
  console.log(`verified ${acknowledged.length} writes`);
  process.exit(0);
}
