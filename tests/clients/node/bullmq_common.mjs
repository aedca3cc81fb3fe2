// What the programs for BullMQ's backlogs share. As a program of its own, this file is the process
// whose workers die.

import assert from "node:assert/strict";
import { fork } from "node:child_process";
import { once } from "node:events";
import { fileURLToPath } from "node:url";
import { Worker } from "bullmq";
import { waitForCount } from "./waiting.mjs";

/** @typedef {import("bullmq").Queue} Queue */

const FILE = fileURLToPath(import.meta.url);
const DYING_WORKERS = 10;

/**
 * Lets the workers of another process take the oldest jobs, and kills it with SIGKILL.
 * @param {Queue} queue
 * @param {number} jobs
 * @returns {Promise<void>}
 */
export async function killWorkersThatHold(queue, jobs) {
  const child = fork(FILE, [JSON.stringify({ name: queue.name, connection: queue.opts.connection, jobs })]);
  await waitForCount("held jobs", jobs, () => {
    assert.equal(child.exitCode, null, "the workers have exited by themselves");
    return queue.getActiveCount();
  });
  child.kill("SIGKILL");
  await once(child, "exit");
  assert.equal(await queue.getActiveCount(), jobs);
}

/**
 * Checks the number of jobs in every state. States that are not named must be empty.
 * @param {Queue} queue
 * @param {Record<string, number>} expected
 * @returns {Promise<void>}
 */
export async function expectCounts(queue, expected) {
  const counts = Object.entries(await queue.getJobCounts());
  assert.deepEqual(Object.fromEntries(counts.filter(([, count]) => count !== 0)), expected);
}

/**
 * Ends the program with an error.
 * @param {unknown} error
 * @returns {never}
 */
export function fail(error) {
  console.error(error);
  process.exit(1);
}

if (process.argv[1] === FILE) {
  const { name, connection, jobs } = JSON.parse(process.argv[2]);
  // The locks expire soon, so that nobody waits the default 30 s for them.
  const options = { connection, lockDuration: 1_000, skipLockRenewal: true, skipStalledCheck: true };
  for (let number = 0; number < DYING_WORKERS; number += 1) {
    const concurrency = Math.floor((jobs + number) / DYING_WORKERS);
    if (concurrency > 0) {
      new Worker(name, () => new Promise(() => {}), { ...options, concurrency }).on("error", fail);
    }
  }
  process.on("disconnect", () => process.exit(1));
}
