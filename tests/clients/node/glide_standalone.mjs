// Prints whether the standalone client of Valkey GLIDE can write, in three configurations.

import { GlideClient, NodeDiscoveryMode } from "@valkey/valkey-glide";
import { nodes } from "./load.mjs";

const timeouts = { requestTimeout: 60_000, advancedConfiguration: { connectionTimeout: 60_000 } };
const configurations = {
  all: { addresses: nodes },
  first: { addresses: nodes.slice(0, 1) },
  static: { addresses: nodes, nodeDiscoveryMode: NodeDiscoveryMode.Static },
};
for (const [name, configuration] of Object.entries(configurations)) {
  try {
    const client = await GlideClient.createClient({ ...timeouts, ...configuration });
    console.log(`${name}: ${await client.set(name, "value")}`);
    client.close();
  } catch (error) {
    console.log(`${name}: ${JSON.stringify(error.message)}`);
  }
}
