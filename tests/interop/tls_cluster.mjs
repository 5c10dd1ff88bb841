// A cluster over TLS: each client discovers all nodes from one, verifies their hostnames and presents its certificate.
// usage: tls_cluster.mjs HOST PORT
import Redis from "ioredis";
import { createCluster } from "redis5";
import { assert, done, host, port, step, tls } from "./common.mjs";

const keys = Array.from({ length: 300 }, (_, i) => `key:${i}`);

await step("ioredis", async () => {
  const cluster = new Redis.Cluster([{ host, port }], { redisOptions: { tls }, slotsRefreshTimeout: 20_000 });
  assert.ok((await Promise.all(keys.map((k) => cluster.set(k, `io ${k}`)))).every((r) => r === "OK"));
  assert.deepEqual(await Promise.all(keys.map((k) => cluster.get(k))), keys.map((k) => `io ${k}`));
  assert.equal(cluster.nodes("master").length, 3);
  assert.ok(cluster.nodes("master").every((node) => node.options.port === port));
  cluster.disconnect();
});
await step("node-redis", async () => {
  const cluster = createCluster({ rootNodes: [{ socket: { host, port } }], defaults: { socket: { tls: true, ...tls } } });
  await cluster.connect();
  await Promise.all(keys.map((k) => cluster.set(k, `node ${k}`)));
  assert.deepEqual(await Promise.all(keys.map((k) => cluster.get(k))), keys.map((k) => `node ${k}`));
  assert.equal(cluster.masters.length, 3);
  assert.ok(cluster.masters.every((node) => node.port === port));
  await cluster.close();
});
done("clusters over TLS");
