// Each row is a state of the cluster, and the problems that it has after some time.
import test from 'ava';
import { emptyCounts } from '../../../manager/integrations/traffic/counts.ts';
import { createAction, removeAction, updateAction } from '../../../manager/store/tables.ts';
import type { TableName, Tables } from '../../../manager/store/types.ts';
import {
  type Cluster,
  EventSink,
  MeshPhase,
  NodeAvailability,
  NodeState,
  Release,
  RouteCertificate,
  type Service,
  Task,
  TaskState,
  Volume,
  VolumeLocation,
} from '../../../shared/gen/shoal/v1/objects.ts';
import {
  AVAILABILITY_GROUP_LABEL,
  CRON_SCHEDULE_LABEL,
  HTTP_HOST_LABEL,
  MAY_FINISH_LABEL,
  STACK_LABEL,
} from '../../../shared/labels/names.ts';
import { problemOf } from '../../../shared/problems/problem.ts';
import { FEATURES } from '../../../shared/version-gates/table.ts';
import { ManualClock } from '../../support/manual-clock.ts';
import {
  clusterFixture,
  configFixture,
  nodeFixture,
  serviceFixture,
  taskOf,
} from '../../support/objects.ts';
import { trackProblems } from '../../support/problems.ts';
import { storeFixture } from '../../support/store.ts';

type Objects = Partial<{ [K in TableName]: readonly Tables[K][] }>;
type Shape<F extends (...args: never[]) => unknown, N extends number = 0> = NonNullable<
  Parameters<F>[N]
>;
type TaskShape = Shape<typeof taskOf, 1>;
type ServiceShape = Shape<typeof serviceFixture>;

const MINUTE = 60_000;
const HOUR = 60 * MINUTE;
const DAY = 24 * HOUR;

const RUNNING = { status: { state: TaskState.RUNNING, healthy: true } };
const FAILED = {
  desiredState: TaskState.SHUTDOWN,
  status: { state: TaskState.FAILED, err: 'exit 1' },
};
const COMPLETE = { desiredState: TaskState.COMPLETE, status: { state: TaskState.COMPLETE } };
const JOB = { mode: { $case: 'replicatedJob', value: {} } } as const;
const CRON = { ...JOB, labels: { [CRON_SCHEDULE_LABEL]: '@daily' } };
const ROUTED = { labels: { [HTTP_HOST_LABEL]: 'shop.test', 'shoal.http.port': '80' } };
const mounting = (labels = {}) => ({
  task: {
    container: {
      mounts: [{ type: 'volume', source: 'data', target: '/data', volume: { labels } }],
    },
  },
});

const host = (description = {}, fields: Shape<typeof nodeFixture> = {}) =>
  nodeFixture({
    id: 'h1',
    description: { hostname: 'h1', features: [...FEATURES], ...description },
    ...fields,
  });

/** A node whose probes get no answer from the nodes in `peers`. */
const probing = (id: string, peers: string, description = {}, isEncrypted = false) => {
  const paths = [...peers].map((nodeId) => ({ nodeId, isEncrypted }));
  const brokenPaths = peers === '' ? undefined : { paths, nodeCount: paths.length };
  return host({ hostname: id, brokenPaths, ...description }, { id });
};

/** A service with tasks in one slot, oldest first. */
function web(fields: ServiceShape, ...tasks: TaskShape[]): Objects {
  const service: Service = serviceFixture({
    id: 'web',
    ...fields,
    spec: { name: 'web', ...fields.spec },
  });
  const task = tasks.map((one, at) => taskOf(service, { nodeId: 'h1', sequence: at + 1, ...one }));
  return { service: [service], task };
}

const interrupted = (image: string) =>
  web(
    { spec: { task: { container: { image } } } },
    {
      ...FAILED,
      status: {
        ...FAILED.status,
        atMs: new ManualClock().now(),
        incompleteData: { paths: ['/data'] },
      },
    },
    RUNNING,
  );

const firstRelease = (fields: Shape<typeof Release.fromPartial>): Objects => ({
  ...web({ spec: { labels: { [STACK_LABEL]: 'shop' } } }, FAILED, FAILED, FAILED, RUNNING),
  release: [Release.fromPartial({ id: 'shop/1', stack: 'shop', ...fields })],
});

const runsOnce = (container: object) => ({
  labels: { [STACK_LABEL]: 'shop' },
  task: { container, restart: { condition: 'none' } },
});
const awaited = (until: string, container: object): Objects => ({
  ...web({ spec: runsOnce(container) }, COMPLETE),
  release: [
    Release.fromPartial({
      id: 'shop/1',
      stack: 'shop',
      kind: 'deploy',
      state: 'deployed',
      needs: [{ on: 'web', until }],
    }),
  ],
});

const cluster = (fields: Shape<typeof Cluster.fromPartial>): Objects => ({
  cluster: [clusterFixture(fields)],
});
const scheduled = (backupSchedule: object, backupStatus?: object) =>
  cluster({
    spec: { backupSchedule: { target: '/backups', ...backupSchedule } },
    ...(backupStatus && { backupStatus }),
  });
const REFUSED_RECORD = cluster({
  spec: { dns: { provider: 'program' } },
  dns: { names: [{ host: 'shop.test', problem: 'REFUSED' }] },
});
const verified = (verification: string) =>
  cluster({
    spec: { dns: { provider: 'program' } },
    dns: { names: [{ host: 'shop.test', verification, verificationDetail: 'the detail' }] },
  });
const meshed = (id: string, number: number, blocked: number[], fields = {}) =>
  nodeFixture({
    id,
    description: { hostname: id, features: [...FEATURES] },
    mesh: { number, blocked, phase: MeshPhase.ENFORCED },
    ...fields,
  });
const certificate = (fields: Shape<typeof RouteCertificate.fromPartial>): Objects => ({
  certificate: [RouteCertificate.fromPartial({ id: 'shop.test', ...fields })],
});

async function watch(objects: Objects, more: Partial<Shape<typeof trackProblems>> = {}) {
  const fixture = await storeFixture({ cluster: [clusterFixture()], node: [host()], ...objects });
  const stop = new AbortController();
  const running = trackProblems({ ...fixture, ...more }, stop.signal);
  const after = async (durationMs: number) => {
    await fixture.clock.advance(durationMs);
    return [...fixture.store.sorted('alert')]
      .map(problemOf)
      .map(
        ({ kind, severity, cause, isUnobserved }) =>
          `${kind} ${isUnobserved ? 'unobserved' : severity}: ${cause}`,
      )
      .join('\n');
  };
  const end = () => {
    stop.abort();
    return running;
  };
  return { ...fixture, after, end };
}

const SIZE = { resources: { memoryBytes: 700 << 20 } };
const USERS = [
  { name: 'db', bytes: 400 << 20, tasks: 1 },
  { name: 'web', bytes: 200 << 20, tasks: 2 },
  { name: '', bytes: 50 << 20 },
];
const killing = (limitBytes: number, nodeBytes = 0) =>
  host({
    ...SIZE,
    memory: {
      kills: [
        {
          serviceId: 'web',
          name: 'web',
          limitBytes,
          count: 2,
          lastAtMs: HOUR,
          largestUsers: USERS,
          nodeBytes,
        },
      ],
    },
  });
const limited = (memoryBytes: number) =>
  web({ id: 'web', spec: { task: { resources: { limits: { memoryBytes } } } } }, RUNNING);

const killed = (fields: ServiceShape, isSignalIgnored = false) =>
  web(
    {
      specVersion: 1,
      killedTasks: {
        count: 2,
        atMs: new ManualClock().now(),
        specVersion: 1,
        graceSeconds: 10,
        isSignalIgnored,
      },
      ...fields,
    },
    RUNNING,
  );

const NONE = /^$/;
// biome-ignore format: one row per line
const ROWS: readonly (readonly [title: string, objects: Objects, afterMs: number, expected: RegExp])[] = [
  ['a running service', web({}, RUNNING), DAY, NONE],
  ['tasks that a scale-down has killed', killed({}), HOUR, /^tasks-killed warning: scaling down killed 2 tasks at the end of their stop_grace_period of 10 s, last at .* UTC$/],
  ['a database whose first start has failed', interrupted('postgres:17'), HOUR, /^data-incomplete warning: a task has failed during its first writes to the empty volume at \/data,/],
  ['a first start that failed a day ago', interrupted('postgres:17'), DAY + MINUTE, NONE],
  ['another program whose first start has failed', interrupted('web:1'), HOUR, NONE],
  ['tasks that were killed a day ago', killed({}), DAY + MINUTE, NONE],
  ['killed tasks of an earlier version', killed({ specVersion: 2 }), MINUTE, NONE],
  ['a killed worker that ignores its stop signal', killed({}, true), MINUTE, /^tasks-killed .*no handler for its stop signal$/],
  ['a killed server that ignores its stop signal', killed({ spec: ROUTED }, true), MINUTE, NONE],
  ['a service that is scaled to zero', web({ spec: { mode: { $case: 'replicated', value: { replicas: 0 } } } }), DAY, NONE],
  ['a service that was allowed to finish', web({ spec: { labels: { [MAY_FINISH_LABEL]: 'true' } } }, COMPLETE), DAY, NONE],
  ['a server that has exited with 0 and is not restarted', web({ spec: runsOnce({ healthcheck: { test: ['CMD', 'true'] } }) }, COMPLETE), MINUTE, /^service-incomplete critical: 0 of 1 .*web\.1 exited with code 0, .*$/],
  ['a global server that has exited with 0', web({ spec: { ...runsOnce({ healthcheck: {} }), mode: { $case: 'global', value: {} } } }, { ...COMPLETE, slot: 0 }), MINUTE, /^service-incomplete critical: 0 of 1 .*$/],
  ['an exited service that another needs healthy', awaited('healthy', {}), MINUTE, /^service-incomplete critical.*$/],
  ['an exited service whose completion another awaits', awaited('completed', { healthcheck: {} }), DAY, NONE],
  ['an exited service with a disabled health check', web({ spec: runsOnce({ healthcheck: { test: ['NONE'] } }) }, COMPLETE), DAY, NONE],
  ['a one-off task that has failed or waits', web({}, RUNNING, { ...FAILED, preStart: { step: 0 } }, { status: { state: TaskState.PENDING }, preStart: { step: 0 } }), DAY, NONE],
  ['a script whose restart delay is its schedule', web({ spec: { task: { restart: { delayNs: 3600e9 } } } }, COMPLETE, { desiredState: TaskState.READY, status: { state: TaskState.READY } }), HOUR, NONE],
  ['a server that exits with 0 at once', web({}, COMPLETE, RUNNING), 2_000, /^crash-loop warning: web\.1 .*code 0, but must keep running$/],
  ['a worker that exits with 0 after each batch', web({}, COMPLETE, COMPLETE, COMPLETE, RUNNING), 2_000, /^crash-loop warning/],
  ['a server that keeps exiting with 0', web({ spec: ROUTED }, COMPLETE, COMPLETE, COMPLETE, RUNNING), 2_000, /^crash-loop critical/],
  ['crashes while the first release is deploying', firstRelease({ state: 'deploying' }), 2_000, /^crash-loop info/],
  ['crashes before the first release has succeeded', firstRelease({ state: 'deployed', finishedAtMs: Number.MAX_SAFE_INTEGER }), 2_000, /^crash-loop info/],
  ['crashes after the first release has succeeded', firstRelease({ state: 'deployed', finishedAtMs: 1 }), 2_000, /^crash-loop critical/],
  ['crashes that have failed the first release', firstRelease({ state: 'failed' }), 2_000, /^crash-loop critical/],
  ['a crash whose replacement has kept running', web({}, FAILED, RUNNING), 2 * MINUTE, NONE],
  ['a crash of an earlier version', web({ specVersion: 2 }, { ...FAILED, specVersion: 1 }, RUNNING), 2_000, NONE],
  ['three crashes of the only replica', web({}, FAILED, FAILED, FAILED, RUNNING), 2_000, /^crash-loop critical: web\.1 has failed 3 times in 5 minutes: exit 1$/],
  ['a service that has given up', web({ spec: { task: { restart: { maxAttempts: 1 } } } }, FAILED, FAILED), DAY, /^crash-loop critical: .*no further attempt: exit 1$/],
  ['a first start within five minutes', web({}, { status: { state: TaskState.PREPARING } }), 5 * MINUTE, NONE],
  ['a first start that hangs', web({}, { status: { state: TaskState.PREPARING } }), 6 * MINUTE, /^service-incomplete critical: 0 of 1 .* preparing$/],
  ['a task that never passes its health check', web({}, { status: { state: TaskState.STARTING, err: 'its health check fails' } }), 2 * MINUTE, /^task-pending critical: .*health check fails$/],
  ['a task that is kept on a down node', { ...web({}, RUNNING), node: [host({}, { status: { state: NodeState.DOWN } })] }, MINUTE, /^node-down critical.*\nservice-incomplete critical: .*on h1, which is down$/],
  ['a job that has completed on its second attempt', web({ spec: JOB }, { ...FAILED, jobIteration: 0 }, { ...COMPLETE, jobIteration: 0 }), HOUR, NONE],
  ['a job that keeps failing', web({ spec: JOB }, ...[FAILED, FAILED, FAILED, RUNNING].map((one) => ({ ...one, jobIteration: 0 }))), 2_000, /^job-failed warning: web\.0 keeps failing: exit 1$/],
  ['a failed run before the one in progress', web({ spec: CRON, specVersion: 3 }, { ...FAILED, jobIteration: 1 }, { ...RUNNING, jobIteration: 2 }), 2_000, /^job-failed .*exit 1$/],
  ['a failed run before a completed one', web({ spec: CRON, specVersion: 3 }, { ...FAILED, jobIteration: 1 }, { ...COMPLETE, jobIteration: 2 }), 2_000, NONE],
  ['a failed run before one that was deleted', web({ spec: CRON, specVersion: 3 }, { ...FAILED, jobIteration: 0 }, { ...RUNNING, jobIteration: 2 }), 2_000, NONE],
  ['an update that a failure has paused', web({ updateStatus: { state: 'paused', message: 'a task failed' } }, RUNNING), MINUTE, /^update-stalled warning: a task failed$/],
  ['a failed update after a migration', web({ spec: { labels: { 'autoscale.max': '3', 'autoscale.pids': '50' } }, updateStatus: { state: 'paused' }, workingVersion: { spec: { task: { container: { image: 'old' } } }, obstacle: 'migrated' } }, RUNNING), MINUTE, /scaling-failed-version warning: .*a migration has run since/],
  ['a canary that awaits its promotion', web({ updateStatus: { state: 'paused', heldBy: 'canary' } }, RUNNING), 50 * MINUTE, NONE],
  ['a forgotten canary', web({ updateStatus: { state: 'paused', heldBy: 'canary' } }, RUNNING), 2 * HOUR, /^update-stalled .*not advanced.*$/],
  ['a forgotten release', { release: [Release.fromPartial({ id: 'shop/1', stack: 'shop', state: 'paused' })] }, 2 * HOUR, /^release-stalled .*$/],
  ['a route to a closed port', web({ spec: ROUTED }, { status: { ...RUNNING.status, err: 'port 80 is closed', closedPorts: { ports: [80] } } }), MINUTE, /^route-failing critical: .*port 80 is closed$/],
  ['a failed proxy', { ...web({ spec: ROUTED }, RUNNING), node: [host({ proxyProblem: 'port 443 is in use' })] }, MINUTE, /^proxy-failing critical: port 443 is in use$/],
  ['a missing HAProxy without routes', { node: [host({ haproxyProblem: 'missing' })] }, HOUR, NONE],
  ['routes without a proxy', { ...web({ spec: ROUTED }, RUNNING), node: [{ ...host(), description: undefined }] }, MINUTE, /^proxy-missing critical.*$/],
  ['new data without a backup', web({ spec: mounting() }, RUNNING), HOUR, /^backup-missing info: no backup covers volume data$/],
  ['old data that the schedule omits', { ...web({ spec: mounting() }, RUNNING), ...scheduled({ volumes: { selected: ['other'] } }) }, 2 * DAY, /^backup-missing warning.*$/],
  ['data that the schedule selects', { ...web({ spec: mounting() }, RUNNING), ...scheduled({ volumes: { all: true } }) }, HOUR, NONE],
  ['data that a label excludes', web({ spec: mounting({ 'shoal.backup': 'off' }) }, RUNNING), HOUR, NONE],
  ['the data of a preview', { ...web({ spec: { ...mounting(), labels: { [STACK_LABEL]: 'pr' } } }, RUNNING), release: [Release.fromPartial({ id: 'pr/1', stack: 'pr', expiresAtMs: 1 })] }, HOUR, NONE],
  ['a failed backup without volumes', scheduled({}, { error: 'no such directory' }), 2_000, /^backup-failed critical: no such directory$/],
  ['a failed backup of a volume', scheduled({ volumes: { all: true } }, { error: 'x', volumes: { failed: 1, errors: ['data: reset'] } }), 2_000, /^volume-backup-failed critical: data: reset$/],
  ['a backup that does not end', scheduled({ schedule: '@daily' }, { doneUntilMs: 1 }), 2 * DAY, /^backup-overdue .*$/],
  ['a move with an obstacle', { location: [VolumeLocation.fromPartial({ id: 'data', volume: 'data', move: { problem: 'no node has space' } })] }, HOUR, /^move-stalled .*no node has space$/],
  ['a drain that does not finish', { ...web({}, RUNNING), node: [host({}, { spec: { availability: NodeAvailability.DRAIN } })] }, HOUR, /^drain-stalled .*still runs 1 task$/],
  ['a node with little memory', { node: [host({ ...SIZE, memory: { isLow: true, largestUsers: USERS } })] }, 2_000, /^memory-low warning: .*700MiB .*users are db \(400MiB\), web \(200MiB in 2 tasks\), the host, Shoal and builds \(50MiB\)$/],
  ['a node that has killed a task below its limit', { ...limited(64 << 20), node: [killing(0)] }, 2_000, /^node-out-of-memory warning: .*2 processes, the last at 01:00 UTC. The kernel chose web. The largest users were db .*$/],
  ['a node that has grown since a kill', { ...limited(64 << 20), node: [killing(0, 500 << 20)] }, 2_000, /^node-out-of-memory warning: the node's 500MiB of memory ran out/],
  ['a task that has reached its limit', { ...limited(64 << 20), node: [killing(64 << 20)] }, 2_000, /^memory-limit-reached warning: a task on h1 reached its own memory limit of 64MiB.*$/],
  ['a service whose limit was raised after a kill', { ...limited(128 << 20), node: [killing(64 << 20)] }, 2_000, NONE],
  ['a nearly full disk', { node: [host({ diskWarning: 'nearly full' })] }, 2_000, /^disk-nearly-full warning: nearly full$/],
  ['an address range that overlaps a route', { node: [host({ addressCollision: 'overlaps' })] }, 2 * MINUTE, /^address-collision warning: overlaps$/],
  ['a node behind a firewall', { node: [host({ inboundProblem: 'not reachable' })] }, MINUTE, /^node-unreachable warning: not reachable$/],
  ['a broken path that both ends report', { node: [probing('a', 'b'), probing('b', 'a')] }, MINUTE, /^node-unreachable warning: overlay traffic does not pass between b and a, .*$/],
  ['a broken path that one end reports', { node: [probing('a', 'b', {}, true), probing('b', '')] }, MINUTE, /^node-unreachable warning: the traffic of encrypted networks does not pass between a and b, .*$/],
  ['a node with several broken paths', { node: [probing('a', 'bc'), probing('b', 'a'), probing('c', 'a')] }, MINUTE, /^node-unreachable warning: .* between a and b, c, .*$/],
  ['a broken path to a node behind a firewall', { node: [probing('a', 'b'), probing('b', '', { inboundProblem: 'not reachable', overlayReach: 2 })] }, MINUTE, /^node-unreachable warning: not reachable$/],
  ['a new node without paths', { node: [host({ joinProblem: 'allow UDP port 4788', inboundProblem: 'not reachable' })] }, MINUTE, /^join-incomplete warning: allow UDP port 4788$/],
  ['a relayed path of the mesh', { node: [meshed('a', 1, [2]), meshed('b', 2, []), meshed('m', 3, [], { managerStatus: {} })] }, HOUR, NONE],
  ['a path of the mesh without a relay', { node: [meshed('a', 1, [2]), meshed('b', 2, [3]), meshed('m', 3, [], { managerStatus: {} })] }, HOUR, /^mesh-path-failing .*leads to b\nmesh-path-failing .*leads to m$/],
  ['a forgotten plan', cluster({ maintenance: { plan: { state: 'paused', spec: { kind: 'reboot' } } } }), 2 * HOUR, /^maintenance-stalled .*reboot is still paused$/],
  ['a forgotten recovery', cluster({ recovery: { isFinished: false } }), 2 * HOUR, /^recovery-unfinished .*$/],
  ['a clone that was seen long ago', { node: [host({}, { duplicate: { hostname: 'copy', seenAtMs: 1 } })] }, HOUR, NONE],
  ['a snapshot with a volume', { node: [host({}, { spec: { labels: { 'shoal.restored': 'a,b' } } })] }, 2_000, /^node-restored critical: .*later writes: a, b$/],
  ['a snapshot without volumes', { node: [host({}, { spec: { labels: { 'shoal.restored': '' } } })] }, 2_000, /^node-restored warning: .*No service has lost data$/],
  ['a replicated volume whose writes hang', { volume: [Volume.fromPartial({ id: 'v', spec: { name: 'v', driver: 'replicated' }, replication: { copies: ['h1'], current: ['h1'], primary: 'h1', formatted: true, usage: { nodeId: 'h1', isStalled: true } } })] }, 2_000, /^writes-stalled critical: reads and writes on h1 have not completed/m],
  ['a record that cannot be written', { ...web({ spec: ROUTED }, RUNNING), ...REFUSED_RECORD }, MINUTE, /^dns-failing warning: shop\.test: REFUSED$/],
  ['a record that the DNS servers do not return', { ...web({ spec: ROUTED }, RUNNING), ...verified('wrong') }, MINUTE, /^dns-failing warning: shop\.test: the detail$/],
  ['a record in a private zone', { ...web({ spec: ROUTED }, RUNNING), ...verified('unverified') }, MINUTE, NONE],
  ['a refused record without a route', REFUSED_RECORD, MINUTE, NONE],
  ['a floating address without a holder', cluster({ spec: { floating: { addresses: [{ address: '203.0.113.10' }] } }, floating: [{ address: '203.0.113.10', problem: 'no node' }] }), MINUTE, /^address-failing critical: 203\.0\.113\.10: no node$/],
  ['a floating address whose provider fails', cluster({ spec: { floating: { addresses: [{ address: '203.0.113.10', provider: 'program' }] } }, floating: [{ address: '203.0.113.10', isActive: true, problem: 'busy' }] }), MINUTE, /^address-failing warning: 203\.0\.113\.10: busy$/],
  ['a floating address that a restore has suspended', cluster({ spec: { floating: { addresses: [{ address: '203.0.113.10', suspended: true }] } } }), MINUTE, /^address-failing warning: 203\.0\.113\.10 is suspended/],
  ['records that a restore has suspended', cluster({ spec: { dns: { provider: 'program', suspended: true } } }), MINUTE, /^dns-failing warning: a restore has suspended/],
  ['a stalled rotation', cluster({ rootCa: { rotation: {} } }), 2 * HOUR, /^rotation-stalled .*$/],
  ['a failing host program', cluster({ hostPool: { hosts: [{ name: 'p1', failures: 2, error: 'quota' }] } }), HOUR, /^host-pool-failing .*p1: quota$/],
  ['a broken sink', { config: [configFixture({ id: 'ops' })], sink: [EventSink.fromPartial({ id: 'ops', failure: 'status\n403' })] }, 2_000, /^sink-failing warning: status 403$/],
  ['a failed first order', certificate({ failure: { count: 1, message: 'http-01 failed' } }), 2_000, /^certificate-failed critical: http-01 failed$/],
  ['a certificate without a route', certificate({ failure: { count: 1 }, unusedSinceMs: 1 }), HOUR, NONE],
];

for (const [title, objects, afterMs, expected] of ROWS) {
  test(`${title} has ${expected === NONE ? 'no' : 'a'} problem`, async (t) => {
    const { after, end } = await watch(objects);
    t.regex(await after(afterMs), expected);
    await end();
  });
}

test('members on one node are a problem while another node could run one of them', async (t) => {
  const member = (name: string, constraints: string[]) =>
    serviceFixture({
      id: name,
      spec: {
        name,
        labels: { [AVAILABILITY_GROUP_LABEL]: 'kv' },
        task: { placement: { constraints } },
      },
    });
  const [pinned, movable] = [member('a', ['node.hostname==h1']), member('b', [])];
  const spare = (availability: NodeAvailability) =>
    host({ hostname: 'h2' }, { id: 'h2', spec: { availability } });
  const { store, writer, after, end } = await watch({
    node: [host(), spare(NodeAvailability.DRAIN)],
    service: [pinned, movable],
    task: [pinned, movable].map((one) => taskOf(one, { id: one.id, nodeId: 'h1', ...RUNNING })),
    location: [
      VolumeLocation.fromPartial({
        id: 'data',
        volume: 'data',
        nodeId: 'h1',
        bindings: [{ service: 'b', slot: 1 }],
      }),
    ],
  });
  t.is(await after(HOUR), '');
  const { meta } = store.get('node', 'h2') ?? {};
  await writer.write([updateAction('node', { ...spare(NodeAvailability.ACTIVE), meta })]);
  t.regex(await after(2 * MINUTE), /^group-not-spread info: it shares h1 with a, .* group kv$/);
  const remedies = [...store.all('alert')].map((alert) => problemOf(alert).remedy);
  t.deepEqual(remedies, ['run "shoal volume move data --to h2"']);
  await writer.write([
    removeAction('task', 'b'),
    createAction('task', taskOf(movable, { nodeId: 'h2', ...RUNNING })),
  ]);
  t.is(await after(MINUTE), '');
  await end();
});

test('a reboot becomes overdue after two weeks, and stays so while the node is down', async (t) => {
  const { store, writer, clock, after, end } = await watch({});
  const change = (fields: Shape<typeof nodeFixture>) => {
    const maintenance = { needsReboot: true, needsRebootSinceMs: clock.now() };
    const { meta } = store.get('node', 'h1') ?? {};
    return writer.write([updateAction('node', { ...host({ maintenance }, fields), meta })]);
  };
  await change({});
  t.is(await after(13 * DAY), '');
  t.regex(await after(2 * DAY), /^reboot-overdue warning/);
  await change({ status: { state: NodeState.DOWN } });
  t.regex(await after(2_000), /^reboot-overdue unobserved/m);
  await end();
});

test('a crash counts although the history limit deletes its task at once', async (t) => {
  const { task: [first, successor] = [], ...objects } = web({}, { id: 't', ...RUNNING }, RUNNING);
  if (first === undefined || successor === undefined) throw new Error('a task is missing');
  const { store, writer, after, end } = await watch({ ...objects, task: [first] });
  await after(2_000);
  const failed = Task.fromPartial({ ...store.get('task', 't'), ...FAILED });
  await writer.write([updateAction('task', failed), createAction('task', successor)]);
  await writer.write([removeAction('task', 't')]);
  t.regex(await after(2_000), /^crash-loop/);
  t.is(await after(2 * MINUTE), '');
  await end();
});

test('a young task that died with its host, and was already replaced, is no crash', async (t) => {
  const lost = { id: 'lost', ...FAILED, status: RUNNING.status };
  const { store, writer, after, end } = await watch(web({}, lost, RUNNING));
  await after(10_000);
  const reported = Task.fromPartial({ ...store.get('task', 'lost'), status: FAILED.status });
  await writer.write([updateAction('task', reported)]);
  t.is(await after(2_000), '');
  await end();
});

test('a closed target port stays a problem while the replacement of its task starts', async (t) => {
  const closed = { ...RUNNING.status, closedTargets: { ports: [80] } };
  const { store, writer, after, end } = await watch(
    web({}, { id: 't', status: { ...closed, err: 'port 80 is closed' } }),
  );
  const report = async (status: TaskShape['status']) => {
    const task = Task.fromPartial({ ...store.get('task', 't'), status });
    await writer.write([removeAction('task', 't')]);
    await writer.write([createAction('task', task)]);
    return await after(MINUTE);
  };
  t.regex(await after(MINUTE), /^route-failing warning: web\.1: port 80 is closed$/);
  t.regex(await report(closed), /^route-failing/);
  t.is(await report(RUNNING.status), '');
  await end();
});

test('the errors of a route end with good responses, and not with a lack of requests', async (t) => {
  let rates = { requestsPerSecond: 10, errorsPerSecond: 2 };
  const recent = () => ({ ...rates, windowMs: 30_000, concurrent: 0, counts: emptyCounts() });
  const traffic = {
    recent,
    recentSince: recent,
    queue: () => undefined,
    isSilent: () => false,
    healthOf: () => undefined,
    failedVisit: () => undefined,
    isUnresponsive: () => false,
    onVisit: () => () => undefined,
  };
  const { after, end } = await watch(web({ spec: ROUTED }, RUNNING), { traffic });
  t.is(await after(4 * MINUTE), '');
  t.regex(await after(2 * MINUTE), /^route-errors warning: .*shop\.test/);
  rates = { requestsPerSecond: 0, errorsPerSecond: 0 };
  t.regex(await after(MINUTE), /^route-errors unobserved/);
  rates = { requestsPerSecond: 10, errorsPerSecond: 0 };
  t.is(await after(MINUTE), '');
  await end();
});

test("a kill for lack of a node's memory stays a problem through a restart of the node, and then ends", async (t) => {
  const { store, writer, after, end } = await watch({ node: [killing(0)] });
  const before = await after(2_000);
  t.notRegex(store.get('alert', 'node-out-of-memory/h1')?.message ?? 'web', /web|db/);
  const restarted = { ...(store.get('node', 'h1') ?? host()), description: host().description };
  await writer.write([updateAction('node', restarted)]);
  t.is(await after(30 * MINUTE), before);
  t.is(await after(31 * MINUTE), '');
  await end();
});
