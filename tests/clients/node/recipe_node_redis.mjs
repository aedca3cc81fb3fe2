// Writes and subscribes with the recipe for node-redis; ../README.md describes the protocol.

import { name, receive, recipeFile, runSteps } from "./steps.mjs";

const { client } = await import(recipeFile);
// The query makes the recipe run again. This second client has no commands that could fail.
const { client: subscriber } = await import(`${recipeFile}?subscriber`);
await subscriber.subscribe(name, receive);
await runSteps({
  write: (number) => client.sAdd(name, number),
  send: (number) => client.publish(name, number),
  readAll: () => client.sMembers(name),
});
