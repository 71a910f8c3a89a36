// The restart of a Compose service after a crash: what a visitor waits for, and what it costs the managers.
import { setTimeout as sleep } from 'node:timers/promises';
import { filters } from '../../differential/support/swarm.ts';
import type { Host } from '../../e2e/support/cluster.ts';
import { http } from '../../support/engine-http.ts';
import { cpuSeconds, sum } from '../scale/measure.ts';
import { settle } from './machine.ts';
import type { Scenario } from './scenario.ts';
import { elapsedMs, poll, type Session } from './session.ts';
import { pageOf } from './visitor.ts';

/** Keeps the proxies running between the rounds. */
const ANCHOR = 'bench-anchor';
/** Each run serves a page with its own content. */
const SERVER =
  'trap "exit 0" TERM; cat /proc/sys/kernel/random/uuid >/www/run; httpd -f -h /www & wait';
/** A fixed delay replaces the backoff, which would allow only a few crashes in the window. */
const LOOP_DELAY_MS = 1_000;
const LOOP_WINDOW_MS = 20_000;

/** Returns the spec of a service with the Compose life cycle. Its constraint keeps a failing task from moving. */
function composeSpec(session: Session, name: string, host: Host, script: string) {
  const spec = session.serviceSpec(name, 1, 'V=1', [`node.hostname==${host.name}`]);
  spec.TaskTemplate.ContainerSpec.Command = ['sh', '-c', script];
  return { ...spec, Labels: { 'shoal.lifecycle': 'compose' } };
}

/** Creates a routed server on `host`, and returns its page. */
async function createServer(session: Session, name: string, host: Host): Promise<string> {
  const spec = composeSpec(session, name, host, SERVER);
  const route = { 'shoal.http.host': `${name}.test`, 'shoal.http.redirect': 'false' };
  await session.call('POST', '/services/create', { ...spec, Labels: { ...spec.Labels, ...route } });
  await session.awaitRunning(name, 1);
  return awaitNewPage(session, name, '');
}

/** Requests the route through the first host until it returns another page than `old`. */
async function awaitNewPage({ manager }: Session, name: string, old: string): Promise<string> {
  let page: string | undefined;
  await poll(`a new page of ${name}`, async () => {
    page = await pageOf(`http://${manager.address}/run`, `${name}.test`);
    return page !== undefined && page !== old;
  });
  return page ?? '';
}

/** Kills a routed server once. Each round has a new service, because a second crash within 30 s has a longer delay. */
export const crash: Scenario = {
  rounds: 20,
  only: 'shoal',
  async setUp(session) {
    await createServer(session, ANCHOR, session.manager);
  },
  async round(session, record) {
    const { cluster, manager } = session;
    const [name, host] = [session.newName(), await session.follower()];
    const page = await createServer(session, name, host);
    const [task] = await cluster.tasks(manager, name);
    const pid = task?.Status.ContainerStatus?.PID;
    if (!pid) throw new Error(`${name} has no process`);
    await settle();
    const { code, stderr } = await cluster.exec(host, 'sh', '-c', `kill -9 ${pid}`);
    if (code !== 0) throw new Error(`cannot kill the process of ${name}: ${stderr}`);
    const servedMs = await elapsedMs(() => awaitNewPage(session, name, page));
    record('a process crashes, until it serves again, ms', servedMs);
    await session.call('DELETE', `/services/${name}`);
  },
  tearDown: (session) => session.removeService(ANCHOR),
};

/** Runs a process that exits at once. The figures exclude what the idle managers use in the same time. */
export const crashLoop: Scenario = {
  only: 'shoal',
  async round(session, record) {
    const [name, host] = [session.newName(), await session.follower()];
    const pids = await managerPids(session);
    const idle = await usageDuringWindow(session, pids);
    const spec = composeSpec(session, name, host, 'exit 1');
    const RestartPolicy = { Condition: 'any', Delay: LOOP_DELAY_MS * 1e6 };
    await session.call('POST', '/services/create', {
      ...spec,
      TaskTemplate: { ...spec.TaskTemplate, RestartPolicy },
    });
    // The first crashes also raise an alert.
    const createdAtMs = Date.now();
    await poll(
      'the first crashes',
      async () => (await exitsOf(host, createdAtMs, Date.now())) >= 5,
    );
    const loop = await usageDuringWindow(session, pids);
    const crashes = await exitsOf(host, loop.startMs, loop.endMs);
    if (crashes === 0) throw new Error(`${name} has stopped crashing`);
    record('a crash in a loop, Raft entries', (loop.entries - idle.entries) / crashes);
    record("a crash in a loop, ms of the managers' CPU time", (loop.cpuMs - idle.cpuMs) / crashes);
    await session.removeService(name);
  },
};

async function managerPids({ cluster }: Session): Promise<number[]> {
  const lists = await Promise.all(
    cluster.hosts.map(({ name }) => cluster.local('pids', '--host', name)),
  );
  return [...lists.join('\n').matchAll(/^shoal-manager (\d+)$/gm)].map(([, pid]) => Number(pid));
}

async function usageDuringWindow(session: Session, pids: readonly number[]) {
  const usedMs = () => sum(pids.map(cpuSeconds)) * 1000;
  const firstIndex = await commitIndex(session);
  const [startMs, beforeMs] = [Date.now(), usedMs()];
  await sleep(LOOP_WINDOW_MS);
  const [endMs, cpuMs] = [Date.now(), usedMs() - beforeMs];
  return { startMs, endMs, cpuMs, entries: (await commitIndex(session)) - firstIndex };
}

async function commitIndex({ cluster, manager }: Session): Promise<number> {
  const { text } = await cluster.api(manager, 'GET', '/metrics');
  const index = /^shoal_raft_commit_index\S* (\S+)$/m.exec(text)?.[1];
  if (index === undefined) throw new Error('the metrics have no commit index');
  return Number(index);
}

/** Returns the number of containers that have exited on a host between two times. */
async function exitsOf(host: Host, startMs: number, endMs: number): Promise<number> {
  const query = `since=${startMs / 1000}&until=${endMs / 1000}&${filters({ event: ['die'] })}`;
  const { body } = await http(host.socket, 'GET', `/events?${query}`);
  return body.split('\n').filter(Boolean).length;
}
