// rate-limiter-flexible through ioredis and node-redis. usage: rate-limiter.mjs HOST[:PORT]…: several are a cluster
import { BurstyRateLimiter, RateLimiterQueue, RateLimiterRedis, RateLimiterRes } from "rate-limiter-flexible";
import { createClient, createCluster } from "redis5";
import { assert, done, step } from "./common.mjs";
import { connect, disconnect, isCluster, servers, until } from "./servers.mjs";

const urls = servers.map(({ host, port }) => ({ url: `redis://${host}:${port}` }));
const nodeRedis = await (isCluster ? createCluster({ rootNodes: urls }) : createClient(urls[0])).connect();
const clients = { ioredis: { storeClient: connect() }, "node-redis": { storeClient: nodeRedis, useRedisPackage: true } };

for (const [name, client] of Object.entries(clients)) {
  const limiter = (options) => new RateLimiterRedis({ ...client, keyPrefix: `${name}:${options.points}`, ...options });
  const isRefused = (e) => e instanceof RateLimiterRes && e.remainingPoints === 0 && e.msBeforeNext > 0;

  await step(`${name}: so many points, and no more`, async () => {
    const limit = limiter({ points: 5, duration: 600 });
    for (let i = 1; i <= 5; i++) {
      const result = await limit.consume("user");
      assert.deepEqual([result.consumedPoints, result.remainingPoints, result.isFirstInDuration], [i, 5 - i, i === 1]);
    }
    await assert.rejects(limit.consume("user"), isRefused);
    assert.equal((await limit.get("user")).consumedPoints, 6);
    await limit.reward("user", 3);
    assert.equal((await limit.consume("user")).remainingPoints, 1);
    assert.equal(await limit.delete("user"), true);
    assert.equal(await limit.get("user"), null);
  });
  await step(`${name}: concurrent requests`, async () => {
    const limit = limiter({ points: 20, duration: 600 });
    const results = await Promise.allSettled(Array.from({ length: 200 }, () => limit.consume("crowd")));
    assert.equal(results.filter((r) => r.status === "fulfilled").length, 20);
    assert.ok(results.every((r) => r.status === "fulfilled" || isRefused(r.reason)));
  });
  await step(`${name}: blocked for longer`, async () => {
    const limit = limiter({ points: 2, duration: 600, blockDuration: 6000 });
    await limit.consume("user", 2);
    await assert.rejects(limit.consume("user"), (e) => isRefused(e) && e.msBeforeNext > 5_000_000);
    await limit.block("other", 3000);
    await assert.rejects(limit.consume("other"), (e) => isRefused(e) && e.msBeforeNext > 2_000_000);
  });
  await step(`${name}: points come back`, async () => {
    const limit = limiter({ points: 1, duration: 1 });
    const from = Date.now();
    await limit.consume("user");
    await until("a new point", () => limit.consume("user").then(() => true, (e) => !isRefused(e)));
    // The clocks of server and client may differ by a pause of the machine.
    assert.ok(Date.now() - from >= 900);
  });
  await step(`${name}: bursts, and those who wait`, async () => {
    const bursty = new BurstyRateLimiter(limiter({ points: 3, duration: 600 }),
      limiter({ points: 4, duration: 6000, keyPrefix: `${name}:burst` }));
    for (let i = 0; i < 7; i++) await bursty.consume("user");
    await assert.rejects(bursty.consume("user"));
    const queue = new RateLimiterQueue(limiter({ points: 10, duration: 1, keyPrefix: `${name}:queue` }));
    const from = Date.now();
    await Promise.all(Array.from({ length: 15 }, () => queue.removeTokens(1)));
    assert.ok(Date.now() - from >= 900);
  });
}
await nodeRedis.close();
await disconnect();
done("rate-limiter-flexible");
