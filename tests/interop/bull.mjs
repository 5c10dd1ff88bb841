// Bull, the predecessor of BullMQ. usage: bull.mjs HOST[:PORT]... (several hosts are a cluster)
import Bull from "bull";
import { assert, done, step } from "./common.mjs";
import { connectQueue, disconnect, keysLike, until } from "./servers.mjs";

const numbers = (count) => Array.from({ length: count }, (_, i) => i);
// Ignores the default address that Bull passes in.
const createClient = (type, { host, port, ...options }) => connectQueue(options);

async function withQueue(name, run, options = {}) {
  const open = [];
  const join = () => {
    const queue = new Bull(name, { createClient, prefix: "{bull}", ...options });
    queue.on("error", (e) => { throw e; });
    open.push(queue);
    return queue;
  };
  try {
    await run(join(), join);
    await open[0].obliterate({ force: true });
    await until(`nothing left of ${name}`, async () => (await keysLike(open[0].client, `{bull}:${name}:*`)).length === 0);
  } finally {
    await Promise.all(open.map((queue) => queue.close()));
  }
}
const completed = (queue, count) => until(`${count} jobs of ${queue.name} completed`,
  async () => (await queue.getCompletedCount()) === count);

await step("several workers do every job once", () => withQueue("many", async (queue, join) => {
  const runs = [];
  let events = 0;
  const subscribed = new Promise((resolve) => queue.once("registered:global:completed", resolve));
  queue.on("global:completed", () => events++);
  await subscribed;
  for (let i = 0; i < 3; i++) join().process(5, async (job) => { runs.push(job.data.n); return job.data.n; });
  await queue.addBulk(numbers(200).map((n) => ({ data: { n } })));
  await completed(queue, 200);
  assert.deepEqual(runs.sort((a, b) => a - b), numbers(200));
  await until("an event for each job", () => events === 200);
  assert.equal((await queue.clean(0, "completed", 50)).length, 50);
  assert.equal(await queue.getCompletedCount(), 150);
}));
await step("priorities, delays and retries", () => withQueue("order", async (queue) => {
  const order = [];
  for (const priority of [3, 1, 2]) await queue.add({ name: `priority ${priority}` }, { priority });
  await queue.addBulk([
    { data: { name: "late", after: 600 }, opts: { delay: 600, attempts: 3, backoff: 20 } },
    { data: { name: "soon", after: 300 }, opts: { delay: 300 } },
  ]);
  queue.process(async (job) => {
    order.push(job.data.name);
    assert.ok(Date.now() >= job.timestamp + (job.data.after ?? 0));
    if (job.data.name === "late" && job.attemptsMade < 2) throw new Error("again");
  });
  await completed(queue, 5);
  assert.deepEqual(order, ["priority 1", "priority 2", "priority 3", "soon", "late", "late", "late"]);
}));
await step("a rate limit, a pause, a repeated job", () => withQueue("limited", async (queue) => {
  const times = [];
  await queue.pause();
  await queue.addBulk(numbers(6).map((n) => ({ data: { n } })));
  await queue.add({ n: -1 }, { repeat: { every: 100, limit: 3 } });
  queue.process(async (job) => { times.push([job.data.n, Date.now()]); });
  const from = Date.now();
  await queue.resume();
  await completed(queue, 9);
  assert.deepEqual(times.filter(([n]) => n >= 0).map(([n]) => n), numbers(6));
  // The clocks of server and client may differ by a pause of the machine.
  assert.ok(times[8][1] - from >= 750, `nine jobs after ${times[8][1] - from} ms`);
}, { limiter: { max: 3, duration: 400 } }));
await step("a worker's jobs go to another when it dies", () => withQueue("stalled", async (queue, join) => {
  const job = await queue.add({});
  const dead = join();
  dead.settings.lockDuration = 300;
  dead.settings.lockRenewTime = 3_600_000;
  assert.equal((await dead.getNextJob()).id, job.id);
  const stalled = [];
  queue.on("stalled", (j) => stalled.push(j.id));
  queue.process(async () => "done");
  assert.equal(await job.finished(), "done");
  await until("word of it", () => stalled.length > 0);
  assert.deepEqual(stalled, [job.id]);
}, { settings: { stalledInterval: 200 } }));
await disconnect();
done("Bull");
