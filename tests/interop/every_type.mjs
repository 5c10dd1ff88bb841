// Every type through ioredis (RESP2) and node-redis (RESP2 and RESP3): one node, or a cluster whose slots move under the
// clients. usage: every_type.mjs HOST [HOST…]: several are a cluster
import Redis from "ioredis";
import { createClient, createCluster } from "redis5";
import { assert, done, step } from "./common.mjs";

const hosts = process.argv.slice(2);
const isCluster = hosts.length > 1;
const port = 6379;

const typesOfIoredis = (redis, k) => [
  ["string", async () => {
    assert.equal(await redis.set(k("s"), "10"), "OK");
    assert.equal(await redis.incrbyfloat(k("s"), 0.5), "10.5");
    assert.equal(await redis.append(k("s"), "x"), 5);
  }],
  ["bitmap", async () => {
    assert.equal(await redis.setbit(k("b"), 7, 1), 0);
    assert.deepEqual(await redis.bitfield(k("b"), "INCRBY", "u8", 0, 4), [5]);
    assert.equal(await redis.bitcount(k("b"), 0, 7, "BIT"), 2);
  }],
  ["HyperLogLog", async () => {
    assert.equal(await redis.pfadd(k("p"), "a", "b", "c"), 1);
    assert.equal(await redis.pfcount(k("p")), 3);
  }],
  ["list", async () => {
    await redis.rpush(k("l"), "a", "b", "c");
    assert.deepEqual(await redis.lmpop(1, k("l"), "LEFT", "COUNT", 2), [k("l"), ["a", "b"]]);
    assert.deepEqual(await redis.blpop(k("l"), 1), [k("l"), "c"]);
  }],
  ["hash", async () => {
    await redis.hset(k("h"), { name: "Ada", year: 1815 });
    assert.equal(await redis.hincrby(k("h"), "year", 37), 1852);
    assert.deepEqual(await redis.hgetall(k("h")), { name: "Ada", year: "1852" });
  }],
  ["set", async () => {
    assert.equal(await redis.sadd(k("t"), 1, 2, 3), 3);
    assert.deepEqual(await redis.smismember(k("t"), 1, 9), [1, 0]);
    assert.equal(await redis.sintercard(1, k("t")), 3);
  }],
  ["sorted set", async () => {
    assert.equal(await redis.zadd(k("z"), 1.5, "a", 2, "b"), 2);
    assert.deepEqual(await redis.zrange(k("z"), 0, -1, "WITHSCORES"), ["a", "1.5", "b", "2"]);
    assert.equal(await redis.zrevrank(k("z"), "a"), 1);
  }],
  ["places", async () => {
    await redis.geoadd(k("g"), 13.361389, 38.115556, "Palermo", 15.087269, 37.502669, "Catania");
    assert.equal(await redis.geodist(k("g"), "Palermo", "Catania", "km"), "166.2742");
    assert.deepEqual(await redis.geosearch(k("g"), "FROMLONLAT", 15, 37, "BYRADIUS", 100, "km", "ASC"), ["Catania"]);
  }],
  ["stream", async () => {
    await redis.xadd(k("x"), "1-1", "f", "v");
    await redis.xgroup("CREATE", k("x"), "group", "0");
    assert.deepEqual(await redis.xreadgroup("GROUP", "group", "me", "COUNT", 5, "STREAMS", k("x"), ">"),
      [[k("x"), [["1-1", ["f", "v"]]]]]);
    assert.equal(await redis.xack(k("x"), "group", "1-1"), 1);
  }],
  ["sorting, keys", async () => {
    await redis.rpush(k("n"), 3, 1, 2);
    assert.deepEqual(await redis.sort(k("n"), "DESC"), ["3", "2", "1"]);
    assert.equal(await redis.object("ENCODING", k("n")), "listpack");
  }],
];

const typesOfNodeRedis = (redis, k) => [
  ["string", async () => {
    assert.equal(await redis.set(k("s"), "10"), "OK");
    assert.equal(await redis.incrByFloat(k("s"), 0.5), "10.5");
  }],
  ["bitmap", async () => {
    assert.equal(await redis.setBit(k("b"), 7, 1), 0);
    assert.deepEqual(await redis.bitField(k("b"), [{ operation: "INCRBY", encoding: "u8", offset: 0, increment: 4 }]), [5]);
    assert.equal(await redis.bitCount(k("b"), { start: 0, end: 7, mode: "BIT" }), 2);
  }],
  ["HyperLogLog", async () => {
    await redis.pfAdd(k("p"), ["a", "b", "c"]);
    assert.equal(await redis.pfCount(k("p")), 3);
  }],
  ["list", async () => {
    await redis.rPush(k("l"), ["a", "b", "c"]);
    assert.deepEqual(await redis.lmPop(k("l"), "LEFT", { COUNT: 2 }), [k("l"), ["a", "b"]]);
    assert.deepEqual({ ...(await redis.blPop(k("l"), 1)) }, { key: k("l"), element: "c" });
  }],
  ["hash", async () => {
    await redis.hSet(k("h"), { name: "Ada", year: 1815 });
    assert.equal(await redis.hIncrBy(k("h"), "year", 37), 1852);
    assert.deepEqual({ ...(await redis.hGetAll(k("h"))) }, { name: "Ada", year: "1852" });
  }],
  ["set", async () => {
    assert.equal(await redis.sAdd(k("t"), ["1", "2", "3"]), 3);
    assert.deepEqual([...(await redis.sMembers(k("t")))].sort(), ["1", "2", "3"]);
    assert.equal(await redis.sInterCard(k("t")), 3);
  }],
  ["sorted set", async () => {
    assert.equal(await redis.zAdd(k("z"), [{ score: 1.5, value: "a" }, { score: 2, value: "b" }]), 2);
    assert.deepEqual((await redis.zRangeWithScores(k("z"), 0, -1)).map((e) => ({ ...e })),
      [{ value: "a", score: 1.5 }, { value: "b", score: 2 }]);
    assert.equal(await redis.zScore(k("z"), "a"), 1.5);
    assert.deepEqual({ ...(await redis.zPopMax(k("z"))) }, { value: "b", score: 2 });
  }],
  ["places", async () => {
    await redis.geoAdd(k("g"), [{ longitude: 13.361389, latitude: 38.115556, member: "Palermo" },
      { longitude: 15.087269, latitude: 37.502669, member: "Catania" }]);
    assert.equal(await redis.geoDist(k("g"), "Palermo", "Catania", "km"), 166.2742);
    assert.deepEqual(await redis.geoSearch(k("g"), { longitude: 15, latitude: 37 }, { radius: 100, unit: "km" }), ["Catania"]);
  }],
  ["stream", async () => {
    assert.equal(await redis.xAdd(k("x"), "1-1", { f: "v" }), "1-1");
    const [entry] = await redis.xRange(k("x"), "-", "+");
    assert.deepEqual([entry.id, { ...entry.message }], ["1-1", { f: "v" }]);
    await redis.xGroupCreate(k("x"), "group", "0");
    assert.match(JSON.stringify(await redis.xReadGroup("group", "me", { key: k("x"), id: ">" })), /"1-1"/);
    assert.equal(await redis.xAck(k("x"), "group", "1-1"), 1);
  }],
];

// A slot without keys goes to another node, and nobody tells the client.
async function moveSlot(key) {
  const nodes = await Promise.all(hosts.map((host) => createClient({ socket: { host, port } }).connect()));
  const slot = String(await nodes[0].sendCommand(["CLUSTER", "KEYSLOT", key]));
  const ids = await Promise.all(nodes.map((n) => n.sendCommand(["CLUSTER", "MYID"])));
  const owners = await Promise.all(nodes.map((n) => n.sendCommand(["GET", key]).then(() => true, () => false)));
  const from = owners.indexOf(true), to = (from + 1) % ids.length;
  const setSlot = (node, ...words) => nodes[node].sendCommand(["CLUSTER", "SETSLOT", slot, ...words]);
  await setSlot(to, "IMPORTING", ids[from]);
  await setSlot(from, "MIGRATING", ids[to]);
  await setSlot(to, "NODE", ids[to]);
  await setSlot(from, "NODE", ids[to]);
  await Promise.all(nodes.map((n) => n.close()));
}

async function all(name, redis, steps) {
  // Each type in a slot of its own.
  const k = (letter) => `${name}:${letter}{${name}${letter}}`;
  for (const [type, run] of steps(redis, k)) await step(`${name}: ${type}`, run);
  if (!isCluster) return;
  await step(`${name}: follows a slot that has moved`, async () => {
    for (let i = 0; i < 5; i++) {
      await moveSlot(`${name}${i}`);
      assert.equal(await redis.set(`${name}${i}`, i), "OK");
      assert.equal(await redis.get(`${name}${i}`), String(i));
    }
  });
}

const io = isCluster ? new Redis.Cluster(hosts.map((host) => ({ host, port }))) : new Redis({ host: hosts[0], port });
await all("ioredis", io, typesOfIoredis);
await io.quit();
for (const RESP of [2, 3]) {
  const options = { RESP, unstableResp3: true };
  const redis = isCluster
    ? createCluster({ ...options, rootNodes: hosts.map((host) => ({ socket: { host, port } })) })
    : createClient({ ...options, socket: { host: hosts[0], port } });
  redis.on("error", (e) => { console.error(`FAIL ${e}`); process.exit(1); });
  await redis.connect();
  await all(`node-redis-resp${RESP}`, redis, typesOfNodeRedis);
  await redis.close();
}
done(isCluster ? "every type in a cluster" : "every type");
