// Prints the messages that the Sentinel client of node-redis gets; ../README.md describes the test.

import { createSentinel } from "@redis/client";
import { logError, nodes } from "./load.mjs";

const sentinel = createSentinel({ name: "mymaster", sentinelRootNodes: nodes });
sentinel.on("error", logError);
await sentinel.connect();
await sentinel.subscribe("news", (message) => console.log(message));
