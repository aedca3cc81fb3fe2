// Adds and runs jobs with the recipe for BullMQ; ../README.md describes the protocol.

import { Queue, Worker } from "bullmq";
import { logError } from "./load.mjs";
import { name, receive, recipeFile, runSteps } from "./steps.mjs";

const { connection } = await import(recipeFile);
const [served, unserved] = [name, `${name}-unserved`].map((it) => new Queue(it, { connection }).on("error", logError));
new Worker(name, async ({ data }) => receive(data), { connection }).on("error", logError);
await runSteps({
  write: (number) => unserved.add("step", number),
  send: (number) => served.add("step", number),
  readAll: async () => (await unserved.getWaiting()).map((job) => job.data),
});
