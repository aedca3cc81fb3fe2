// Writes with a recipe for Valkey GLIDE; ../README.md describes the protocol.

import { name, recipeFile, runSteps } from "./steps.mjs";

const { withClient } = await import(recipeFile);
await runSteps({
  write: (number) => withClient((client) => client.sadd(name, [number])),
  readAll: () => withClient((client) => client.smembers(name)),
});
