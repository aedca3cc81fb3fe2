// BullMQ with large backlogs; ../README.md describes the scenarios, the arguments and the output.

import assert from "node:assert/strict";
import { FlowProducer, Queue, Worker } from "bullmq";
import Redis from "ioredis";
import { expectCounts, fail, killWorkersThatHold } from "./bullmq_common.mjs";
import { waitForCount } from "./waiting.mjs";

/** @typedef {(size: number) => Promise<number>} Scenario Returns the seconds of its decisive step. */

// Number of jobs that one pipeline creates.
const BATCH = 1_000;
// Number of jobs that `removeOnComplete` keeps, and of new jobs that run with it.
const [KEPT, NEW_JOBS] = [100, 200];
// A full disk refuses a producer before it has added this many jobs of 10 KB.
const FULL_DISK_WRITES_MAX = 2_000;

const [port, db, size] = process.argv.slice(2, 5).map(Number);
const connection = { host: "127.0.0.1", port, db };

/** @type {(first: number, last: number) => number[]} */
const range = (first, last) => Array.from({ length: last - first + 1 }, (_, offset) => first + offset);
/** @type {(number: number) => {number: number, to: string, subject: string}} */
const dataOf = (number) => ({ number, to: `user-${number}@example.com`, subject: "Your order has been shipped" });
/** @type {(ids: (string | number)[]) => number[]} */
const sorted = (ids) => ids.map(Number).sort((a, b) => a - b);
/** @type {(job: import("bullmq").Job) => Promise<number>} */
const echo = async (job) => job.data.number;

/**
 * @param {() => Promise<unknown>} step
 * @returns {Promise<number>} its seconds
 */
async function timed(step) {
  const began = Date.now();
  await step();
  return (Date.now() - began) / 1_000;
}

/**
 * Runs four workers until they have completed this many jobs. Any error ends the program.
 * @param {number} jobs
 * @param {Partial<import("bullmq").WorkerOptions>} options
 * @param {(job: import("bullmq").Job) => Promise<number>} perform
 * @returns {Promise<number[]>} the results, in ascending order
 */
async function complete(jobs, options = {}, perform = echo) {
  const results = [];
  const workers = range(1, 4).map(() =>
    new Worker(queue.name, perform, { connection, concurrency: 8, ...options })
      .on("completed", (_, result) => results.push(result))
      .on("failed", (_, error) => fail(error))
      // A full disk refuses the pop with which an idle worker waits. The worker then polls for jobs.
      .on("error", (error) => error.message.includes("no job is handed out") || fail(error)),
  );
  await waitForCount("completed jobs", jobs, () => results.length);
  await Promise.all(workers.map((worker) => worker.close()));
  return sorted(results);
}

/**
 * Creates the jobs 1 to `jobs`. BullMQ creates the first one, and the others are copies of it.
 * @param {"wait" | "completed"} state
 * @param {number} jobs
 * @param {number} withData the number of jobs that get their hash; the others only get their id
 * @returns {Promise<void>}
 */
async function seed(state, jobs, withData = jobs) {
  await queue.add("mail", dataOf(1));
  if (state === "completed") {
    await complete(1);
  }
  const fields = await client.hgetall(queue.toKey("1"));
  for (let first = 2; first <= jobs; first += BATCH) {
    const ids = range(first, Math.min(first + BATCH - 1, jobs));
    const pipeline = client.pipeline();
    for (const id of ids.filter((id) => id <= withData)) {
      pipeline.hset(queue.toKey(id), { ...fields, data: JSON.stringify(dataOf(id)) });
    }
    if (state === "completed") {
      pipeline.zadd(queue.toKey(state), ...ids.flatMap((id) => [Number(fields.finishedOn) - id, id]));
    } else {
      pipeline.lpush(queue.toKey(state), ...ids);
    }
    (await pipeline.exec()).forEach(([error]) => assert.ifError(error));
  }
  await client.set(queue.toKey("id"), jobs);
}

/** @returns {Promise<number[]>} the ids of all jobs that have a hash, in ascending order */
async function storedJobs() {
  const keys = await client.keys(queue.toKey("[0-9]*"));
  return sorted(keys.map((key) => key.slice(queue.toKey("").length)));
}

/** @type {Record<string, Scenario>} */
const scenarios = {
  async stalled(jobs) {
    await seed("wait", jobs);
    await killWorkersThatHold(queue, jobs);
    // A worker looks for stalled jobs at this interval, by default every 30 s.
    const recover = async () => assert.deepEqual(await complete(jobs, { stalledInterval: 1_000 }), range(1, jobs));
    const seconds = await timed(recover);
    await expectCounts(queue, { completed: jobs });
    return seconds;
  },

  async "remove-on-complete"(jobs) {
    await seed("completed", jobs);
    const numbers = range(jobs + 1, jobs + NEW_JOBS);
    const opts = { removeOnComplete: { count: KEPT } };
    await queue.addBulk(numbers.map((number) => ({ name: "mail", data: dataOf(number), opts })));
    const seconds = await timed(async () => assert.deepEqual(await complete(NEW_JOBS), numbers));
    await expectCounts(queue, { completed: KEPT });
    const stored = await storedJobs();
    assert.deepEqual(stored, sorted(await queue.getRanges(["completed"], 0, -1)));
    assert.ok(stored[0] > jobs, "an old job is left");
    return seconds;
  },

  enqueue: (jobs) => timed(() => queue.addBulk(range(1, jobs).map((n) => ({ name: "mail", data: dataOf(n) })))),

  async "work-off"(jobs) {
    // The first jobs of a producer still pass, so they go to a queue without workers.
    const unserved = new Queue("unserved", { connection }).on("error", fail);
    for (const opts of [{}, { delay: 1_000 }, { priority: 1 }]) {
      await assert.rejects(async () => {
        for (let added = 0; added < FULL_DISK_WRITES_MAX; added += 1) {
          await unserved.add("mail", "x".repeat(10_000), opts);
        }
      }, /DISKFULL/);
    }
    await unserved.close();

    const perform = async (job) => {
      await job.updateProgress(50);
      return echo(job);
    };
    const seconds = await timed(async () => assert.deepEqual(await complete(jobs, {}, perform), range(1, jobs)));
    await expectCounts(queue, { completed: jobs });
    return seconds;
  },

  async drain(jobs) {
    await seed("wait", jobs);
    const seconds = await timed(() => queue.drain());
    await expectCounts(queue, {});
    assert.deepEqual(await storedJobs(), []);
    return seconds;
  },

  async clean(jobs) {
    await seed("completed", jobs);
    const seconds = await timed(async () => assert.deepEqual(sorted(await queue.clean(0, 0)), range(1, jobs)));
    await expectCounts(queue, {});
    assert.deepEqual(await storedJobs(), []);
    return seconds;
  },

  async obliterate(jobs) {
    await seed("wait", jobs);
    const seconds = await timed(() => queue.obliterate());
    assert.deepEqual(await client.keys(queue.toKey("*")), []);
    return seconds;
  },

  async flow(children) {
    const producer = new FlowProducer({ connection }).on("error", fail);
    const node = (number) => ({ name: "mail", queueName: queue.name, data: dataOf(number) });
    const flow = { ...node(0), name: "sum", children: range(1, children).map(node) };
    const seconds = await timed(() => producer.add(flow));
    await producer.close();
    await expectCounts(queue, { waiting: children, "waiting-children": 1 });
    const sum = async (job) => Object.values(await job.getChildrenValues()).reduce((a, b) => a + b);
    const results = await complete(children + 1, {}, (job) => (job.name === "sum" ? sum(job) : echo(job)));
    assert.deepEqual(results, [...range(1, children), (children * (children + 1)) / 2]);
    await expectCounts(queue, { completed: children + 1 });
    return seconds;
  },

  async "get-jobs"(jobs) {
    await seed("wait", jobs);
    const numbers = async () => (await queue.getJobs()).map((job) => job.data.number);
    return timed(async () => assert.deepEqual(sorted(await numbers()), range(1, jobs)));
  },

  async "remove-oldest"(jobs) {
    // The removal searches the whole list, but reads the hash of only one job.
    await seed("wait", jobs, 2);
    const oldest = await queue.getJob("1");
    const seconds = await timed(() => oldest.remove());
    await expectCounts(queue, { waiting: jobs - 1 });
    assert.deepEqual([await storedJobs(), await client.lindex(queue.toKey("wait"), -1)], [[2], "2"]);
    return seconds;
  },
};

const scenario = scenarios[process.argv[5]];
assert.ok(scenario, `usage: bullmq_backlog.mjs PORT DATABASE SIZE ${Object.keys(scenarios).join("|")}`);
const client = new Redis(connection).on("error", fail);
// `obliterate` removes only 1,000 jobs at a time. With the id of a tenant in their keys, even these are
// expensive, because the string hash of Lua 5.1 then skips some digits of a job.
const name = scenario === scenarios.obliterate ? "mail-3f2504e0-4f89-41d3-9a0c-0305e82c3301" : "mail";
const queue = new Queue(name, { connection }).on("error", fail);
const seconds = await scenario(size).catch(fail);
await Promise.all([queue.close(), client.quit()]);
console.log(`verified in ${seconds.toFixed(3)} s`);
