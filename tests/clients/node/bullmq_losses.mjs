// Keeps a ledger of BullMQ's jobs; ../README.md describes the protocol.

import assert from "node:assert/strict";
import { appendFileSync } from "node:fs";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import { Queue, Worker } from "bullmq";
import { logError } from "./load.mjs";

const PAUSE_MS = 250;
// The time after which a delayed or a failed job is due.
const DELAY_MS = 1_000;

const [recipeFile, name] = process.argv.slice(2);
const { connection } = await import(recipeFile);
const defaultJobOptions = { attempts: 2, backoff: DELAY_MS, removeOnComplete: true };
const queue = new Queue(name, { connection, defaultJobOptions }).on("error", logError);
let nextNumber = 0;

/** @type {(event: string, number: number) => void} */
const record = (event, number) => appendFileSync(recipeFile.replace(/mjs$/, "ledger"), `${event} ${number}\n`);

/**
 * Does the work of a job. Some jobs fail at their first attempt.
 * @param {import("bullmq").Job} job
 * @returns {Promise<void>}
 */
async function perform({ data: number, attemptsMade }) {
  if (number % 20 === 7 && attemptsMade === 0) {
    throw new Error("planned failure");
  }
  record("completed", number);
}

/**
 * Adds one job. Each attempt has a new number, because a failed attempt may have taken effect.
 * @returns {Promise<void>}
 */
async function add() {
  for (;;) {
    const number = nextNumber++;
    try {
      await queue.add("job", number, { delay: number % 10 === 3 ? DELAY_MS : 0 });
      return record("added", number);
    } catch (error) {
      logError(error);
      await sleep(PAUSE_MS);
    }
  }
}

for await (const line of createInterface({ input: process.stdin })) {
  const [command, count] = line.split(" ");
  if (command === "add") {
    for (let added = 0; added < Number(count); added += 1) {
      await add();
    }
  } else {
    assert.equal(command, "work");
    new Worker(name, perform, { connection, concurrency: 10 }).on("error", logError);
  }
}

// A job that a worker has completed meanwhile has no data.
const stored = await queue.getJobs(["waiting", "delayed", "active", "failed"]);
stored.filter(Boolean).forEach((job) => record("stored", job.data));
process.exit(0);
