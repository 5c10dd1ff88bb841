// CLIENT LIST shows each connection's library, which current libraries send with CLIENT SETINFO when they connect.
import assert from "node:assert/strict";
import Redis from "ioredis6";
import { createClient } from "redis";
import { createClient as createClient5 } from "redis5";
import { createClient as createClient6 } from "redis6";
import { host, port, step, done } from "./common.mjs";

const line = (list, id) => list.split("\n").find((l) => l.startsWith(`id=${id} `));

await step("ioredis 6", async () => {
  const client = new Redis({ host, port });
  const id = await client.client("ID");
  const shown = line(await client.client("LIST"), id);
  client.disconnect();
  assert.match(shown, / lib-name=ioredis\S* lib-ver=\d+\.\d+\.\d+/);
});
for (const [name, create] of [["node-redis 4", createClient], ["node-redis 5", createClient5], ["node-redis 6", createClient6]]) {
  await step(name, async () => {
    const client = create({ socket: { host, port } });
    await client.connect();
    const id = await client.sendCommand(["CLIENT", "ID"]);
    const shown = line(await client.sendCommand(["CLIENT", "LIST"]), id);
    await client.quit();
    assert.match(shown, / lib-name=node-redis\S* lib-ver=\d+\.\d+\.\d+/);
  });
}
done("libraries");
