// Client-side caching in node-redis: a caching client reads keys that another client changes, on one node or in a
// cluster with slot migration. usage: client_cache.mjs HOST... (several hosts are a cluster)
import * as redis5 from "redis5";
import * as redis6 from "redis6";
import { assert, done, step } from "./common.mjs";

const hosts = process.argv.slice(2);
const isCluster = hosts.length > 1;
const port = 6379;
const sleep = (ms) => new Promise((resolve) => setTimeout(resolve, ms));

async function connect({ createClient, createCluster }, options = {}) {
  const client = isCluster
    ? createCluster({ RESP: 3, ...options, rootNodes: hosts.map((host) => ({ socket: { host, port } })) })
    : createClient({ RESP: 3, ...options, socket: { host: hosts[0], port } });
  client.on("error", (e) => { console.error(`FAIL ${e}`); process.exit(1); });
  await client.connect();
  return client;
}

// Polls until the invalidation has arrived. Only a failing test reaches the timeout.
async function becomes(read, value) {
  const end = Date.now() + 20_000;
  while ((await read()) !== value) {
    if (Date.now() > end) throw new Error(`still ${await read()}, not ${value}`);
    await sleep(1);
  }
}

async function moveSlot(nodes, key) {
  const call = (node, ...words) => node.client.sendCommand(words);
  const slot = String(await call(nodes[0], "CLUSTER", "KEYSLOT", key));
  const owns = await Promise.all(nodes.map(async (n) => !/MOVED/.test(await call(n, "TYPE", key).catch(String))));
  const from = nodes[owns.indexOf(true)], to = nodes[owns.indexOf(false)];
  await call(to, "CLUSTER", "SETSLOT", slot, "IMPORTING", from.id);
  await call(from, "CLUSTER", "SETSLOT", slot, "MIGRATING", to.id);
  await call(from, "MIGRATE", to.host, String(port), key, "0", "5000");
  for (const node of [to, from, ...nodes]) await call(node, "CLUSTER", "SETSLOT", slot, "NODE", to.id);
}

async function caches(name, library) {
  const cached = await connect(library, { clientSideCache: { ttl: 0, maxEntries: 0, evictPolicy: "LRU" } });
  const writer = await connect(library);
  const stats = () => cached.clientSideCache.stats();
  const k = (what) => `${name}:${what}`;

  await step(`${name}: the second read is a cache hit`, async () => {
    await writer.set(k("a"), "1");
    assert.equal(await cached.get(k("a")), "1");
    const { hitCount } = stats();
    assert.equal(await cached.get(k("a")), "1");
    assert.equal(stats().hitCount, hitCount + 1);
  });
  await step(`${name}: every kind of change invalidates the cache`, async () => {
    const key = k("changes"), read = () => cached.get(key);
    await becomes(read, null);
    await writer.set(key, "1");
    await becomes(read, "1");
    await writer.incr(key);
    await becomes(read, "2");
    await writer.multi().incr(key).incr(key).exec();
    await becomes(read, "4");
    await writer.eval("return redis.call('incr', KEYS[1])", { keys: [key] });
    await becomes(read, "5");
    await writer.pExpire(key, 30);
    await becomes(read, null);
    await writer.set(key, "6");
    await becomes(read, "6");
    await writer.del(key);
    await becomes(read, null);
    await cached.set(key, "7");
    await becomes(read, "7");
  });
  await step(`${name}: no old value comes back, or stays, while many keys change`, async () => {
    const keys = Array.from({ length: 50 }, (_, i) => k(`busy${i}`)), last = 200, seen = keys.map(() => 0);
    let writing = true;
    const reading = (async () => {
      while (writing) {
        const values = await Promise.all(keys.map((key) => cached.get(key)));
        values.forEach((value, i) => {
          assert.ok(Number(value ?? 0) >= seen[i], `${keys[i]}: ${value} after ${seen[i]}`);
          seen[i] = Number(value ?? 0);
        });
        await sleep(0);
      }
    })();
    for (let n = 1; n <= last; n++) await Promise.all(keys.map((key) => writer.set(key, String(n))));
    writing = false;
    await reading;
    for (const key of keys) await becomes(() => cached.get(key), String(last));
  });
  if (isCluster) {
    await step(`${name}: keys that have moved, or were never there`, async () => {
      const nodes = await Promise.all(hosts.map(async (host) => {
        const client = library.createClient({ socket: { host, port } });
        await client.connect();
        return { host, client, id: await client.sendCommand(["CLUSTER", "MYID"]) };
      }));
      for (let i = 0; i < 4; i++) {
        const key = k(`moves${i}`), absent = `{${key}}absent`;
        await writer.set(key, "here");
        await becomes(() => cached.get(key), "here");
        assert.equal(await cached.get(absent), null);
        await moveSlot(nodes, key);
        await writer.set(key, "there");
        await writer.set(absent, "there");
        await becomes(() => cached.get(key), "there");
        await becomes(() => cached.get(absent), "there");
      }
      for (const { client } of nodes) client.destroy();
    });
  } else {
    await step(`${name}: FLUSHALL`, async () => {
      await writer.set(k("b"), "1");
      await becomes(() => cached.get(k("b")), "1");
      await writer.flushAll();
      await becomes(() => cached.get(k("b")), null);
    });
  }
  await cached.close();
  await writer.close();
}

await caches("node-redis-5", redis5);
await caches("node-redis-6", redis6);
done(isCluster ? "client-side caches in a cluster" : "client-side caches");
