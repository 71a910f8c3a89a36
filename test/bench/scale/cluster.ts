// Runs real managers and many simulated agents on loopback, over gRPC with mutual TLS. Prints one line per step.
import { type ChildProcess, fork } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { createClusterIdentity, enroll } from '../../../agent/cluster/node/io/enroll.ts';
import { bootstrapObjects } from '../../../manager/api/control/cluster/bootstrap.ts';
import { Store } from '../../../manager/store/store.ts';
import { createAction } from '../../../manager/store/tables.ts';
import { isShoalError, messageOf } from '../../../shared/errors.ts';
import { ControlService, UpdateRequest } from '../../../shared/gen/shoal/v1/control.ts';
import { StoreObject } from '../../../shared/gen/shoal/v1/objects.ts';
import { systemRandom } from '../../../shared/io/system.ts';
import {
  DEFAULT_ADDRESS_POOLS,
  DEFAULT_CLUSTER_SPEC,
} from '../../../shared/model/cluster/cluster-spec.ts';
import type { ClusterBootstrap, ManagerMode } from '../../../shared/process/manager-start.ts';
import { localCredentials, openChannel, serverStream } from '../../../shared/rpc/io/client.ts';
import { nodeFixture } from '../../support/objects.ts';
import { applyDirect } from '../../support/store.ts';
import type { Join, Tally } from './agents.ts';
import { measureApi } from './api.ts';
import { compile, Manager } from './managers.ts';
import { bytesText, cpuSeconds, memoryMiB, sum } from './measure.ts';
import { describeHost, seededId } from './simulated-host.ts';

const text = (value: string) => ({ type: 'string', default: value }) as const;
const off = { type: 'boolean', default: false } as const;
const { values: flags } = parseArgs({
  options: {
    managers: text('3'),
    nodes: text('100'),
    'at-once': text('8'),
    processes: text('2'),
    tasks: text(''),
    replicas: text('20'),
    networks: text('0'),
    publish: off,
    seeded: off,
    patient: off,
    'subnet-size': text('16'),
    'beat-ms': text('1000'),
    idle: text('8'),
    changes: text('10'),
    api: off,
    dashboard: off,
    failover: off,
    throttle: { type: 'string' },
    'throttle-seconds': text('60'),
    'throttle-tasks': text('0'),
    limit: text('150'),
    'max-mib': text('6500'),
    profiles: { type: 'string' },
    logs: { type: 'string' },
    compiled: off,
  },
});
const CLIENTS = 32;
/** The default period of a cgroup's CPU quota. */
const THROTTLE_PERIOD_MS = 100;
/** How long a step keeps watching for nodes that go down after all sessions are back. */
const AFTERMATH_MS = 5000;
const replicas = Number(flags.replicas);
const directory = mkdtempSync(join(tmpdir(), 'shoal-scale-'));
const managers: Manager[] = [];
const agents: ChildProcess[] = [];
const founding = createClusterIdentity(systemRandom, Date.now(), 90 * 86_400_000);
let leader!: Manager;
let hosts = 0;
let tasks = 0;
let services = 0;
/** Each manager's share of a core during the last idle step. */
let idleShares: number[] = [];

// ---- measuring ----

function ask(child: ChildProcess, join?: Join): Promise<Tally> {
  return new Promise((resolve) => {
    child.once('message', (answer) => resolve(answer as Tally));
    child.send({ join });
  });
}

async function tally(): Promise<Tally> {
  const all = await Promise.all(agents.map((child) => ask(child)));
  const keys = Object.keys(all[0] ?? {}) as (keyof Tally)[];
  return Object.fromEntries(keys.map((key) => [key, sum(all.map((one) => one[key]))])) as Tally;
}

async function mark() {
  const count = (pattern: RegExp) =>
    sum(managers.map(({ log }) => log.match(pattern)?.length ?? 0));
  return {
    ...(await tally()),
    atMs: Date.now(),
    cpu: managers.map((manager) => manager.cpuSeconds),
    agentsCpu: sum(agents.map(({ pid = 0 }) => cpuSeconds(pid))),
    downs: count(/heartbeat failure for node host-/g),
  };
}

/** Runs `work` and prints its cost and its remark. With `times`, prints the cost per repetition above the idle load. */
async function step(title: string, work: () => Promise<unknown>, times?: number) {
  const before = await mark();
  let failure: unknown;
  const remark = await work().catch((error) => {
    failure = error;
    return `NOT DONE: ${messageOf(error)}`;
  });
  const after = await mark();
  const wall = (after.atMs - before.atMs) / 1000;
  const used = after.cpu.map((seconds, i) => seconds - (before.cpu[i] ?? 0));
  const each = (value: (manager: Manager, i: number) => string) =>
    managers.map((manager, i) => value(manager, i) + (manager === leader ? '*' : '')).join(' ');
  const above = (i: number) => ((used[i] ?? 0) - (idleShares[i] ?? 0) * wall) / (times ?? 1);
  const grown = (key: keyof Tally | 'downs') => after[key] - before[key];
  const perHost = (key: keyof Tally) => grown(key) / Math.max(1, hosts) / (times ?? 1);
  console.log(
    [
      `${title.padEnd(26)} wall ${wall.toFixed(1)} s`,
      times === undefined
        ? `cpu ${each((_, i) => (used[i] ?? 0).toFixed(2))} s`
        : `cpu each ${each((_, i) => (above(i) * 1000).toFixed(0))} ms`,
      `rss ${each(({ pid }) => memoryMiB(pid).toFixed(0))} MiB`,
      `turn ${Math.max(0, ...managers.map((manager) => manager.longestTurnMs(before.atMs)))} ms`,
      `per host ${bytesText(perHost('bytes'))}, ${perHost('items').toFixed(2)} items, ${perHost('messages').toFixed(2)} messages`,
      `sessions lost ${grown('lost')}, full syncs ${grown('lists')}, nodes down ${grown('downs')}`,
      `agents' cpu ${(after.agentsCpu - before.agentsCpu).toFixed(1)} s`,
      ...(typeof remark === 'string' ? [remark] : []),
    ].join(' | '),
  );
  for (const manager of managers) manager.saveProfile(title);
  if (failure !== undefined) throw failure;
}

/** Waits for a condition. Throws if the time limit or the memory limit is exceeded. */
async function until(what: string, isDone: (now: Tally) => boolean | Promise<boolean>) {
  const endMs = Date.now() + Number(flags.limit) * 1000;
  for (;;) {
    const now = await tally();
    if (await isDone(now)) return;
    const mib = sum([...managers, ...agents].map(({ pid = 0 }) => memoryMiB(pid)));
    const state = `${now.connected} sessions, ${now.running} tasks at hosts`;
    if (mib > Number(flags['max-mib'])) throw new Error(`${mib.toFixed(0)} MiB; ${state}`);
    if (Date.now() > endMs) throw new Error(`${what} in ${flags.limit} s; ${state}`);
    await sleep(100);
  }
}

/** Waits until all agents have a session and none has received assignments for `forMs`. */
async function quiet(forMs: number): Promise<void> {
  let last = { messages: -1, atMs: 0 };
  await until('assignments did not settle', ({ messages, connected }) => {
    if (messages !== last.messages || connected < hosts) last = { messages, atMs: Date.now() };
    return Date.now() - last.atMs >= forMs;
  });
}

/** Retries a call until the time limit. Returns undefined if an earlier attempt created the object. */
async function retry<T>(call: () => Promise<T>): Promise<T | undefined> {
  const endMs = Date.now() + Number(flags.limit) * 1000;
  for (;;) {
    try {
      return await call();
    } catch (error) {
      if (isShoalError(error, 'already-exists')) return undefined;
      if (isShoalError(error, 'invalid-argument') || Date.now() > endMs) throw error;
      await sleep(100);
    }
  }
}

async function findLeader(): Promise<void> {
  const asked = managers.find(({ isAlive }) => isAlive) ?? leader;
  const info = await retry(() => asked.control.getCluster());
  leader = managers.find(({ start }) => start.nodeId === info?.leaderId) ?? asked;
}

// ---- steps ----

/** Returns an initial state that already contains the nodes, as after a restore. */
function withNodes(bootstrap: ClusterBootstrap): ManagerMode {
  const first = bootstrapObjects({
    start: leader.start,
    bootstrap,
    raftId: '',
    random: systemRandom,
  });
  const nodes = Array.from({ length: Number(flags.nodes) }, (_, i) =>
    createAction('node', nodeFixture({ id: seededId(i), description: describeHost(i) })),
  );
  // The manager adds its own node.
  const others = first.filter(
    ({ action }) => action?.$case === 'create' && action.value.kind?.$case !== 'node',
  );
  const store = new Store();
  const index = applyDirect(store, [...others, ...nodes]);
  const chunks = [...store.snapshot()].map((chunk) => Buffer.from(chunk).toString('base64'));
  return { kind: 'restore', restore: { hostname: 'm1', index, chunks } };
}

async function startManagers(): Promise<void> {
  const profiles = flags.profiles && resolve(flags.profiles);
  leader = await Manager.create(directory, 'm1', founding, profiles);
  managers.push(leader);
  const bootstrap = {
    rootCertificatePem: founding.rootCertificatePem,
    rootKeyPem: founding.rootKeyPem,
    hostname: 'm1',
    availability: 2,
    defaultAddressPools: DEFAULT_ADDRESS_POOLS,
    subnetSize: Number(flags['subnet-size']),
    dataPathPort: 4789,
    spec: { ...DEFAULT_CLUSTER_SPEC, dispatcherHeartbeatNs: Number(flags['beat-ms']) * 1e6 },
  };
  await leader.run(flags.seeded ? withNodes(bootstrap) : { kind: 'bootstrap', bootstrap });
  await leader.announceFeatures(founding.identity);
  const { managerToken } = await leader.control.getCluster();
  const remotes = [leader.start.advertiseAddress];
  for (let number = 2; number <= Number(flags.managers); number++) {
    const member = await enroll(remotes, managerToken, 2, AbortSignal.timeout(30_000));
    const manager = await Manager.create(directory, `m${number}`, member, profiles);
    managers.push(manager);
    await manager.run({ kind: 'run', remotes });
    await manager.announceFeatures(member.identity);
  }
}

async function joinHosts(count: number, isSeeded = false): Promise<void> {
  const root = {
    clusterId: founding.clusterId,
    caCertificatePem: founding.rootCertificatePem,
    caKeyPem: founding.rootKeyPem,
    managers: managers.map(({ start }) => ({
      nodeId: start.nodeId,
      address: start.advertiseAddress,
    })),
  };
  const { workerToken: token } = await leader.control.getCluster();
  const atOnce = Math.ceil(Number(flags['at-once']) / agents.length);
  const manager = leader.start.advertiseAddress;
  const { lists } = await tally();
  for (const [i, child] of agents.entries()) {
    const share = Math.floor((count + i) / agents.length);
    await ask(child, {
      manager,
      token,
      from: hosts,
      count: share,
      atOnce,
      isPatient: flags.patient,
      root: isSeeded ? root : undefined,
    });
    hosts += share;
  }
  await until('not all joined', (now) => now.connected >= hosts && now.lists >= lists + count);
  await quiet(500);
}

/** Measures the idle load as the lower quartile of 1 s samples, to exclude garbage collection for the previous step. */
async function idle(title: string): Promise<void> {
  await sleep(2000);
  await findLeader();
  const { acks } = await tally();
  const seconds: number[][] = [];
  await step(title, async () => {
    while (seconds.length < Number(flags.idle)) {
      const [startMs, before] = [Date.now(), managers.map((manager) => manager.cpuSeconds)];
      await sleep(1000);
      const wall = (Date.now() - startMs) / 1000;
      seconds.push(managers.map((manager, i) => (manager.cpuSeconds - (before[i] ?? 0)) / wall));
    }
  });
  const sorted = (i: number) => seconds.map((shares) => shares[i] ?? 0).sort((a, b) => a - b);
  idleShares = managers.map((_, i) => sorted(i)[seconds.length >> 2] ?? 0);
  const beats = ((await tally()).acks - acks) / seconds.length;
  const shares = idleShares.map((share) => `${(100 * share).toFixed(1)} %`);
  console.log(
    `  share of a core: ${shares.join(' ')}, for ${beats.toFixed(0)} heartbeats per second`,
  );
}

async function createTasks(wanted: number): Promise<string> {
  const startMs = Date.now();
  const networks = Number(flags.networks);
  const client = async () => {
    while (tasks < wanted) {
      const number = ++services;
      tasks += replicas;
      const spec = {
        name: `s${number}`,
        mode: { $case: 'replicated', value: { replicas } } as const,
        task: {
          container: { image: 'web:1' },
          networks: networks === 0 ? [] : [{ target: `n${number % networks}` }],
        },
        ...(flags.publish && { endpoint: { ports: [{ targetPort: 80 }] } }),
      };
      const object = StoreObject.fromPartial({ kind: { $case: 'service', value: { spec } } });
      await retry(() => leader.control.create(object));
    }
  };
  await Promise.all(Array.from({ length: CLIENTS }, client));
  await until('not all assigned', ({ running }) => running >= tasks);
  const assignedMs = Date.now() - startMs;
  await until('not all running', async () => {
    const countRunning = async () => {
      const parts = await Array.fromAsync(
        leader.control.listParts('service', { withStatus: true }),
      );
      return sum(parts.flatMap((part) => part.serviceStatus.map((one) => one.runningTasks)));
    };
    if (((await retry(countRunning)) ?? 0) >= tasks) return true;
    return sleep(1000, false);
  });
  await quiet(1000);
  return `all assigned after ${(assignedMs / 1000).toFixed(1)} s`;
}

async function scaleByOne(name: string): Promise<void> {
  await retry(async () => {
    const { id, meta, spec } = await leader.control.get('service', name);
    const mode = { $case: 'replicated', value: { replicas: replicas + 1 } } as const;
    const object = { kind: { $case: 'service', value: { id, spec: { ...spec, mode } } } } as const;
    const request = { id, version: meta?.version ?? 0, object };
    return leader.control.update(UpdateRequest.fromPartial(request));
  });
  tasks += 1;
  await until('not assigned', ({ running }) => running >= tasks);
  await quiet(300);
}

async function snapshotBytes(): Promise<number> {
  const channel = openChannel(`unix://${leader.start.socketPath}`, localCredentials());
  let bytes = 0;
  for await (const { message } of serverStream(
    channel,
    ControlService.backup,
    {},
    { deadlineMs: Number(flags.limit) * 1000 },
  )) {
    if (message?.$case === 'chunk') bytes += message.value.length;
  }
  channel.close();
  return bytes;
}

/** Lets the managers run for only `share` of each period, as a CPU quota does, until `endMs`. */
async function limitManagers(share: number, endMs: number): Promise<void> {
  while (Date.now() < endMs) {
    for (const manager of managers) manager.setPaused(true);
    await sleep((1 - share) * THROTTLE_PERIOD_MS);
    for (const manager of managers) manager.setPaused(false);
    await sleep(share * THROTTLE_PERIOD_MS);
  }
}

async function throttle(share: number): Promise<void> {
  const limited = limitManagers(share, Date.now() + Number(flags['throttle-seconds']) * 1000);
  const added = Number(flags['throttle-tasks']);
  const created = added > 0 ? createTasks(tasks + added).catch(messageOf) : undefined;
  await step(`managers limited to ${share}`, () => limited);
  await step('the limit is lifted', async () => {
    const startMs = Date.now();
    await until('not all back', ({ connected }) => connected >= hosts);
    const back = `all sessions back after ${Date.now() - startMs} ms`;
    await sleep(AFTERMATH_MS);
    return created === undefined ? back : `${back} | ${await created}`;
  });
  await findLeader();
}

async function failover(): Promise<void> {
  const sizes = `snapshot ${bytesText(await snapshotBytes())}, on disk ${bytesText(leader.diskBytes)}`;
  const old = leader;
  const other = managers.find((manager) => manager !== old);
  if (other !== undefined) {
    await step('the leader is killed', async () => {
      const { lost } = await tally();
      const startMs = Date.now();
      await old.kill();
      const spec = { name: 'after', data: Buffer.from('x') };
      const object = StoreObject.fromPartial({ kind: { $case: 'config', value: { spec } } });
      await retry(() => other.control.create(object));
      const writtenMs = Date.now() - startMs;
      await findLeader();
      await until('not all back', (now) => now.lost > lost && now.connected >= hosts);
      const backMs = Date.now() - startMs;
      await quiet(AFTERMATH_MS);
      return `first write after ${writtenMs} ms, all sessions back after ${backMs} ms`;
    });
  }
  await old.kill();
  await step('the leader restarts', async () => {
    const startMs = Date.now();
    await old.run({ kind: 'run', remotes: other ? [other.start.advertiseAddress] : [] });
    const up = `${Date.now() - startMs} ms and ${cpuSeconds(old.pid).toFixed(2)} s of CPU`;
    await quiet(1100);
    return `serves after ${up} | ${sizes}`;
  });
}

function saveLogs(): void {
  if (flags.logs === undefined) return;
  for (const { name, log } of managers) writeFileSync(`${flags.logs}.${name}`, log);
}

process.once('SIGTERM', () => {
  saveLogs();
  rmSync(directory, { recursive: true, force: true });
  for (const { pid } of [...managers.filter(({ isAlive }) => isAlive), ...agents]) {
    if (pid) process.kill(pid, 'SIGKILL');
  }
  process.exit(1);
});

try {
  if (!flags.compiled) compile();
  for (let i = 0; i < Number(flags.processes); i++)
    agents.push(fork(new URL('agents.ts', import.meta.url)));
  await startManagers();
  for (const count of flags.nodes.split(',').map(Number)) {
    await step(`${hosts} -> ${count} nodes`, () => joinHosts(count - hosts, flags.seeded));
    await idle(`idle, ${count} nodes`);
  }
  for (let number = 0; number < Number(flags.networks); number++) {
    const spec = { name: `n${number}`, driver: 'overlay' };
    const object = StoreObject.fromPartial({ kind: { $case: 'network', value: { spec } } });
    await retry(() => leader.control.create(object));
  }
  const changes = Number(flags.changes);
  for (const wanted of flags.tasks.split(',').map(Number).filter(Boolean)) {
    const first = services + 1;
    await step(`${tasks} -> ${wanted} tasks`, () => createTasks(wanted));
    await idle(`idle, ${wanted} tasks`);
    const scale = async () => {
      for (let i = 0; i < changes; i++) await scaleByOne(`s${first + i}`);
    };
    if (changes > 0) await step(`one more task, ${wanted}`, scale, changes);
  }
  const joinSome = async () => {
    for (let i = 0; i < changes; i++) await joinHosts(1);
  };
  if (changes > 0) await step('one more node', joinSome, changes);
  if (flags.api || flags.dashboard) await measureApi(leader, flags.dashboard);
  if (flags.throttle !== undefined) await throttle(Number(flags.throttle));
  if (flags.failover) await failover();
} catch (error) {
  console.log(`FAILED: ${messageOf(error)}`);
  process.exitCode = 1;
} finally {
  const peaks = managers.map(({ pid }) => memoryMiB(pid, 'VmHWM').toFixed(0));
  console.log(`peak memory of the managers: ${peaks.join(' ')} MiB`);
  for (const child of agents) child.kill('SIGKILL');
  if (flags.profiles !== undefined) await sleep(5000);
  for (const manager of managers) await manager.kill();
  saveLogs();
  rmSync(directory, { recursive: true, force: true });
  process.exit();
}
