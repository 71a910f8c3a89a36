// bullmq.cjs work | add QUEUE KIND DELAY_SECONDS PRIORITY. See ../../job-libraries.real.test.ts.
const load = require('node:module').createRequire(`${process.env.LIBRARIES}/`);
const { Queue, Worker } = load('bullmq');
const Redis = load('ioredis');

const [action, queue, kind, delay, priority] = process.argv.slice(2);
const connection = new Redis(process.env.REDIS_URL, { maxRetriesPerRequest: null });

const HOUR_MS = 3.6e6;
const { SETUP } = process.env;
const max = { limiter: 1, 'limiter-of-two': 2, generous: 1000 }[SETUP];

async function run({ name }) {
  await connection.incr('started');
  if (name === 'quick') return;
  if (name === 'fail') throw new Error('the job fails');
  while (!(await connection.exists('released'))) await new Promise((r) => setTimeout(r, 100));
  await connection.incr('finished');
}

if (action === 'work') {
  const worker = new Worker('main', run, {
    connection,
    limiter: max && { max, duration: HOUR_MS },
  });
  process.on('SIGTERM', () => worker.close().then(() => process.exit(0)));
} else {
  const options = {
    delay: delay * 1000,
    priority: Number(priority),
    attempts: 2,
    backoff: HOUR_MS,
  };
  const producer = new Queue(queue, { connection });
  Promise.all([
    SETUP === 'global-rate' && producer.setGlobalRateLimit(1, HOUR_MS),
    SETUP === 'global-concurrency' && producer.setGlobalConcurrency(1),
    producer.add(kind, {}, options),
  ]).then(() => process.exit(0));
}
