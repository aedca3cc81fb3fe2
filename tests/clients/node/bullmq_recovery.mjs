// BullMQ works off a backlog through Sentinel, after its workers were killed and while the leader
// fails; ../README.md describes the arguments and the output.

import assert from "node:assert/strict";
import { Queue, Worker } from "bullmq";
import { expectCounts, fail, killWorkersThatHold } from "./bullmq_common.mjs";
import { logError, nodes } from "./load.mjs";
import { waitForCount, waitForLine } from "./waiting.mjs";

const LARGE_BYTES = 10_000_000;
// Number of jobs that one call adds.
const BATCH = 500;

const [jobs, held, large] = process.argv[2].split(",").map(Number);
assert.ok(held <= jobs && large > 0, "usage: bullmq_recovery.mjs JOBS,HELD,LARGE HOST:PORT...");
const connection = { sentinels: nodes, name: "mymaster" };
const queue = new Queue("mail", { connection }).on("error", logError);

/**
 * The large jobs are spread evenly. The first one is among those that the killed workers hold.
 * @param {number} number
 * @returns {string}
 */
const textOf = (number) => `${number}.`.padEnd(number % Math.ceil(jobs / large) === 0 ? LARGE_BYTES : 100, "text");

for (let first = 0; first < jobs; first += BATCH) {
  const numbers = Array.from({ length: Math.min(BATCH, jobs - first) }, (_, offset) => first + offset);
  const job = (number) => ({ name: "mail", data: { number, text: textOf(number) }, opts: { jobId: `job-${number}` } });
  await queue.addBulk(numbers.map(job));
  console.log(`added ${first + numbers.length}`);
}
await killWorkersThatHold(queue, held);
await expectCounts(queue, { waiting: jobs - held, active: held });

const began = Date.now();
const performed = new Set();
const line = waitForLine();

/**
 * @param {import("bullmq").Job} job
 * @returns {Promise<void>}
 */
async function perform({ data: { number, text } }) {
  assert.ok(text === textOf(number), `job ${number} has another text`);
  if (performed.size >= jobs - jobs / 4) {
    await line;
  }
  performed.add(number);
}

// A job that a dying node hands out runs after its lock has expired, and counts as stalled again.
const options = { connection, concurrency: 16, lockDuration: 10_000, stalledInterval: 1_000, maxStalledCount: 20 };
const workers = [1, 2, 3, 4].map(() => new Worker(queue.name, perform, options).on("error", logError));
await waitForCount("completed jobs", jobs, async () => {
  // While the leader fails, a count may fail too.
  const { completed, failed } = (await queue.getJobCounts("completed", "failed").catch(logError)) ?? {};
  if (failed > 0) {
    fail((await queue.getFailed(0, 0))[0].failedReason);
  }
  console.log(`progress ${completed ?? 0}`);
  return completed ?? 0;
});
const seconds = (Date.now() - began) / 1_000;
assert.equal(performed.size, jobs);
await expectCounts(queue, { completed: jobs });
await Promise.all([...workers, queue].map((each) => each.close()));
console.log(`verified in ${seconds.toFixed(3)} s`);
