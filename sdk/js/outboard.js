// Engines for Outboard, written as JavaScript functions. Arguments, keys and values are text.
//
// A command must depend on nothing but its arguments, the tables and the log's time. Nodes replace
// their instances at different moments, so keep no data in global variables. `Date` has the time of
// the log, `Math.random` is seeded anew for each command, and `console` writes to the node's log.

/// <reference path="./contract.d.ts" />
import * as callers from "outboard:engine/callers@0.8.0";
import * as changes from "outboard:engine/changes@0.8.0";
import * as log from "outboard:engine/log@0.8.0";
import * as returns from "outboard:engine/returns@0.8.0";
import * as tables from "outboard:engine/tables@0.8.0";

/**
 * What a command returns. `null` and `undefined` are nil, and a boolean is 0 or 1.
 * @typedef {typeof OK | null | undefined | boolean | number | bigint | string} Scalar
 * @typedef {Scalar | Reply[] | Map<string, Reply> | {[field: string]: Reply}} Reply
 */

/**
 * A command. `help` begins with its name and its arguments, which determine how many there can be:
 * `VISIT page [count] -- …` or `FORGET page [page ...] -- …`. `keys` is the number of arguments at
 * the beginning that are keys, or `"all"`. A write with one of the `kinds` runs above `maxmemory`.
 * @typedef {{help: string, keys?: number | "all", kinds?: ("frees" | "takes")[]} & (
 *   {write: (store: Store, ...words: string[]) => Reply} | {read: (store: View, ...words: string[]) => Reply}
 * )} Command
 */

/** @typedef {{timeMs: bigint, seed: bigint}} Moment */

/** The reply of a command that has nothing to tell. */
export const OK = Symbol("OK");

/** Ends a command with an error and discards its writes. The text begins with a word like `ERR`. */
export class Rejected extends Error {}

const PAGE_RECORDS = 64;
const encoder = new TextEncoder();
const decoder = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

/** The tables, for reading. A table is an ordered map from text to text, identified by a number. */
export class View {
  /** @param {number} nowMs */
  constructor(nowMs) {
    /** The time of the log, in milliseconds since 1970. */
    this.nowMs = nowMs;
  }

  /**
   * Returns who has sent the command: `user:NAME` for a Redis user, `client:NAME` for a native
   * client, and nothing for what a node runs itself.
   * @returns {string | undefined}
   */
  caller() {
    const caller = callers.current();
    return caller && `${caller.tag}:${caller.val}`;
  }

  /**
   * Returns the value of a key.
   * @param {number} table
   * @param {string} key
   * @returns {string | undefined}
   */
  get(table, key) {
    const value = tables.get(table, encoder.encode(key));
    return value && text(value);
  }

  /**
   * Yields the keys with `start <= key < end` in the order of their bytes, each with its value.
   * @param {number} table
   * @param {string} [start]
   * @param {string} [end]
   * @returns {Generator<[string, string]>}
   */
  *scan(table, start = "", end = undefined) {
    const limit = end === undefined ? undefined : encoder.encode(end);
    for (;;) {
      const page = unpack(tables.scan(table, encoder.encode(start), limit, PAGE_RECORDS, false));
      if (page.length === 0) return;
      for (let at = 0; at < page.length; at += 2) yield [page[at], page[at + 1]];
      start = `${page[page.length - 2]}\0`;
    }
  }
}

/** The tables, for reading and writing. */
export class Store extends View {
  /**
   * Sets the value of a key.
   * @param {number} table
   * @param {string} key
   * @param {string} value
   */
  put(table, key, value) {
    tables.put(table, encoder.encode(key), encoder.encode(value));
  }

  /**
   * Removes a key, and returns whether it existed.
   * @param {number} table
   * @param {string} key
   */
  delete(table, key) {
    return tables.delete(table, encoder.encode(key));
  }

  /**
   * Sends a message to the subscribers of a channel.
   * @param {string} channel
   * @param {string} message
   */
  publish(channel, message) {
    changes.publish(encoder.encode(channel), encoder.encode(message));
  }

  /**
   * Declares the write that puts back what this command hands out. It runs if the reply may be lost.
   * @param {string} key
   * @param {string[]} command
   */
  returnIfUndelivered(key, ...command) {
    returns.declare(0, encoder.encode(key), pack(command));
  }

  /**
   * Drops the returns of earlier commands for a key that this command deletes.
   * @param {string} key
   */
  cancelReturns(key) {
    returns.cancel(0, encoder.encode(key));
  }
}

/**
 * Parses an argument as an integer of 64 bits, or rejects the command.
 * @param {string} word
 */
export function integer(word) {
  if (/^(0|-?[1-9]\d{0,18})$/.test(word) && BigInt.asIntN(64, BigInt(word)) === BigInt(word)) return BigInt(word);
  throw new Rejected("ERR value is not an integer or out of range");
}

/**
 * Returns the two exports of an engine. `layout` names the format of its tables, such as `visits/1`.
 * @param {{name: string, version: string, layout: string, reads?: string[], commands: Command[]}} definition
 */
export function engine({ name, version, layout, reads = [], commands }) {
  const described = commands.map((command) => ({ command, spec: specOf(command) }));
  const byName = new Map(described.map((entry) => [entry.spec.name, entry]));
  const manifest = {
    name,
    version,
    layout: layoutOf(layout),
    reads: reads.map(layoutOf),
    converts: [],
    caches: false,
    databases: 1,
    reportsKeys: false,
    longArguments: false,
    commands: described.map(({ spec }) => spec),
  };
  const kinds = described.flatMap(({ command, spec }) => (command.kinds ?? []).map((kind) => `${kind} ${spec.name}\n`));

  /** @type {(at: Moment, packed: Uint8Array) => Reply} */
  const call = (at, packed) => {
    const [called, ...words] = unpack(packed);
    const entry = byName.get(called.toUpperCase());
    if (!entry) throw new Rejected(`ERR unknown command '${called.slice(0, 128)}'`);
    const { command, spec } = entry;
    if (words.length < spec.argumentsMin || words.length > (spec.argumentsMax ?? Infinity)) {
      throw new Rejected(`ERR wrong number of arguments for '${spec.name.toLowerCase()}' command`);
    }
    const nowMs = Number(at.timeMs);
    return "write" in command ? command.write(new Store(nowMs), ...words) : command.read(new View(nowMs), ...words);
  };

  /** @type {(at: Moment, context: unknown, packed: Uint8Array) => Uint8Array} */
  const run = (at, _context, packed) => {
    moment = { timeMs: at.timeMs, seed: at.seed };
    try {
      return encoder.encode(encode(call(at, packed)));
    } catch (error) {
      // A string that is thrown becomes the error of the contract, and an `Error` a trap.
      if (error instanceof Rejected) throw error.message.replace(/[\r\n]+/g, " ");
      // The node shows the last error in the log as the reason for the trap.
      log.write("error", describe(error));
      throw new Error("the command failed", { cause: error });
    }
  };

  return {
    commands: { describe: () => manifest, describeTables: () => kinds.join(""), open() {}, apply: run, query: run },
    conversion: {
      convert() {
        throw "this engine converts no tables";
      },
      records: () => [],
      exceptions: () => [],
    },
  };
}

/** @param {Command} command */
function specOf(command) {
  const [name, ...words] = command.help.split(" -- ")[0].trim().split(/\s+/);
  const required = words.join(" ").replace(/\[.*\]|\.\.\./g, "").match(/\S+/g) ?? [];
  const last = command.keys === "all" ? -1 : (command.keys ?? 0);
  return {
    name: name.toUpperCase(),
    summary: command.help,
    writes: "write" in command,
    waits: false,
    argumentsMin: required.length,
    argumentsMax: words.some((word) => word.includes("...")) ? undefined : words.length,
    keys: last === 0 ? { first: 0, last, step: 0 } : { first: 1, last, step: 1 },
  };
}

/** @param {string} layout */
function layoutOf(layout) {
  const parts = /^(.+)\/(\d+)$/.exec(layout);
  if (!parts) throw new Error(`the layout "${layout}" must be a name and a number, such as "visits/1"`);
  return { name: parts[1], number: Number(parts[2]) };
}

/** @param {Uint8Array} bytes */
function text(bytes) {
  try {
    return decoder.decode(bytes);
  } catch {
    throw new Rejected("ERR value is not valid UTF-8");
  }
}

/** @param {Uint8Array} packed */
function unpack(packed) {
  const lengths = new DataView(packed.buffer, packed.byteOffset, packed.byteLength);
  const words = [];
  for (let at = 0; at < packed.length; ) {
    const end = at + 4 + lengths.getUint32(at, true);
    words.push(text(packed.subarray(at + 4, end)));
    at = end;
  }
  return words;
}

/** @param {string[]} words */
function pack(words) {
  const encoded = words.map((word) => encoder.encode(word));
  const packed = new Uint8Array(encoded.reduce((bytes, word) => bytes + 4 + word.length, 0));
  const lengths = new DataView(packed.buffer);
  let at = 0;
  for (const word of encoded) {
    lengths.setUint32(at, word.length, true);
    packed.set(word, at + 4);
    at += 4 + word.length;
  }
  return packed;
}

/**
 * @param {Reply} reply
 * @returns {string}
 */
function encode(reply) {
  if (reply === null || reply === undefined) return "_\r\n";
  if (reply === OK) return "+OK\r\n";
  if (typeof reply === "string") return `$${encoder.encode(reply).length}\r\n${reply}\r\n`;
  if (typeof reply === "number" && !Number.isSafeInteger(reply)) {
    return `,${String(reply).replace("Infinity", "inf").toLowerCase()}\r\n`;
  }
  if (typeof reply !== "object") {
    const number = BigInt(reply);
    if (BigInt.asIntN(64, number) !== number) throw new RangeError("an integer in a reply must fit into 64 bits");
    return `:${number}\r\n`;
  }
  if (Array.isArray(reply)) return `*${reply.length}\r\n${Array.from(reply, encode).join("")}`;
  if (reply instanceof Promise) throw new TypeError("a command cannot be async");
  const fields = reply instanceof Map ? [...reply] : Object.entries(reply);
  return `%${fields.length}\r\n${fields.map(([field, value]) => encode(field) + encode(value)).join("")}`;
}

/**
 * Describes an error, with the function that has thrown it. Its line would be that of the bundle.
 * @param {unknown} error
 */
function describe(error) {
  if (!(error instanceof Error)) return String(error);
  return `${error.name} in ${error.stack?.split("@")[0] || "a command"}: ${error.message}`;
}

// The rest replaces what would differ between nodes.

/** The time of the running command, and the state of its random numbers. */
let moment = { timeMs: 0n, seed: 0n };

Math.random = () => {
  moment.seed = BigInt.asUintN(64, moment.seed * 6364136223846793005n + 1442695040888963407n);
  return Number(moment.seed >> 11n) / 2 ** 53;
};

Date.now = () => Number(moment.timeMs);
globalThis.Date = new Proxy(Date, {
  construct: (date, parts, target) => Reflect.construct(date, parts.length > 0 ? parts : [date.now()], target),
});

for (const name of ["crypto", "performance", "WeakRef", "FinalizationRegistry"]) {
  Reflect.deleteProperty(globalThis, name);
}

for (const method of /** @type {const} */ (["log", "debug", "info", "warn", "error"])) {
  console[method] = (...parts) => {
    // During the build, there is no node yet.
    if (moment.timeMs > 0n) log.write(method === "log" ? "info" : method, parts.map(String).join(" "));
  };
}
