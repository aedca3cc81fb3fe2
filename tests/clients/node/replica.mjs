// Writes to the master and reads from a replica, with no password for the Sentinels. ../README.md has the protocol.

import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import Redis from "ioredis";
import { logError, nodes } from "./load.mjs";

const [master, replica] = ["master", "slave"].map((role) =>
  new Redis({ sentinels: nodes, name: "any-name", password: "a test password", role }).on("error", logError),
);
const port = async (client) => /^tcp_port:(\d+)/m.exec(await client.info("server"))[1];

for (let number = 0; ; number++) {
  try {
    await master.set("number", number);
    assert.equal(await replica.get("number"), String(number));
    console.log(await port(master), await port(replica));
  } catch (error) {
    if (error instanceof assert.AssertionError) throw error;
    logError(error);
  }
  await sleep(50);
}
