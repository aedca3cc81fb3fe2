// Tests ioredis with the nodes on the command line; ../README.md describes the test.

import assert from "node:assert/strict";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import Redis from "ioredis";

const WORKERS = 6;
// A running node responds within its own limit of 5 s.
const TIMEOUT_MS = 10_000;
// Longer than any failover: a worker without success for this time gives up.
const RETRY_TIMEOUT_MS = 120_000;

function connect(address, options) {
  const colon = address.lastIndexOf(":");
  const client = new Redis({
    host: address.slice(0, colon),
    port: Number(address.slice(colon + 1)),
    connectTimeout: TIMEOUT_MS,
    commandTimeout: TIMEOUT_MS,
    retryStrategy: (times) => Math.min(20 * times, 500),
    ...options,
  });
  // Every command that fails reports the error too.
  client.on("error", () => {});
  return client;
}

// Retries a command on the same node, for idempotent commands.
const retrying = (address) => connect(address, { maxRetriesPerRequest: 2 });
// Retries nothing.
const nonRetrying = (address) => connect(address, { maxRetriesPerRequest: 0, autoResendUnfulfilledCommands: false });

// Runs commands through `one` and checks the results through `other`.
async function basics(one, other, prefix) {
  const key = (name) => `${prefix}/${name}`;
  assert.equal(await one.ping(), "PONG");
  assert.equal(await one.echo("here"), "here");
  const binary = Buffer.from(Array.from({ length: 700_000 }, (_, index) => (index * 7) % 256));
  assert.equal(await one.set(key("binary"), binary), "OK");
  assert.deepEqual(await other.getBuffer(key("binary")), binary);
  assert.equal(await other.get(key("none")), null);
  assert.equal(await one.mset(key("a"), "1", key("b"), "two"), "OK");
  assert.deepEqual(await other.mget(key("a"), key("b"), key("none")), ["1", "two", null]);
  assert.equal(await one.incr(key("a")), 2);
  assert.equal(await one.decrby(key("a"), 12), -10);
  await assert.rejects(one.incr(key("b")), /^ReplyError: ERR value is not an integer or out of range$/);
  const unknownCommand = /^ReplyError: ERR unknown command 'NOSUCH', with args beginning with: 'x' $/;
  await assert.rejects(one.call("NOSUCH", "x"), unknownCommand);
  assert.equal(await one.append(key("b"), "+"), 4);
  assert.equal(await other.strlen(key("b")), 4);
  assert.equal(await one.set(key("b"), "x", "NX"), null);
  assert.equal(await one.set(key("b"), "y", "XX", "GET"), "two+");
  assert.equal(await one.set(key("passing"), "x", "EX", 1_000), "OK");
  assert.ok([999, 1_000].includes(await other.ttl(key("passing"))));
  assert.equal(await one.persist(key("passing")), 1);
  assert.equal(await other.ttl(key("passing")), -1);
  assert.equal(await other.type(key("b")), "string");
  assert.equal(await one.getdel(key("passing")), "x");
  assert.equal(await other.exists(key("passing"), key("a")), 1);
  const found = [];
  for await (const keys of other.scanStream({ match: `${prefix}/*`, count: 2 })) {
    found.push(...keys);
  }
  assert.deepEqual(found.sort(), ["a", "b", "binary"].map(key));
  assert.ok((await one.dbsize()) >= 3);
  assert.equal(await one.del(key("a"), key("b"), key("binary"), key("none")), 3);
  assert.deepEqual(await other.keys(`${prefix}/*`), []);
  assert.match(await one.info(), /^loading:0\r$/m);
  assert.deepEqual(await one.config("GET", "appendonly"), ["appendonly", "yes"]);
  assert.equal(await one.client("SETNAME", "round"), "OK");
  assert.equal(await one.client("GETNAME"), "round");
}

// Tests pipelines and transactions.
async function transactions(one, other, prefix) {
  const key = (name) => `${prefix}/${name}`;
  const numbers = Array.from({ length: 500 }, (_, number) => number);
  const pipeline = one.pipeline();
  numbers.forEach((number) => pipeline.set(key(`p${number}`), number));
  numbers.forEach((number) => pipeline.get(key(`p${number}`)));
  const expected = [...numbers.map(() => [null, "OK"]), ...numbers.map((number) => [null, String(number)])];
  assert.deepEqual(await pipeline.exec(), expected);
  assert.equal(await other.del(...numbers.map((number) => key(`p${number}`))), 500);
  const done = await one.multi().set(key("t"), "text").incr(key("n")).get(key("t")).exec();
  assert.deepEqual(done, [[null, "OK"], [null, 1], [null, "text"]]);
  // An error rolls back the whole transaction, a difference from Redis that the manual mentions.
  await assert.rejects(one.multi().set(key("t"), "other").incr(key("t")).incr(key("n")).exec(), /EXECABORT/);
  assert.deepEqual(await other.mget(key("t"), key("n")), ["text", "1"]);
  await one.watch(key("n"));
  const now = Number(await one.get(key("n")));
  assert.deepEqual(await one.multi().set(key("n"), now + 1).exec(), [[null, "OK"]]);
  await one.watch(key("n"));
  await other.set(key("n"), "theirs");
  assert.equal(await one.multi().set(key("n"), "mine").exec(), null);
  assert.equal(await one.get(key("n")), "theirs");
  assert.equal(await one.del(key("t"), key("n")), 2);
}

// Writes and increments until it is stopped.
class Worker {
  written = 0;
  counted = 0;
  unknown = 0;

  constructor(number, addresses) {
    this.number = number;
    this.retrying = addresses.map(retrying);
    this.nonRetrying = addresses.map(nonRetrying);
    this.index = number % addresses.length;
  }

  async run(isStopped) {
    while (!isStopped()) {
      await this.write();
      await this.count();
    }
  }

  async write() {
    const key = `written/${this.number}/${this.written}`;
    const value = `${this.number} wrote ${this.written}`;
    const deadline = Date.now() + RETRY_TIMEOUT_MS;
    for (;;) {
      try {
        assert.equal(await this.retrying[this.index].set(key, value), "OK");
        this.written += 1;
        return;
      } catch (error) {
        await this.moveOn(error, deadline);
      }
    }
  }

  async count() {
    let value;
    try {
      value = await this.nonRetrying[this.index].incr(`counted/${this.number}`);
    } catch (error) {
      this.unknown += 1;
      return this.moveOn(error, Date.now() + RETRY_TIMEOUT_MS);
    }
    this.counted += 1;
    const min = this.counted;
    const max = this.counted + this.unknown;
    assert.ok(min <= value && value <= max, `INCR returned ${value}, expected ${min} to ${max}`);
  }

  // Switches to the next node, unless the error is permanent.
  async moveOn(error, deadline) {
    const isPermanent = error.name === "ReplyError" && !/^(CLUSTERDOWN|TRYAGAIN|LOADING|UNKNOWN) /.test(error.message);
    if (error instanceof assert.AssertionError || isPermanent || Date.now() > deadline) {
      throw error;
    }
    this.index = (this.index + 1) % this.retrying.length;
    await sleep(20);
  }
}

// Checks the data through every reachable node.
async function verify(workers, addresses) {
  let reachable = 0;
  for (const address of addresses) {
    const client = nonRetrying(address);
    try {
      await client.ping();
    } catch {
      continue;
    }
    reachable += 1;
    for (const { number, written, counted, unknown } of workers) {
      for (let from = 0; from < written; from += 500) {
        const numbers = Array.from({ length: Math.min(500, written - from) }, (_, index) => from + index);
        const values = await client.mget(numbers.map((each) => `written/${number}/${each}`));
        assert.deepEqual(values, numbers.map((each) => `${number} wrote ${each}`));
      }
      const total = Number(await client.get(`counted/${number}`));
      const max = counted + unknown;
      assert.ok(counted <= total && total <= max, `counted/${number} is ${total}, expected ${counted} to ${max}`);
    }
  }
  assert.ok(reachable >= 2, "at least two nodes must be reachable");
}

async function main(addresses) {
  for (const [index, address] of addresses.entries()) {
    const one = retrying(address);
    const other = retrying(addresses[(index + 1) % addresses.length]);
    await basics(one, other, `basics/${index}`);
    await transactions(one, other, `transactions/${index}`);
    await Promise.all([one.quit(), other.quit()]);
  }
  console.log("ready");

  const workers = Array.from({ length: WORKERS }, (_, number) => new Worker(number, addresses));
  const sum = (what) => workers.reduce((total, worker) => total + worker[what], 0);
  let stopped = false;
  createInterface({ input: process.stdin }).on("line", (line) => {
    stopped ||= line === "stop";
  });
  const reporter = setInterval(() => console.log(`acknowledged ${sum("written") + sum("counted")}`), 100);
  await Promise.all(workers.map((worker) => worker.run(() => stopped)));
  clearInterval(reporter);
  await verify(workers, addresses);
  console.log(`verified ${sum("written")} writes and ${sum("counted")} increments (${sum("unknown")} unknown)`);
  // The clients of the killed node would retry forever.
  process.exit(0);
}

main(process.argv.slice(2)).catch((error) => {
  console.error(error);
  process.exit(1);
});
