// Writes and subscribes with a recipe for ioredis; ../README.md describes the protocol.

import { logError } from "./load.mjs";
import { name, receive, recipeFile, runSteps } from "./steps.mjs";

const { client, subscriber = client.duplicate() } = await import(recipeFile);
client.on("error", logError);
subscriber.on("error", logError).on("message", (_channel, number) => receive(number));
await subscriber.subscribe(name);
await runSteps({
  write: (number) => client.sadd(name, number),
  send: (number) => client.publish(name, number),
  readAll: () => client.smembers(name),
});
