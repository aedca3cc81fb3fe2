// Commands that use what the template does not.

import { OK, Rejected, integer } from "./.outboard/sdk/js/outboard.js";

export const more = [
  {
    help: "FILL count -- writes random values, and then fails if there are none.",
    write(store, count) {
      for (let key = 0; key < integer(count); key++) store.put(1, `key ${key}`, String(Math.random()));
      store.put(1, "time", `${Date.now()} ${new Date().getTime()}`);
      if (count === "0") throw new Rejected("ERR nothing\nto fill");
      console.log("filled", count);
      return OK;
    },
  },
  {
    help: "DISTINCT -- the number of different values.",
    read: (store) => new Set([...store.scan(1, "key", "kez")].map(([, value]) => value)).size,
  },
  { help: "STAMPED -- whether FILL has run.", read: (store) => store.get(1, "time") !== undefined },
  { help: "KINDS text -- a reply of each kind.", read: (_, text) => [text, null, true, 1.5, { field: -1 }] },
  { help: "WHO -- the caller.", read: (store) => store.caller() },
  { help: "BROKEN -- throws.", write: () => null.length },
];
