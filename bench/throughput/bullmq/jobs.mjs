// jobs.mjs PORT JOBS: adds and completes that many jobs, 500 at a time. See run.sh.
import { Queue, Worker } from "bullmq";
import Redis from "ioredis";

const [port, jobs] = process.argv.slice(2).map(Number);
const connection = new Redis({ host: "127.0.0.1", port, maxRetriesPerRequest: null });
const options = { connection, prefix: process.env.PREFIX ?? "{bull}" };
const queue = new Queue("mail", { ...options, defaultJobOptions: { attempts: 3, removeOnComplete: 1000 } });
const worker = new Worker("mail", async (job) => ({ sent: job.data.id }), { ...options, concurrency: 100 });
let left, drained;
worker.on("completed", () => --left === 0 && drained());
worker.on("failed", (_, error) => { throw error; });
worker.on("error", (error) => { throw error; });

for (let id = 0; id < jobs;) {
  left = Math.min(500, jobs - id);
  const completed = new Promise((resolve) => { drained = resolve; });
  const add = () => queue.add("welcome", { id: ++id, to: `user${id}@example.com`, subject: "Welcome to the service" });
  await Promise.all([completed, ...Array.from({ length: left }, add)]);
}
await worker.close();
await queue.close();
connection.disconnect();
