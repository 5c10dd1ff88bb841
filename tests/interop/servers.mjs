// Connections to the servers on an application test's command line: NAME.mjs HOST[:PORT]... (several are a cluster).
import Redis from "ioredis";
import Redis6 from "ioredis6";

export const servers = process.argv.slice(2).map((address) => {
  const [host, port = 6379] = address.split(":");
  return { host, port: Number(port) };
});
export const isCluster = servers.length > 1;

const opened = [];
// ioredis allows one second for CLUSTER SLOTS by default, which is too short on a busy machine.
const slotsRefreshTimeout = 20_000;
export function connect(options = {}, { Cluster } = Redis) {
  const client = isCluster
    ? new Cluster(servers, { redisOptions: options, slotsRefreshTimeout })
    : new Redis({ ...servers[0], ...options });
  opened.push(client);
  return client;
}
// Job queues disconnect to abort a blocking command and reconnect immediately. In a cluster, ioredis 5 then leaks the
// new connection if the server is slow to close the old one, and the process never exits. ioredis 6 does not.
export const connectQueue = (options = {}) => connect({ ...options, maxRetriesPerRequest: null }, Redis6);
export async function disconnect() {
  await Promise.all(opened.splice(0).map((client) => client.quit()));
}

// Returns the matching keys of all primaries.
export async function keysLike(client, pattern) {
  const nodes = isCluster ? client.nodes("master") : [client];
  return (await Promise.all(nodes.map((node) => node.keys(pattern)))).flat();
}

export const sleep = (ms) => new Promise((resolve) => setTimeout(resolve, ms));

// Polls until the condition holds. Only a failing test reaches the timeout.
export async function until(what, isSo) {
  const end = Date.now() + 60_000;
  while (!(await isSo())) {
    if (Date.now() > end) throw new Error(`never seen: ${what}`);
    await sleep(10);
  }
}
