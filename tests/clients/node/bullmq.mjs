// Runs jobs through BullMQ's workers; ../README.md describes the arguments and the output.

import assert from "node:assert/strict";
import { FlowProducer, Queue, QueueEvents, Worker } from "bullmq";
import Redis from "ioredis";
import { waitFor, waitForCount, waitForLine } from "./waiting.mjs";

const [port, db = 0, jobs = 1_000] = process.argv.slice(2, 5).map(Number);
const held = process.argv[5] === "hold" ? jobs - Math.floor(jobs / 4) : null;
const connection = { host: "127.0.0.1", port, db, password: process.env.REDIS_PASSWORD };
const attemptsNeeded = (number) => (number % 20 === 7 ? 2 : 1);

// Counts the attempt and the completion, and returns a square.
async function perform(client, { number }) {
  if ((await client.hincrby("attempts", number, 1)) < attemptsNeeded(number)) {
    throw new Error("planned failure");
  }
  await client.hincrby("completed", number, 1);
  return number * number;
}

// Enqueues the jobs, and checks that each of them completes once.
async function runJobs(client, queue, events) {
  // The stream of events reports the results, through XREAD with BLOCK.
  const results = new Map();
  events.on("completed", ({ jobId, returnvalue }) => {
    results.set(jobId, returnvalue);
    if (results.size % 10 === 0 || results.size === jobs) {
      console.log(`progress ${results.size}`);
    }
  });
  for (let number = 0; number < jobs; number += 1) {
    if (number === held) {
      await waitForLine();
    }
    const options = { jobId: `job-${number}`, attempts: 2, backoff: 200, priority: number % 3 };
    await queue.add("square", { number }, { ...options, delay: number % 10 === 3 ? 1_000 : 0 });
  }
  await waitForCount("completed jobs", jobs, () => results.size);
  const [attempts, completions] = await Promise.all([client.hgetall("attempts"), client.hgetall("completed")]);
  for (let number = 0; number < jobs; number += 1) {
    const found = [results.get(`job-${number}`), Number(attempts[number]), Number(completions[number])];
    assert.deepEqual(found, [number * number, attemptsNeeded(number), 1], `job ${number}: ${found}`);
  }
  const { completed, ...others } = await queue.getJobCounts();
  assert.equal(completed, jobs);
  assert.deepEqual(Object.entries(others).filter(([, count]) => count !== 0), []);
}

// A parent job runs after its children and reads their results.
async function runFlow() {
  const sum = async (job) => Object.values(await job.getChildrenValues()).reduce((a, b) => a + b, job.data.number);
  const [worker, producer] = [new Worker("sums", sum, { connection }), new FlowProducer({ connection })];
  const queue = new Queue("sums", { connection });
  const node = (number, children) => ({ name: "sum", queueName: "sums", data: { number }, children });
  const { job } = await producer.add(node(1, [node(20), node(300)]));
  await waitFor("the parent job", () => job.isCompleted());
  assert.equal((await queue.getJob(job.id)).returnvalue, 321);
  await Promise.all([worker.close(), producer.close()]);
  await queue.obliterate();
  await queue.close();
}

async function main() {
  assert.ok(port > 0, "usage: bullmq.mjs PORT [DATABASE [JOBS [hold]]]");
  const client = new Redis(connection);
  const queue = new Queue("squares", { connection });
  const events = new QueueEvents("squares", { connection, lastEventId: "0" });
  const work = (job) => perform(client, job.data);
  const workers = [1, 2].map(() => new Worker("squares", work, { connection, concurrency: 4 }));
  // BullMQ finds its workers with CLIENT LIST.
  await waitFor("both workers to connect", async () => (await queue.getWorkersCount()) === 2);
  await runJobs(client, queue, events);
  await runFlow();
  await Promise.all([...workers, events, queue].map((each) => each.close()));
  await client.quit();
  console.log(`verified ${jobs} jobs`);
}

main().catch((error) => {
  console.error(error);
  process.exit(1);
});
