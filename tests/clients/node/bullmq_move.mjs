// Adds and runs jobs of BullMQ while its server is replaced; ../README.md describes the protocol.

import assert from "node:assert/strict";
import { once } from "node:events";
import { connect, createServer } from "node:net";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import { Queue, Worker } from "bullmq";
import { waitFor } from "./waiting.mjs";

const PRODUCERS = 2;
// Jobs that wait when the workers start, so that the snapshot has a backlog.
const BACKLOG = 200;
const JOBS_AFTER_MOVE = 100;

const logError = (error) => console.error(error.message);

// The library connects to forwarders, which stand for names in the DNS or for a load balancer.
let upstreams = process.argv[2].split(",").map(Number);
const masterName = process.argv[3];
const sockets = new Set();
const addresses = await Promise.all(
  upstreams.map(async (_, index) => {
    const forwarder = createServer({ noDelay: true }, (client) => {
      const server = connect({ host: "127.0.0.1", port: upstreams[index], noDelay: true });
      for (const [from, to] of [
        [client, server],
        [server, client],
      ]) {
        sockets.add(from);
        from.on("error", logError).on("close", () => {
          sockets.delete(from);
          to.destroy();
        });
        from.pipe(to);
      }
    });
    await once(forwarder.listen(0, "127.0.0.1"), "listening");
    return { host: "127.0.0.1", port: forwarder.address().port };
  }),
);

const connection = masterName ? { sentinels: addresses, name: masterName } : addresses[0];
const queue = new Queue("squares", { connection }).on("error", logError);
let [added, last, completed] = [0, Infinity, 0];
// The ids come from a counter in the server, so an increment that is lost or repeated would show.
const add = () => queue.add("square", added, { delay: added++ % 10 === 0 ? 100 : 0 });
await Promise.all(Array.from({ length: BACKLOG }, add));

const runs = [];
const square = async ({ data }) => {
  runs[data] = (runs[data] ?? 0) + 1;
  await sleep(10);
  return data * data;
};
const worker = new Worker("squares", square, { connection, concurrency: 8, lockDuration: 100_000 });
worker.on("error", logError).on("completed", () => (completed += 1));
const producers = Array.from({ length: PRODUCERS }, async () => {
  while (added < last) {
    await add();
    await sleep(20);
  }
});
const reports = setInterval(() => console.log(`progress ${completed}`), 50);

const lines = createInterface({ input: process.stdin });
const [ports] = await once(lines, "line");
lines.close();
[upstreams, last] = [ports.split(",").map(Number), added + JOBS_AFTER_MOVE];
sockets.forEach((socket) => socket.destroy());

await Promise.all(producers);
await waitFor("all jobs", () => completed >= added);
clearInterval(reports);
const counts = Object.entries(await queue.getJobCounts()).filter(([, count]) => count !== 0);
assert.deepEqual(counts, [["completed", added]]);
assert.deepEqual(runs, Array(added).fill(1));
const jobs = await queue.getCompleted();
const numbers = Array.from({ length: added }, (_, number) => number);
const sorted = (of) => jobs.map(of).sort((one, other) => one - other);
assert.deepEqual(
  sorted((job) => job.returnvalue),
  numbers.map((number) => number * number),
);
assert.deepEqual(
  sorted((job) => job.id - 1),
  numbers,
);
await Promise.all([worker.close(), queue.close()]);
console.log(`verified ${added} jobs`);
process.exit(0);
