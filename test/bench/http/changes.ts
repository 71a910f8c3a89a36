// Measures how quickly the proxy follows changes on one host, among many routes: the time from a request to scale down
// until the removed task's last response, and the time that the first request to a service at zero takes beyond the
// task's start.
// Usage: changes.ts [ROUTES] [REPETITIONS]
import { Agent, get } from 'node:http';
import { json } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { IMAGE, TestCluster, until } from '../../e2e/support/cluster.ts';
import { type AppAnswer, createApp } from '../../e2e/support/http-service.ts';
import { median } from '../scale/measure.ts';

const [routes = 1000, repetitions = 9] = process.argv.slice(2).map(Number);
/** Every route has a service of its own, and this many of those services have a task. */
const RUNNING = 50;
const PLAIN = '--label shoal.http.redirect=false';

const cluster = new TestCluster('bench-hc', {
  HTTPS_PROXY: 'http://127.0.0.1:9',
  SHOAL_LOCAL_RESOLVER: '127.0.0.1',
});
const agent = new Agent({ keepAlive: true });

function ask(service: string): Promise<AppAnswer> {
  const options = { host: cluster.host(1).address, headers: { host: `${service}.example.com` } };
  return new Promise((resolve, reject) => {
    get({ ...options, agent }, (response) => {
      if (response.statusCode === 200) resolve(json(response) as Promise<AppAnswer>);
      else reject(new Error(`status ${response.resume().statusCode}`));
    }).once('error', reject);
  });
}

/** Sets the replica count, and returns the time at which the update was sent. */
async function scale(service: string, replicas: number): Promise<number> {
  const { body } = await cluster.api(cluster.host(1), 'GET', `/services/${service}`);
  const { Spec, Version } = body as { Spec: object; Version: { Index: number } };
  const sentAtMs = Date.now();
  const { status, text } = await cluster.api(
    cluster.host(1),
    'POST',
    `/services/${service}/update?version=${Version.Index}`,
    { ...Spec, Mode: { Replicated: { Replicas: replicas } } },
  );
  if (status !== 200) throw new Error(text);
  return sentAtMs;
}

async function untilStopped(service: string, remaining: number): Promise<void> {
  const list = `ps -q --filter label=com.docker.swarm.service.name=${service}`;
  await until(`${service} to scale down`, async () => {
    const ids = (await cluster.ok(cluster.host(1), list)).split('\n').filter(Boolean);
    return ids.length === remaining;
  });
  await sleep(1000);
}

async function createRoutes(): Promise<void> {
  for (let index = 0; index < routes; index++) {
    const { status, text } = await cluster.api(cluster.host(1), 'POST', '/services/create', {
      Name: `site${index}`,
      Labels: { 'shoal.http.host': `site${index}.example.com`, 'shoal.http.port': '80' },
      TaskTemplate: { ContainerSpec: { Image: IMAGE } },
      Mode: { Replicated: { Replicas: index < RUNNING ? 1 : 0 } },
    });
    if (status !== 201) throw new Error(text);
  }
}

async function removalMs(): Promise<number> {
  await scale('app', 2);
  const lastAnswerAtMs = new Map<string, number>();
  const askOnce = async () => lastAnswerAtMs.set((await ask('app')).task, Date.now());
  await until('both tasks to answer', async () => (await askOnce()).size === 2);
  await sleep(1000);
  const scaled = scale('app', 1);
  for (const endMs = Date.now() + 1500; Date.now() < endMs; await sleep(1)) await askOnce();
  const elapsedMs = Math.min(...lastAnswerAtMs.values()) - (await scaled);
  await untilStopped('app', 1);
  return elapsedMs;
}

/** Returns the time from a request to scale up until the task's process listens. */
async function startMs(): Promise<number> {
  await scale('app', 0);
  await untilStopped('app', 0);
  const sentAtMs = await scale('app', 1);
  await sleep(1500);
  return (await until('an answer', () => ask('app'))).listeningAtMs - sentAtMs;
}

/** Returns the time of the first request, and the part of it that passed after the task's process began to listen. */
async function firstRequestMs(): Promise<[total: number, afterListening: number]> {
  await untilStopped('idle', 0);
  const sentAtMs = Date.now();
  const { listeningAtMs } = await ask('idle');
  return [Date.now() - sentAtMs, Date.now() - listeningAtMs];
}

function report(title: string, values: readonly number[]): void {
  console.log(`${title}: ${median(values)} ms (${values.join(', ')})`);
}

async function repeat<T>(measure: () => Promise<T>): Promise<T[]> {
  const results: T[] = [];
  while (results.length < repetitions) results.push(await measure());
  return results;
}

try {
  await cluster.up(1, 1);
  const startedAtMs = Date.now();
  await createRoutes();
  await createApp(cluster, cluster.host(1), 'app', 'app.example.com', PLAIN);
  await until('the last route to answer', () => ask('app'));
  console.log(`${routes} routes created and served: ${Date.now() - startedAtMs} ms`);
  await sleep(10_000);
  report('from the API call until a removed backend gets no request', await repeat(removalMs));
  const autoscale = ['min=0', 'max=1', 'latency=200ms', 'cooldown-to-zero=5s', 'down.stabilize=1s'];
  const labels = ['enable=true', ...autoscale].map((label) => `--label autoscale.${label}`);
  await createApp(
    cluster,
    cluster.host(1),
    'idle',
    'idle.example.com',
    [PLAIN, ...labels].join(' '),
  );
  await until('an answer', () => ask('idle'));
  // The two measurements take turns, so that the machine's other load affects both.
  const rounds = await repeat(async () => [await startMs(), ...(await firstRequestMs())]);
  const titles = [
    'from the API call until a new task listens',
    'first request to a service at zero',
    '  of which after the task listens',
  ];
  for (const [index, title] of titles.entries()) {
    report(
      title,
      rounds.map((round) => round[index] ?? 0),
    );
  }
} finally {
  agent.destroy();
  await cluster.down();
}
