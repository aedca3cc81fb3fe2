// What the programs for the failure of a node share; ../README.md describes the protocol.

import { setTimeout as sleep } from "node:timers/promises";
import { waitForLine } from "./waiting.mjs";

const WRITERS = 4;

export const mode = process.argv[2];

export const nodes = process.argv.slice(3).map((address) => {
  const [host, port] = address.split(":");
  return { host, port: Number(port) };
});

export const logError = (error) => console.error(error.message);

// Calls `write` with new numbers until a line arrives on stdin. Returns the acknowledged ones.
export async function writeUntilStopped(write) {
  const acknowledged = [];
  let [next, isStopped] = [0, false];
  const writer = async () => {
    while (!isStopped) {
      const number = next++;
      try {
        await write(number);
        acknowledged.push(number);
      } catch (error) {
        logError(error);
        await sleep(50);
      }
    }
  };
  const writers = Array.from({ length: WRITERS }, writer);
  const reports = setInterval(() => console.log(`acknowledged ${acknowledged.length}`), 50);
  await waitForLine();
  isStopped = true;
  await Promise.all(writers);
  clearInterval(reports);
  return acknowledged;
}
