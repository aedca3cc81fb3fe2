// Prints how many jobs BullMQ completes per second; tests/versus runs it. One worker runs empty
// jobs while as many producers add them. The arguments are PORT JOBS CONCURRENCY.

import { performance } from "node:perf_hooks";
import { Queue, Worker } from "bullmq";

const [port, jobs, concurrency] = process.argv.slice(2).map(Number);
const connection = { host: "127.0.0.1", port };
const queue = new Queue("rate", { connection, defaultJobOptions: { removeOnComplete: true } });
const worker = new Worker("rate", async ({ data }) => data.number, { connection, concurrency });
await Promise.all([queue.waitUntilReady(), worker.waitUntilReady()]);

const finished = new Promise((resolve, reject) => {
  let completed = 0;
  worker.on("completed", () => ++completed === jobs && resolve());
  worker.on("error", reject);
});
let added = 0;
async function produce() {
  while (added < jobs) {
    await queue.add("echo", { number: added++ });
  }
}

const began = performance.now();
await Promise.all([finished, ...Array.from({ length: concurrency }, produce)]);
console.log((jobs * 1_000) / (performance.now() - began));
await Promise.all([worker.close(), queue.close()]);
