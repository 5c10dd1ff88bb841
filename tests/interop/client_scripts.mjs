// Scripts and functions as client libraries offer them. usage: client_scripts.mjs HOST[:PORT]…: several are a cluster
import { createClient as createClient4, createCluster as createCluster4, defineScript as defineScript4 } from "redis";
import { createClient as createClient5, createCluster as createCluster5, defineScript as defineScript5 } from "redis5";
import { assert, binary, done, step } from "./common.mjs";
import { connect, disconnect, isCluster, servers } from "./servers.mjs";

const redis = connect();
const flush = () => Promise.all((isCluster ? redis.nodes("master") : [redis]).map((node) => node.script("FLUSH")));

await step("ioredis: own commands", async () => {
  redis.defineCommand("atMost", {
    numberOfKeys: 1, lua: "return {math.min(redis.call('INCR', KEYS[1]), tonumber(ARGV[1])), KEYS[1]}",
  });
  assert.deepEqual(await redis.atMost("{n}", 1), [1, "{n}"]);
  await flush();
  assert.deepEqual(await redis.atMost("{n}", 1), [1, "{n}"]);
  redis.defineCommand("swap", {
    lua: "local old = redis.call('GETSET', KEYS[1], ARGV[1]) redis.call('SET', KEYS[2], old or '') return old",
  });
  assert.equal(await redis.swap(2, "{n}", "{n}:old", binary), "2");
  assert.ok(binary.equals(await redis.swapBuffer(2, "{n}", "{n}:old", "x")));
  assert.ok(binary.equals(await redis.getBuffer("{n}:old")));
});
await step("ioredis: own commands in pipelines and transactions", async () => {
  await redis.del("{n}");
  const piped = await redis.pipeline().atMost("{n}", 9).get("{n}").atMost("{n}", 1).exec();
  assert.deepEqual(piped, [[null, [1, "{n}"]], [null, "1"], [null, [1, "{n}"]]]);
  const together = await redis.multi().set("{n}", 5).atMost("{n}", 9).exec();
  assert.deepEqual(together, [[null, "OK"], [null, [6, "{n}"]]]);
});
await step("ioredis: errors of scripts", async () => {
  redis.defineCommand("bad", { numberOfKeys: 1, lua: "return redis.call('LPUSH', KEYS[1], 1)" });
  redis.defineCommand("worse", { numberOfKeys: 1, lua: "return redis.error_reply('MINE not today')" });
  redis.defineCommand("worst", { numberOfKeys: 1, lua: "return nothing.at.all" });
  await assert.rejects(redis.bad("{n}"), /^ReplyError: WRONGTYPE/);
  await assert.rejects(redis.worse("{n}"), /^ReplyError: MINE not today$/);
  await assert.rejects(redis.worst("{n}"), /Script attempted to access nonexistent global variable 'nothing'/);
});

const library = `#!lua name=counters
local function add(keys, args) return redis.call('INCRBY', keys[1], args[1]) end
redis.register_function('add', add)
redis.register_function{function_name = 'read', flags = {'no-writes'},
  callback = function(keys) return redis.call('GET', keys[1]) end}`;
const urls = servers.map(({ host, port }) => ({ url: `redis://${host}:${port}` }));

// The two releases differ in how a custom command passes its arguments.
const releases = {
  "node-redis 4": [isCluster ? createCluster4 : createClient4, defineScript4, (...args) => args, (result) => result],
  "node-redis 5": [isCluster ? createCluster5 : createClient5, defineScript5, null, undefined],
};
for (const [name, [create, defineScript, transformArguments, transformReply]] of Object.entries(releases)) {
  const parseCommand = (parser, key, ...args) => { parser.pushKey(key); parser.push(...args); };
  const own = (NUMBER_OF_KEYS) => ({ NUMBER_OF_KEYS, FIRST_KEY_INDEX: 0, transformArguments, transformReply, parseCommand });
  const client = create({
    // node-redis 4 misparses the arguments of fCallRo, so it tries random nodes until one owns the key's slot.
    ...(isCluster ? { rootNodes: urls, maxCommandRedirections: 200 } : urls[0]),
    scripts: { multiply: defineScript({ ...own(1), SCRIPT: "return redis.call('GET', KEYS[1]) * ARGV[1]" }) },
    functions: { counters: { add: own(1), read: { ...own(1), IS_READ_ONLY: true } } },
  });
  await client.connect();
  await step(`${name}: scripts`, async () => {
    await client.set("{n}", "7");
    await flush();
    assert.equal(await client.multiply("{n}", "6"), 42);
    assert.equal(await client.multiply("{n}", "2"), 14);
    assert.deepEqual(await client.multi().set("{n}", "2").multiply("{n}", "4").exec(), ["OK", 8]);
    assert.equal(await client.eval("return ARGV[1] .. KEYS[1]", { keys: ["{n}"], arguments: ["of "] }), "of {n}");
  });
  await step(`${name}: functions`, async () => {
    const nodes = isCluster ? await Promise.all(client.masters.map((node) => client.nodeClient(node))) : [client];
    for (const node of nodes) assert.equal(await node.functionLoad(library, { REPLACE: true }), "counters");
    assert.equal(await client.counters.add("{n}", "3"), 5);
    assert.equal(await client.counters.read("{n}"), "5");
    assert.equal(await client.fCallRo("read", { keys: ["{n}"], arguments: [] }), "5");
    assert.deepEqual((await nodes[0].functionList()).map((l) => l.libraryName ?? l.library_name), ["counters"]);
  });
  await client.quit();
}
await disconnect();
done("scripts");
