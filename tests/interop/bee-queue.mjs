// bee-queue, which uses node-redis 3.x. usage: bee-queue.mjs HOST[:PORT]
import BeeQueue from "bee-queue";
import { assert, done, step } from "./common.mjs";
import { servers, until } from "./servers.mjs";

const numbers = (count) => Array.from({ length: count }, (_, i) => i);

async function withQueue(name, run, settings = {}) {
  const open = new Set();
  const join = async (more = {}) => {
    const queue = new BeeQueue(name, { redis: { ...servers[0] }, ...settings, ...more });
    queue.on("error", (e) => { throw e; });
    open.add(queue);
    return queue.ready();
  };
  try {
    const queue = await join({ isWorker: false });
    await run(queue, join, open);
    await queue.destroy();
  } finally {
    await Promise.all([...open].map((queue) => queue.close()));
  }
}
const succeeded = (queue, count) => until(`${count} jobs of ${queue.name} succeeded`,
  async () => (await queue.checkHealth()).succeeded === count);

await step("several workers do every job once", () => withQueue("many", async (queue, join) => {
  const runs = [], results = new Map();
  queue.on("job succeeded", (id, result) => results.set(id, result));
  for (let i = 0; i < 3; i++)
    (await join()).process(5, async (job) => { runs.push(job.data.n); return job.data.n * 2; });
  const jobs = numbers(300).map((n) => queue.createJob({ n }));
  assert.equal((await queue.saveAll(jobs)).size, 0);
  await succeeded(queue, 300);
  assert.deepEqual(runs.sort((a, b) => a - b), numbers(300));
  await until("an event for each job", () => results.size === 300);
  for (const job of jobs) assert.equal(results.get(job.id), job.data.n * 2);
  await queue.removeJob(jobs[0].id);
  assert.equal((await queue.checkHealth()).succeeded, 299);
}));
await step("delays and retries", () => withQueue("order", async (queue, join) => {
  const tries = [];
  for (const delay of [500, 250]) {
    const at = Date.now() + delay;
    await queue.createJob({ name: "delayed", at }).delayUntil(at).save();
  }
  await queue.createJob({ name: "bad" }).retries(3).backoff("exponential", 50).save();
  const worker = await join();
  worker.process(async (job) => {
    tries.push([job.data.name, Date.now(), job.data.at]);
    if (job.data.name === "bad") throw new Error("bad");
  });
  await succeeded(queue, 2);
  await until("the bad job's end", async () => (await queue.checkHealth()).failed === 1);
  const bad = tries.filter(([name]) => name === "bad").map(([, at]) => at);
  assert.equal(bad.length, 4);
  for (const [i, delay] of [50, 100, 200].entries()) assert.ok(bad[i + 1] - bad[i] >= delay);
  const delayed = tries.filter(([name]) => name === "delayed");
  assert.ok(delayed.every(([, at, from]) => at >= from) && delayed[0][2] < delayed[1][2]);
}, { activateDelayedJobs: true, delayedDebounce: 10 }));
await step("a worker's jobs go to another when it dies", () => withQueue("stalled", async (queue, join, open) => {
  const dead = await join();
  open.delete(dead);
  const taken = new Promise((resolve) => dead.process((job) => { resolve(job.id); return new Promise(() => {}); }));
  const job = await queue.createJob({}).save();
  assert.equal(await taken, job.id);
  await assert.rejects(dead.close(1), /timed out/);
  const worker = await join();
  const runs = [];
  worker.process(async (j) => { runs.push(j.id); });
  worker.checkStalledJobs(100);
  await succeeded(queue, 1);
  assert.deepEqual(runs, [job.id]);
}, { stallInterval: 1000 }));
done("bee-queue");
