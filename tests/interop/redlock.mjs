// redlock. usage: redlock.mjs HOST[:PORT]…: several are a cluster
import Redlock from "redlock";
import { assert, done, step } from "./common.mjs";
import { connect, disconnect, isCluster, sleep, until } from "./servers.mjs";

const redis = connect();
const key = (name) => `{lock}:${name}`;
const hurried = { retryCount: 0 };
const patient = { retryCount: -1, retryDelay: 5, retryJitter: 5 };

await step("a lock is taken, extended, released", async () => {
  const locks = new Redlock([redis], hurried);
  const lock = await locks.lock(key("a"), 30_000);
  assert.equal(await redis.get(key("a")), lock.value);
  await assert.rejects(locks.lock(key("a"), 30_000), Redlock.LockError);
  const extended = await lock.extend(300_000);
  assert.ok((await redis.pttl(key("a"))) > 200_000);
  await extended.unlock();
  assert.equal(await redis.exists(key("a")), 0);
  await assert.rejects(extended.unlock(), Redlock.LockError);
});
await step("several resources are taken together or not at all", async () => {
  const locks = new Redlock([redis], hurried);
  const lock = await locks.lock([key("a"), key("b")], 30_000);
  await assert.rejects(locks.lock([key("c"), key("b")], 30_000), Redlock.LockError);
  assert.equal(await redis.exists(key("c")), 0);
  await lock.unlock();
  await (await locks.lock([key("c"), key("b")], 30_000)).unlock();
});
await step("a lock ends by itself, and cannot be extended then", async () => {
  const locks = new Redlock([redis], hurried);
  const lock = await new Redlock([redis], patient).lock(key("short"), 200);
  await until("the end of the lock", async () => !(await redis.exists(key("short"))));
  const next = await locks.lock(key("short"), 30_000);
  await assert.rejects(lock.extend(1000), Redlock.LockError);
  await assert.rejects(lock.unlock(), Redlock.LockError);
  assert.equal(await redis.get(key("short")), next.value);
  await next.unlock();
});
await step("never two holders", async () => {
  let holders = 0, most = 0;
  await redis.set(key("count"), 0);
  const work = async (client) => {
    const locks = new Redlock([client], patient);
    for (let i = 0; i < 10; i++) {
      const lock = await locks.lock(key("one"), 60_000);
      most = Math.max(most, ++holders);
      // A read-modify-write, which loses updates if there are two holders.
      const count = Number(await client.get(key("count")));
      await sleep(1);
      await client.set(key("count"), count + 1);
      holders--;
      await lock.unlock();
    }
  };
  await Promise.all(Array.from({ length: 8 }, () => work(connect())));
  assert.equal(most, 1);
  assert.equal(await redis.get(key("count")), "80");
});
// Three databases simulate three servers.
if (!isCluster)
  await step("most of the servers decide", async () => {
    const clients = [1, 2, 3].map((db) => connect({ db }));
    const locks = new Redlock(clients, hurried);
    await clients[0].set(key("most"), "another's");
    const lock = await locks.lock(key("most"), 30_000);
    assert.deepEqual(await Promise.all(clients.map((c) => c.get(key("most")))), ["another's", lock.value, lock.value]);
    await lock.unlock();
    await clients[1].set(key("most"), "another's");
    await assert.rejects(locks.lock(key("most"), 30_000), Redlock.LockError);
    assert.equal(await clients[2].exists(key("most")), 0);
    await Promise.all(clients.map((c) => c.del(key("most"))));
  });
await disconnect();
done("redlock");
