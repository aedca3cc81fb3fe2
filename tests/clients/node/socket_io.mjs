// A Socket.IO server with the Redis adapter and one socket; ../README.md describes the protocol.

import { once } from "node:events";
import { createServer } from "node:http";
import { createInterface } from "node:readline";
import { createAdapter } from "@socket.io/redis-adapter";
import { Server } from "socket.io";
import { io as connect } from "socket.io-client";

const TIMEOUT_MS = 60_000;

const { client, subscriber } = await import(process.argv[2]);
const http = createServer();
const server = new Server(http, { adapter: createAdapter(client, subscriber, { requestsTimeout: TIMEOUT_MS }) });
await once(http.listen(0, "127.0.0.1"), "listening");
connect(`http://127.0.0.1:${http.address().port}`, { transports: ["websocket"], timeout: TIMEOUT_MS });
await once(server, "connection");
// The subscriber's reply follows the replies to the adapter's subscriptions.
await Promise.all([client.ping(), subscriber.ping()]);
console.log("ready");

for await (const label of createInterface({ input: process.stdin })) {
  console.log(`${label} ${(await server.fetchSockets()).length}`);
}
process.exit(0);
