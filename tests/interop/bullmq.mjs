// BullMQ as an application uses it. usage: bullmq.mjs HOST[:PORT]…: several are a cluster
import { DelayedError, FlowProducer, Queue, QueueEvents, Relay, UnrecoverableError, WaitingError, Worker } from "bullmq";
import { createClient } from "redis5";
import { assert, done, step } from "./common.mjs";
import { connect, connectQueue, disconnect, isCluster, keysLike, servers, sleep, until } from "./servers.mjs";

// In a cluster the braces keep all keys of all queues in one slot.
const prefix = "{jobs}";
const connection = connectQueue();
const options = { connection, prefix };
const redis = connect();

// Runs a step with its own queue, then closes everything that the step opened.
async function withQueue(name, run, queueOptions = {}) {
  const queue = new Queue(name, { ...options, ...queueOptions });
  const open = [queue];
  const keep = (opened) => (open.unshift(opened), opened);
  const work = (processor, workerOptions = {}) => {
    const worker = keep(new Worker(name, processor, { ...options, ...queueOptions, ...workerOptions }));
    worker.on("error", (e) => { throw e; });
    return worker;
  };
  const listen = async () => {
    const events = keep(new QueueEvents(name, { ...options, lastEventId: "0" }));
    await events.waitUntilReady();
    return events;
  };
  try {
    await run({ queue, work, listen, keep });
  } finally {
    for (const opened of open) await opened.close();
  }
}
const completed = (queue, count) => until(`${count} jobs of ${queue.name} completed`,
  async () => (await queue.getCompletedCount()) === count);
const numbers = (count) => Array.from({ length: count }, (_, i) => i);

await step("several workers do every job once", () => withQueue("many", async ({ queue, work, listen }) => {
  const runs = new Map(), results = new Map();
  const events = await listen();
  events.on("completed", ({ jobId, returnvalue }) => results.set(jobId, [...(results.get(jobId) ?? []), returnvalue]));
  for (let i = 0; i < 4; i++)
    work(async (job) => {
      runs.set(job.data.n, (runs.get(job.data.n) ?? 0) + 1);
      await job.updateProgress(50);
      return job.data.n * 2;
    }, { concurrency: 5 });
  const jobs = [];
  for (let i = 0; i < 5; i++)
    jobs.push(...(await queue.addBulk(numbers(100).map((n) => ({ name: "double", data: { n: i * 100 + n } })))));
  await completed(queue, 500);
  assert.deepEqual([...runs.keys()].sort((a, b) => a - b), numbers(500));
  assert.ok([...runs.values()].every((count) => count === 1));
  await until("an event for each job", () => results.size === 500);
  for (const job of jobs) assert.deepEqual(results.get(job.id), [job.data.n * 2]);
  assert.deepEqual(await queue.getJobCounts("waiting", "active", "failed", "completed"),
    { waiting: 0, active: 0, failed: 0, completed: 500 });
}));

await step("one worker keeps the order", () => withQueue("order", async ({ queue, work }) => {
  const order = [];
  for (const n of numbers(50)) await queue.add("next", { n });
  await queue.add("first", { n: -1 }, { lifo: true });
  work(async (job) => { order.push(job.data.n); });
  await completed(queue, 51);
  assert.deepEqual(order, [-1, ...numbers(50)]);
}));

await step("delayed jobs are not early", () => withQueue("delayed", async ({ queue, work }) => {
  const order = [];
  work(async (job) => {
    assert.ok(Date.now() >= job.timestamp + job.data.delay, `${job.data.delay} ms were ${Date.now() - job.timestamp}`);
    order.push(job.data.delay);
  });
  const timestamp = Date.now();
  await queue.addBulk([600, 200, 400, 0].map((delay) => ({ name: "later", data: { delay }, opts: { delay, timestamp } })));
  const far = await queue.add("far", { delay: 0 }, { delay: 3_600_000 });
  await completed(queue, 4);
  assert.deepEqual(order, [0, 200, 400, 600]);
  assert.equal(await far.getState(), "delayed");
  await far.changeDelay(7_200_000);
  await far.promote();
  await completed(queue, 5);
}));

await step("failed jobs are tried again, later each time", () => withQueue("retries", async ({ queue, work, listen }) => {
  const tries = [];
  const events = await listen();
  const exhausted = new Promise((resolve) => events.on("retries-exhausted", resolve));
  work(async (job) => {
    if (job.name === "hopeless") throw new UnrecoverableError("no use");
    if (job.name === "never") throw new Error("not today");
    tries.push({ at: Date.now(), made: job.attemptsMade });
    if (tries.length < 4) throw new Error(`try ${tries.length}`);
    return "at last";
  });
  const backoff = { type: "exponential", delay: 100 };
  const job = await queue.add("fourth", {}, { attempts: 5, backoff });
  assert.equal(await job.waitUntilFinished(events), "at last");
  assert.deepEqual(tries.map((t) => t.made), [0, 1, 2, 3]);
  for (const [i, delay] of [100, 200, 400].entries()) assert.ok(tries[i + 1].at - tries[i].at >= delay);
  assert.equal((await queue.getJob(job.id)).attemptsMade, 4);

  const never = await queue.add("never", {}, { attempts: 3, backoff: 10 });
  await assert.rejects(never.waitUntilFinished(events), /not today/);
  assert.equal((await exhausted).jobId, never.id);
  const hopeless = await queue.add("hopeless", {}, { attempts: 3 });
  await assert.rejects(hopeless.waitUntilFinished(events), /no use/);
  const failed = await queue.getFailed();
  assert.deepEqual(failed.map((j) => [j.name, j.attemptsMade, j.stacktrace.length]), [["hopeless", 1, 1], ["never", 3, 3]]);
}));

await step("failed jobs are put back by hand", () => withQueue("again", async ({ queue, work }) => {
  let broken = true;
  work(async () => { if (broken) throw new Error("broken"); });
  await queue.addBulk(numbers(20).map((n) => ({ name: "job", data: { n } })));
  await until("20 failures", async () => (await queue.getFailedCount()) === 20);
  broken = false;
  await (await queue.getFailed())[0].retry();
  await completed(queue, 1);
  await queue.retryJobs({ state: "failed" });
  await completed(queue, 20);
}));

await step("parents come after their children", () => withQueue("parents", async ({ queue, work, listen, keep }) => {
  const order = [];
  const flows = keep(new FlowProducer(options));
  const events = await listen();
  keep(new Worker("children", async (job) => {
    if (job.data.fails) throw new Error("a bad child");
    order.push(job.name);
    return job.data.n;
  }, { ...options, concurrency: 4 }));
  const sum = async (job) => Object.values(await job.getChildrenValues()).reduce((a, b) => a + b, 0);
  work(async (job) => {
    order.push(job.name);
    return sum(job);
  });
  const child = (n) => ({ name: `child ${n}`, queueName: "children", data: { n } });
  const flow = await flows.add({
    name: "root", queueName: "parents",
    children: [
      { name: "left", queueName: "parents", children: [1, 2, 3].map(child) },
      { name: "right", queueName: "parents", children: [4, 5].map(child) },
      child(6),
    ],
  });
  assert.equal(await flow.job.waitUntilFinished(events), 21);
  assert.equal(order.length, 9);
  assert.equal(order.at(-1), "root");
  for (const n of [1, 2, 3]) assert.ok(order.indexOf(`child ${n}`) < order.indexOf("left"));
  for (const n of [4, 5]) assert.ok(order.indexOf(`child ${n}`) < order.indexOf("right"));
  const tree = await flows.getFlow({ id: flow.job.id, queueName: "parents" });
  assert.equal(tree.children.length, 3);

  const failing = await flows.add({
    name: "strict", queueName: "parents",
    children: [{ name: "bad", queueName: "children", data: { fails: true }, opts: { failParentOnFailure: true } }],
  });
  await assert.rejects(failing.job.waitUntilFinished(events), /failed/);
  const lenient = await flows.add({
    name: "lenient", queueName: "parents",
    children: [
      { name: "bad", queueName: "children", data: { fails: true }, opts: { ignoreDependencyOnFailure: true } }, child(7),
    ],
  });
  assert.equal(await lenient.job.waitUntilFinished(events), 7);
  assert.deepEqual(Object.values(await lenient.job.getIgnoredChildrenFailures()), ["a bad child"]);
}));

await step("schedulers make jobs again and again", () => withQueue("scheduled", async ({ queue, work }) => {
  const times = { tick: [], second: [] };
  work(async (job) => {
    const due = Number(job.id.split(":").at(-1));
    assert.ok(Date.now() >= due);
    times[job.name].push(due);
  });
  await queue.upsertJobScheduler("often", { every: 200, limit: 4 }, { name: "tick", data: { a: 1 } });
  await queue.upsertJobScheduler("seconds", { pattern: "* * * * * *" }, { name: "second" });
  assert.deepEqual((await queue.getJobSchedulers()).map((s) => s.key).sort(), ["often", "seconds"]);
  await until("four ticks, two seconds", () => times.tick.length === 4 && times.second.length >= 2);
  assert.ok(times.tick.every((due, i) => i === 0 || due - times.tick[i - 1] >= 200));
  assert.ok(times.second.every((due, i) => due % 1000 === 0 && (i === 0 || due > times.second[i - 1])));
  assert.equal(await queue.removeJobScheduler("seconds"), true);
  assert.equal(await queue.removeJobScheduler("seconds"), false);
  assert.equal(await queue.getDelayedCount(), 0);
  assert.equal(times.tick.length, 4);
}));

await step("priorities", () => withQueue("priorities", async ({ queue, work }) => {
  const order = [];
  for (const [i, priority] of [5, 1, 3, 0, 3, 2, 1].entries()) await queue.add("job", { i }, { priority });
  await (await queue.getPrioritized()).find((job) => job.data.i === 0).changePriority({ priority: 1 });
  assert.deepEqual(await queue.getCountsPerPriority([0, 1, 2, 3, 5]), { 0: 1, 1: 3, 2: 1, 3: 2, 5: 0 });
  work(async (job) => { order.push(job.data.i); });
  await completed(queue, 7);
  assert.deepEqual(order, [3, 1, 6, 0, 5, 2, 4]);
}));

await step("a rate limit holds over all workers", () => withQueue("limited", async ({ queue, work }) => {
  const times = [];
  const limiter = { max: 5, duration: 400 };
  const from = Date.now();
  await queue.addBulk(numbers(15).map((n) => ({ name: "job", data: { n } })));
  for (let i = 0; i < 2; i++) work(async () => { times.push(Date.now() - from); }, { limiter, concurrency: 3 });
  await completed(queue, 15);
  assert.equal(times.length, 15);
  // The clocks of server and client may differ by a pause of the machine.
  assert.ok(times[5] >= 350 && times[10] >= 750, `jobs began after ${times} ms`);
}));

await step("a worker's jobs go to another when it dies", () => withQueue("stalled", async ({ queue, work, listen }) => {
  const events = await listen();
  const stalled = new Promise((resolve) => events.on("stalled", resolve));
  const job = await queue.add("job", {});
  const dead = work(null, { lockDuration: 300 });
  assert.equal((await dead.getNextJob("its token")).id, job.id);
  const runs = [];
  work(async (j) => { runs.push(j.id); return "done"; }, { stalledInterval: 100 });
  assert.equal(await job.waitUntilFinished(events), "done");
  assert.equal((await stalled).jobId, job.id);
  assert.deepEqual(runs, [job.id]);
  assert.equal((await queue.getJob(job.id)).stalledCounter, 1);
}));

await step("nothing begins while a queue is paused", () => withQueue("paused", async ({ queue, work }) => {
  let resumed = false;
  const early = [];
  work(async (job) => { if (!resumed) early.push(job.id); });
  await queue.pause();
  assert.equal(await queue.isPaused(), true);
  await queue.addBulk(numbers(10).map((n) => ({ name: "job", data: { n } })));
  await sleep(200);
  assert.equal(await queue.count(), 10);
  resumed = true;
  await queue.resume();
  await completed(queue, 10);
  assert.deepEqual(early, []);
}));

await step("the global concurrency limit holds", () => withQueue("narrow", async ({ queue, work }) => {
  let now = 0, most = 0;
  await queue.setGlobalConcurrency(2);
  await queue.addBulk(numbers(20).map((n) => ({ name: "job", data: { n } })));
  for (let i = 0; i < 3; i++)
    work(async (job) => {
      most = Math.max(most, ++now);
      if (job.data.n === 0) await until("a concurrent job", () => most > 1);
      await sleep(5);
      now--;
    }, { concurrency: 3 });
  await completed(queue, 20);
  assert.equal(most, 2);
}));

await step("a job is added once for its id", () => withQueue("deduplicated", async ({ queue }) => {
  const deduplication = { id: "one" };
  const first = await queue.add("job", { n: 1 }, { deduplication });
  const second = await queue.add("job", { n: 2 }, { deduplication });
  assert.equal(second.id, first.id);
  assert.equal(await queue.getDeduplicationJobId("one"), first.id);
  await queue.add("job", {}, { jobId: "mine" });
  await queue.add("job", {}, { jobId: "mine" });
  assert.equal(await queue.count(), 2);
}));

await step("a job's data, log and steps", () => withQueue("details", async ({ queue, work }) => {
  const text = "žluťoučký kůň 🐎 \u0000 \" \\ " + "x".repeat(100_000);
  const data = { text, deep: { list: [1, 2.5, null, true, [], {}] } };
  work(async (job, token) => {
    assert.deepEqual(job.data.deep, data.deep);
    await job.log(`step ${job.data.step ?? 0}`);
    if (!job.data.step) {
      await job.updateData({ ...job.data, step: 1 });
      await job.moveToDelayed(Date.now() + 50, token);
      throw new DelayedError();
    }
    if (job.data.step === 1) {
      await job.updateData({ ...job.data, step: 2 });
      await job.moveToWait(token);
      throw new WaitingError();
    }
    return job.data.text;
  });
  const job = await queue.add("job", data);
  await completed(queue, 1);
  assert.equal((await queue.getJob(job.id)).returnvalue, text);
  assert.deepEqual(await queue.getJobLogs(job.id), { logs: ["step 0", "step 1", "step 2"], count: 3 });
}));

await step("messages reach their subscribers", async () => {
  const relay = (nodeId) => new Relay({ connection, prefix: "{relay}", nodeId, blockTimeout: 100 });
  const here = relay("here"), there = relay("there");
  const got = [];
  const note = ({ data }) => { got.push(data.n); };
  await here.publish("weather", { n: -1 }, { retain: 60_000 });
  await there.subscribe("weather", note);
  await until("the retained message", () => got.length === 1);
  await there.subscribe("news.>", note);
  for (const n of numbers(20)) await here.publish(n % 2 ? "news.new" : "other", { n });
  await until("ten messages", () => got.length === 11);
  assert.deepEqual(got, [-1, ...numbers(10).map((n) => 2 * n + 1)]);
  assert.equal((await here.getNodes()).length, 2);
  await Promise.all([here.close(), there.close()]);
});

if (!isCluster) await step("through node-redis, too", async () => {
  const client = await createClient({ socket: servers[0] }).connect();
  await withQueue("other", async ({ queue, work }) => {
    work(async (job) => job.data.n + 1);
    await queue.addBulk(numbers(50).map((n) => ({ name: "job", data: { n } })));
    await completed(queue, 50);
    assert.deepEqual((await queue.getCompleted()).map((job) => job.returnvalue).sort((a, b) => b - a)[0], 50);
  }, { connection: client });
  await client.close();
});

await step("old jobs are cleaned away", () => withQueue("cleaned", async ({ queue, work }) => {
  const worker = work(async (job) => { if (job.data.n % 2) throw new Error("odd"); });
  await queue.addBulk(numbers(40).map((n) => ({ name: "job", data: { n } })));
  await completed(queue, 20);
  await until("20 failures", async () => (await queue.getFailedCount()) === 20);
  await queue.add("kept", { n: 0 }, { removeOnComplete: 5 });
  await completed(queue, 5);
  assert.equal((await queue.clean(0, 3, "completed")).length, 3);
  assert.equal((await queue.clean(0, 0, "failed")).length, 20);
  assert.deepEqual(await queue.getJobCounts("completed", "failed"), { completed: 2, failed: 0 });
  await worker.close();
  await queue.addBulk(numbers(10).map((n) => ({ name: "job", data: { n } })));
  await queue.remove((await queue.getWaiting())[0].id);
  assert.equal(await queue.count(), 9);
  await queue.drain();
  assert.equal(await queue.count(), 0);
}));

await step("nothing is left of a queue that is obliterated", async () => {
  const keysOf = (name) => keysLike(redis, `${prefix}:${name}:*`);
  const names = new Set((await keysOf("*")).map((key) => key.split(":")[1]));
  assert.ok(names.size > 10);
  for (const name of names) {
    await withQueue(name, ({ queue }) => queue.obliterate({ force: true }));
    assert.deepEqual(await keysOf(name), []);
  }
});
await disconnect();
done("BullMQ");
