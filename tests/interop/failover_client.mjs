// An application for failover tests. It writes, blocks in BLPOP and subscribes to channels, with one library in cluster
// mode. Each success prints "@ OPERATION NOW_MS SINCE_MS", where SINCE_MS is when the write started or the message was
// sent. With "append", it only appends numbers to lists in all shards, and prints "@ append|error NOW_MS NUMBER".
//
// usage: failover_client.mjs LIBRARY default|timeouts|redirect|append TAG HOST:PORT...
// LIBRARY is the npm package, failover_apps.py describes the settings, TAG is the keys' hash tag, and the first node is
// the one that will be killed.
import Redis from "ioredis";

const [library, settings, tag, ...nodes] = process.argv.slice(2);
const hasTimeouts = settings === "timeouts" || settings === "append";
const LISTS = 8; // as in rolling_restart.py
const addresses = nodes.map((node) => ({ host: node.split(":")[0], port: Number(node.split(":")[1]) }));
const sleep = (ms) => new Promise((resolve) => setTimeout(resolve, ms));
const report = (what, since) => console.log("@", what, Date.now(), String(since));

// Each library is wrapped in five functions. Each opens its own client, because a blocked connection cannot be shared.
function ioredis({ Cluster }) {
  const redisOptions = hasTimeouts ? { connectTimeout: 1000, socketTimeout: 2000, keepAlive: 1000 } : {};
  const open = (options) => new Cluster(addresses, { redisOptions, ...options }).on("error", () => {});
  const listen = (event, subscribe, options) => async (channel, onMessage) => {
    const client = open(options).on(event, (_, message) => onMessage(message));
    await client[subscribe](channel);
    return () => client.disconnect();
  };
  return {
    writer: () => { const client = open(); return (key, value) => client.set(key, value); },
    appender: () => { const client = open(); return (key, value) => client.rpush(key, value); },
    popper: () => { const client = open(); return async (key) => (await client.blpop(key, 0))[1]; },
    subscribe: listen("message", "subscribe"),
    ssubscribe: listen("smessage", "ssubscribe", { shardedSubscribers: true }),
  };
}
function nodeRedis({ createCluster }) {
  const options = settings === "redirect" ? { topologyRefreshOnReconnectionAttemptStrategy: false } : !hasTimeouts ? {} : {
    defaults: { pingInterval: 1000, socket: { connectTimeout: 1000, socketTimeout: 2000, reconnectStrategy: 500 } },
    topologyRefreshOnReconnectionAttemptStrategy: 1000, // of version 6
  };
  const open = async () => {
    const client = createCluster({ rootNodes: nodes.map((node) => ({ url: `redis://${node}` })), ...options });
    await client.on("error", () => {}).connect();
    return client;
  };
  const listen = (subscribe) => async (channel, onMessage) => {
    const client = await open();
    await client[subscribe](channel, onMessage);
    return () => client.destroy();
  };
  return {
    writer: async () => { const client = await open(); return (key, value) => client.set(key, value); },
    appender: async () => { const client = await open(); return (key, value) => client.rPush(key, value); },
    popper: async () => { const client = await open(); return async (key) => (await client.blPop(key, 0)).element; },
    subscribe: listen("subscribe"),
    ssubscribe: listen("sSubscribe"),
  };
}
function glide({ GlideClusterClient, GlideClusterClientConfiguration: { PubSubChannelModes } }) {
  const advancedConfiguration = hasTimeouts ? { connectionTimeout: 500 } : {};
  const open = (options) => GlideClusterClient.createClient({ addresses, advancedConfiguration, ...options });
  const listen = (mode) => async (channel, onMessage) => {
    const client = await open({ pubsubSubscriptions: {
      channelsAndPatterns: { [mode]: new Set([channel]) },
      callback: ({ message }) => onMessage(String(message)),
    } });
    return () => client.close();
  };
  return {
    writer: async () => { const client = await open(); return (key, value) => client.set(key, value); },
    appender: async () => { const client = await open(); return (key, value) => client.rpush(key, [value]); },
    popper: async () => { const client = await open(); return async (key) => (await client.blpop([key], 0))[1]; },
    subscribe: listen(PubSubChannelModes.Exact),
    ssubscribe: listen(PubSubChannelModes.Sharded),
  };
}
const kinds = { ioredis, redis: nodeRedis, "@valkey/valkey-glide": glide };

// Repeats step, ignoring errors.
async function forever(step) {
  for (;;) {
    try {
      await step();
    } catch (error) {
      if (process.env.TRACE) console.error(library, Date.now(), error.message);
    }
    await sleep(10);
  }
}
async function write({ writer }) {
  const set = await writer();
  await forever(async () => {
    const since = Date.now();
    await set(`written:{${tag}}:${library}`, "x");
    report("write", since);
  });
}
async function append({ appender }) {
  const rpush = await appender();
  let number = 0;
  await forever(async () => {
    number++;
    try {
      await rpush(`list:${number % LISTS}:${library}`, String(number));
    } catch (error) {
      report("error", number);
      throw error;
    }
    report("append", number);
  });
}
async function pop({ popper }) {
  const blpop = await popper();
  await forever(async () => report("pop", await blpop(`queue:{${tag}}:${library}`)));
}
// Some libraries subscribe on a random node. Retry until the subscription is on the node that will be killed.
async function listen({ subscribe }) {
  const channel = `news:{${tag}}:${library}`;
  const dying = new Redis(addresses[0]).on("error", () => {});
  let isThere = false;
  while (!isThere) {
    const end = await subscribe(channel, (sent) => { if (isThere) report("message", sent); });
    await sleep(100);
    isThere = (await dying.pubsub("NUMSUB", channel))[1] > 0;
    if (!isThere) await end();
  }
  dying.disconnect();
}

const name = library.replace(/\d$/, ""); // several versions of a library have aliases
const app = kinds[name](await import(library));
if (settings === "append") await append(app);
write(app);
pop(app);
listen(app);
// ioredis supports sharded subscriptions from 5.7.
if (library !== "ioredis") app.ssubscribe(`shard:{${tag}}:${library}`, (sent) => report("smessage", sent));
