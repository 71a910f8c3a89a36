// bullmq.cjs work | add QUEUE KIND DELAY_SECONDS PRIORITY. See ../../job-libraries.real.test.ts.
const load = require('node:module').createRequire(`${process.env.LIBRARIES}/`);
const { Queue, Worker } = load('bullmq');
const Redis = load('ioredis');

const [action, queue, kind, delay, priority] = process.argv.slice(2);
const connection = new Redis(process.env.REDIS_URL, { maxRetriesPerRequest: null });

async function run({ name }) {
  await connection.incr('started');
  if (name === 'fail') throw new Error('the job fails');
  while (!(await connection.exists('released'))) await new Promise((r) => setTimeout(r, 100));
  await connection.incr('finished');
}

if (action === 'work') {
  const worker = new Worker('main', run, { connection });
  process.on('SIGTERM', () => worker.close().then(() => process.exit(0)));
} else {
  const options = { delay: delay * 1000, priority: Number(priority), attempts: 2, backoff: 3.6e6 };
  new Queue(queue, { connection }).add(kind, {}, options).then(() => process.exit(0));
}
