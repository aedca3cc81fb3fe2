// Counts BullMQ's workers through Sentinel: at first, and again from a new connection after a line on stdin.

import { Queue, Worker } from "bullmq";
import { fail } from "./bullmq_common.mjs";
import { waitFor, waitForLine } from "./waiting.mjs";

const connection = { sentinels: [{ host: "127.0.0.1", port: Number(process.argv[2]) }], name: "mymaster" };

/**
 * Waits until a new connection to the current master finds this many workers.
 * @param {number} expected
 * @returns {Promise<void>}
 */
async function countWorkers(expected) {
  const queue = new Queue("mail", { connection });
  await waitFor(`${expected} workers`, async () => (await queue.getWorkersCount()) === expected);
  await queue.close();
}

/** @returns {Promise<void>} */
async function main() {
  const workers = [1, 2].map(() => new Worker("mail", async () => {}, { connection }));
  await countWorkers(2);
  console.log("progress 1");
  await waitForLine();
  await countWorkers(2);
  await Promise.all(workers.map((worker) => worker.close()));
  await countWorkers(0);
  console.log("verified 2 workers");
}

main().catch(fail);
