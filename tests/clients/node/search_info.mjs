// Checks FT.INFO as node-redis 4 parses it, which is by position. The arguments are PORT [DATABASE].

import assert from "node:assert/strict";
import { createClient } from "redis-4";

const [port, database = 0] = process.argv.slice(2).map(Number);
assert(port, "usage: search_info.mjs PORT [DATABASE]");
const client = await createClient({ socket: { host: "127.0.0.1", port }, database }).connect();

const schema = {
  title: { type: "TEXT", WEIGHT: 2 },
  genre: { type: "TAG", SEPARATOR: ";" },
  cover: { type: "VECTOR", ALGORITHM: "FLAT", TYPE: "FLOAT32", DIM: 2, DISTANCE_METRIC: "L2" },
};
await client.ft.create("books", schema, { ON: "HASH", PREFIX: "book:" });
await client.hSet("book:1", { title: "Tides", genre: "sea", cover: Buffer.alloc(8) });
await client.hSet("book:2", { title: "Dunes", genre: "sand", cover: Buffer.alloc(8) });
await client.hSet("book:3", { title: "A vector of the wrong size", cover: Buffer.alloc(4) });

const info = await client.ft.info("books");
assert.equal(info.indexName, "books");
assert.deepEqual(info.indexOptions, []);
assert.equal(info.indexDefinition.key_type, "HASH");
assert.deepEqual(info.indexDefinition.prefixes, ["book:"]);
const named = (name, details) => ({ identifier: name, attribute: name, ...details });
assert.deepEqual(
  info.attributes.map((attribute) => ({ ...attribute })),
  [
    named("title", { type: "TEXT", WEIGHT: "2" }),
    named("genre", { type: "TAG", SEPARATOR: ";" }),
    named("cover", { type: "VECTOR", algorithm: "FLAT", data_type: "FLOAT32", dim: 2, distance_metric: "L2" }),
  ],
);
assert.equal(Number(info.numDocs), 2);
// The library misreads the values after these in RediSearch 2.10 too.
for (const name of ["maxDocId", "numTerms", "numRecords", "invertedSzMb", "vectorIndexSzMb", "keyTableSizeMb"]) {
  assert(Number(info[name]) >= 0, `${name} is ${info[name]}`);
}

await client.quit();
console.log("verified the description of an index");
