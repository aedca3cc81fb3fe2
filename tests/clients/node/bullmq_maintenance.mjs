// Adds and runs jobs while nodes are restarted or replaced; ../README.md describes the protocol.

import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { Queue, Worker } from "bullmq";
import { expectCounts } from "./bullmq_common.mjs";
import { logError } from "./load.mjs";
import { waitForCount, waitForLine } from "./waiting.mjs";

const PAUSE_MS = 20;
// The first jobs load the scripts, so their times do not count.
const WARM_UP_JOBS = 20;

/**
 * @param {number[]} times
 * @returns {number}
 */
function longestGap(times) {
  return Math.max(...times.map((time, place) => (place < WARM_UP_JOBS ? 0 : time - times[place - 1])));
}

const [recipeFile, name] = process.argv.slice(2);
const { connection } = await import(recipeFile);
/** @type {number[]} */
const added = [];
/** @type {{ number: number, time: number }[]} */
const runs = [];
const queue = new Queue(name, { connection }).on("error", logError);
const options = { connection, concurrency: 5 };
new Worker(name, async ({ data }) => runs.push({ number: data, time: Date.now() }), options).on("error", logError);

let isStopped = false;
waitForLine().then(() => (isStopped = true));
while (!isStopped) {
  await queue.add("job", added.length);
  console.log(`progress ${added.push(Date.now())}`);
  await sleep(PAUSE_MS);
}
await waitForCount("completed jobs", added.length, () => queue.getCompletedCount());
await expectCounts(queue, { completed: added.length });
const numbers = runs.map(({ number }) => number).sort((one, other) => one - other);
assert.deepEqual(numbers, [...added.keys()]);
console.log(`pauses ${longestGap(added)} ${longestGap(runs.map(({ time }) => time))}`);
process.exit(0);
