import test from 'ava';
import { planText } from '../../../../cli/backup/recovery/plan-text.ts';
import {
  parseUntilMs,
  requireKnownOrder,
  usableBackups,
} from '../../../../cli/backup/recovery/point-in-time.ts';
import {
  checkChoices,
  chooseReplacements,
  managerCount,
  parseChoices,
} from '../../../../cli/backup/recovery/replacements.ts';
import { type LostCluster, lostCluster } from '../../../../cli/backup/recovery/state.ts';
import { collisionsOf } from '../../../../cli/backup/recovery/volume-placement.ts';
import { hostPathsOf, planVolumes } from '../../../../cli/backup/recovery/volume-plan.ts';
import { backupName, dataKeyOf, volumeStem } from '../../../../shared/backups/names.ts';
import {
  CopyState,
  Mount,
  TaskState,
  Volume,
  VolumeLocation,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import { formerCopy } from '../../../support/copies.ts';
import { nodeFixture, serviceFixture, taskOf } from '../../../support/objects.ts';
import type { MessageInitShape } from '../../../support/types.ts';

const DAY_MS = 86_400_000;
const idOf = (name: string) => name.padEnd(25, '0');

/** Returns the file of the state, of a cluster volume or of a local volume. */
function file(day: number, volume = '', node = '', bytes = 1000) {
  const host = node === '' ? undefined : { ID: idOf(node), Hostname: node };
  return { name: backupName(volume ? volumeStem('c', volume, host) : 'c', day * DAY_MS), bytes };
}

/** Returns a service with a running task on each of the nodes. */
function service(name: string, mount: MessageInitShape<typeof Mount>, ...nodes: string[]) {
  const mode = { $case: 'replicated', value: { replicas: nodes.length } } as const;
  const task = { container: { image: 'db:1', mounts: [{ type: 'volume', ...mount }] } };
  const own = serviceFixture({ spec: { name, mode, task } });
  const status = { state: TaskState.RUNNING };
  const tasks = nodes.map((node, i) => taskOf(own, { slot: i + 1, nodeId: idOf(node), status }));
  return { own, tasks };
}

function stateOf(all: ReturnType<typeof service>[], more: Partial<LostCluster> = {}): LostCluster {
  return {
    cluster: undefined,
    nodes: ['h1', 'h2'].map((name) =>
      nodeFixture({ id: idOf(name), description: { hostname: name } }),
    ),
    services: all.map(({ own }) => own),
    tasks: all.flatMap(({ tasks }) => tasks),
    volumes: [],
    locations: [],
    formerCopies: [],
    ...more,
  };
}

function planOf(state: LostCluster, files: ReturnType<typeof file>[], recreated: string[] = []) {
  const backups = usableBackups([file(3), ...files], undefined, 0).filter(({ volume }) => volume);
  return planVolumes(state, backups, { stateAtMs: 3 * DAY_MS, recreated });
}

/** Describes each volume as `KIND NAME@NODE [SERVICES] NODE/DAY...`. */
function summary(...args: Parameters<typeof planOf>): string[] {
  return planOf(...args).volumes.map(({ kind, name, nodeId, services, backups, needsRecord }) =>
    [
      `${kind} ${name}@${nodeId.slice(0, 2)} [${services}]`,
      ...backups.map(({ node, atMs }) => `${node}/${atMs / DAY_MS}`),
      ...(needsRecord ? ['record'] : []),
    ].join(' '),
  );
}

const record = (volume: string, node: string, user: string) =>
  VolumeLocation.fromPartial({
    id: `${volume}/${user}`,
    volume,
    nodeId: idOf(node),
    bindings: [{ service: user, slot: 1 }],
  });

/** Returns a backup of the volume `data` whose name identifies the record of a service. */
function keyed(day: number, node: string, user: string) {
  const stem = volumeStem(
    'c',
    'data',
    { ID: idOf(node), Hostname: node },
    dataKeyOf(record('data', node, user)),
  );
  return { name: backupName(stem, day * DAY_MS), bytes: 1000 };
}

test('a volume that has moved is restored from its newest backup on any node', (t) => {
  const users = [service('db', { source: 'data' }, 'h1')];
  const state = stateOf(users, { locations: [record('data', 'h1', 'db')] });
  const expected = ['local data@h1 [db] h2/2 h1/1'];
  const ofEarlierVersions = [file(1, 'data', 'h1'), file(2, 'data', 'h2')];
  t.deepEqual(summary(state, [keyed(1, 'h1', 'db'), keyed(2, 'h2', 'db')]), expected);
  t.deepEqual(summary(state, [file(1, 'data', 'h1'), keyed(2, 'h2', 'db')]), expected);
  t.deepEqual(summary(state, ofEarlierVersions), expected);
  t.deepEqual(summary(stateOf(users), ofEarlierVersions), expected, 'version 0.2.0 has no records');
  t.deepEqual(
    summary(state, [...ofEarlierVersions, file(1, 'data', 'h2')]),
    ['local data@h1 [db] h1/1'],
    'both nodes had a volume with that name',
  );
});

test('two volumes with one name keep their backups when they swap nodes', (t) => {
  const state = stateOf(
    [service('a', { source: 'data' }, 'h2'), service('b', { source: 'data' }, 'h1')],
    {
      locations: [record('data', 'h2', 'a'), record('data', 'h1', 'b')],
    },
  );
  t.deepEqual(summary(state, [keyed(2, 'h1', 'a'), keyed(2, 'h2', 'b'), keyed(3, 'h1', 'b')]), [
    'local data@h2 [a] h1/2',
    'local data@h1 [b] h1/3 h2/2',
  ]);
});

test('a volume is restored from its current copy, even if another copy has a newer backup', (t) => {
  const locations = [record('data', 'h2', 'db')];
  const state = stateOf([service('db', { source: 'data' }, 'h1')], { locations });
  const files = [file(1, 'data', 'h2'), file(2, 'data', 'h2'), file(3, 'data', 'h1')];
  t.deepEqual(summary(state, files), ['local data@h2 [db] h2/2 h2/1']);
  t.like(planOf(state, files).unused, [{ node: 'h1' }]);
  t.deepEqual(summary(state, [file(2, 'data', 'h1')]), ['local data@h2 [db] h1/2'], 'it has moved');
});

test('without records, the tasks show which copies are needed', (t) => {
  const state = stateOf([
    service('cache', { source: 'cache' }, 'h1', 'h2'),
    service('queue', { source: 'q{{.Task.Slot}}' }, 'h2', 'h1'),
    service('idle', { source: 'idle' }),
    service('orphan', { source: 'orphan' }, 'h9'),
  ]);
  const files = [
    ...[file(3, 'cache', 'h1'), file(3, 'q1', 'h2'), file(3, 'q2', 'h1'), file(3, 'idle', 'h2')],
    ...[file(1, 'orphan', 'h9'), file(3, 'standalone', 'h1'), file(2, 'removed', 'h1')],
  ];
  t.deepEqual(summary(state, files), [
    'local cache@h1 [cache] h1/3',
    'local cache@h2 [cache]',
    'local q1@h2 [queue] h2/3',
    'local q2@h1 [queue] h1/3',
    'local idle@h2 [idle] h2/3 record',
    'local orphan@h9 [orphan] h9/1 record',
    'local standalone@h1 [] h1/3',
  ]);
});

test('the last task of a slot shows its copy, even if the clock has stepped back', (t) => {
  const { own } = service('db', { source: 'data' }, 'h1');
  const ranOn = (node: string, sequence: number, createdAtMs: number) =>
    taskOf(own, {
      slot: 1,
      sequence,
      nodeId: idOf(node),
      meta: { createdAtMs },
      status: { state: TaskState.FAILED },
    });
  const state = stateOf([{ own, tasks: [ranOn('h1', 1, 2 * DAY_MS), ranOn('h2', 2, DAY_MS)] }]);
  const files = [file(2, 'data', 'h1'), file(2, 'data', 'h2')];
  t.deepEqual(summary(state, files), ['local data@h2 [db] h2/2']);
});

test('a CSI volume is restored only on request', (t) => {
  const volumes = [
    Volume.fromPartial({ spec: { name: 'disk', driver: 'csi', group: 'disks' } }),
    Volume.fromPartial({ spec: { name: 'mirror', driver: 'replicated' } }),
  ];
  const users = [
    service('files', { type: 'cluster', source: 'group:disks' }, 'h1'),
    service('db', { source: 'mirror', volume: { driver: 'replicated' } }, 'h1'),
  ];
  const [state, files] = [stateOf(users, { volumes }), [file(3, 'disk'), file(3, 'mirror')]];
  t.deepEqual(summary(state, files), ['kept disk@ [files] /3', 'cluster mirror@ [db] /3']);
  t.is(summary(state, files, ['disk'])[0], 'cluster disk@ [files] /3');
  t.throws(() => summary(state, files, ['disc']), { message: /no cluster volume disc/ });
});

test('hostPathsOf() returns the paths that can hold data', (t) => {
  const pathsOf = (mount: MessageInitShape<typeof Mount>) => hostPathsOf(service('s', mount).own);
  const driverOptions = { type: 'none', o: 'bind', device: '/srv/b' };
  t.deepEqual(pathsOf({ type: 'bind', source: '/srv/a' }), ['/srv/a']);
  t.deepEqual(pathsOf({ source: 'v', volume: { driverOptions } }), ['/srv/b']);
  t.deepEqual(pathsOf({ type: 'bind', source: '/var/run/docker.sock' }), []);
});

const LOST = ['h1', 'h2', 'h3'].map((name) => ({
  id: idOf(name),
  name,
  wasManager: name !== 'h1',
  wasReady: true,
}));

test('the plan warns about everything that is not restored as it was', (t) => {
  const state = stateOf([
    service('db', { source: 'data' }, 'h1'),
    service('cache', { source: 'cache' }, 'h2', 'h1'),
  ]);
  const [backup] = usableBackups([file(3)], undefined, 0);
  if (backup === undefined) return t.fail();
  const text = planText({
    ...planOf(state, [file(1, 'data', 'h1', 9000), file(2, 'data', 'h1')]),
    ...{ backup, state, lost: LOST, nodes: 1, pairs: [], skipped: [], isDrill: false },
    images: { clusterId: 'c', entries: [], bytes: 0, warnings: [] },
    missingImages: new Map([['db:1', 'it is in no registry']]),
  });
  t.regex(text, /^cache of h2 +NO BACKUP +cache$/m);
  t.regex(text, /^cache of h1 +NOT RESTORED +cache$/m);
  t.regex(text, /^db:1 +MISSING +db, cache$/m);
  t.regex(text, /had 2 managers, and will have 1/);
  t.regex(text, /data of h1 is older/);
  t.regex(text, /much smaller .* --at 1970-01-02T00:00:00Z/);
});

test('the plan warns if the backups of one task have different times, or a newer one is unused', (t) => {
  const db = service('db', { source: 'data' }, 'h1');
  db.own.spec?.task?.container?.mounts.push(Mount.fromPartial({ type: 'volume', source: 'wal' }));
  const state = stateOf([db], { locations: [record('data', 'h1', 'db')] });
  const [backup] = usableBackups([file(3)], undefined, 0);
  if (backup === undefined) return t.fail();
  const textOf = (...more: ReturnType<typeof file>[]) =>
    planText({
      ...planOf(state, [file(2, 'data', 'h1'), file(2, 'wal', 'h1'), ...more]),
      ...{ backup, state, lost: LOST, nodes: 3, pairs: [], skipped: [], isDrill: false },
      images: { clusterId: 'c', entries: [], bytes: 0, warnings: [] },
      missingImages: new Map(),
    });
  t.notRegex(textOf(), /different times|the newer/);
  t.regex(
    textOf(file(3, 'data', 'h1')),
    /service db are restored from different times.* --at 1970-01-03T00:00:00Z/,
  );
  t.regex(textOf(file(3, 'data', 'h2')), /data of h1 is not restored from the newer \S+@h2/);
});

test('a replacement that was given up is not restored, although its backups are the newest', (t) => {
  const current = record('data', 'h1', 'db');
  const period = { sinceMs: 1.5 * DAY_MS, untilMs: 2.5 * DAY_MS };
  const state = stateOf([service('db', { source: 'data' }, 'h1')], {
    locations: [current],
    formerCopies: [formerCopy(current, idOf('h2'), CopyState.ABANDONED, period)],
  });
  t.deepEqual(summary(state, [keyed(1, 'h1', 'db'), keyed(2, 'h2', 'db')]), [
    'local data@h1 [db] h1/1',
  ]);
});

test('the plan names the backup with the data that a failover left behind', (t) => {
  const current = record('data', 'h2', 'db');
  const state = stateOf([service('db', { source: 'data' }, 'h2')], {
    locations: [current],
    formerCopies: [formerCopy(current, idOf('h1'))],
  });
  const [backup] = usableBackups([file(3)], undefined, 0);
  if (backup === undefined) return t.fail();
  const textOf = (...more: ReturnType<typeof file>[]) =>
    planText({
      ...planOf(state, [keyed(1, 'h1', 'db'), keyed(2, 'h1', 'db'), ...more]),
      ...{ backup, state, lost: LOST, nodes: 3, pairs: [], skipped: [], isDrill: false },
      images: { clusterId: 'c', entries: [], bytes: 0, warnings: [] },
      missingImages: new Map(),
    });
  t.notRegex(textOf(), /failover/);
  t.regex(textOf(keyed(3, 'h2', 'db')), /a failover left on h1.* --at 1970-01-03T00:00:00Z/);
});

test('a node that replaces several gets one volume of each name', (t) => {
  const collisions = (state: LostCluster, hosts: string[], ...backedUp: string[]) => {
    const { volumes } = planOf(
      state,
      backedUp.map((node) => file(3, 'data', node)),
    );
    const pairs = chooseReplacements(
      LOST,
      hosts.map((name) => ({ id: name, name })),
      new Map(),
    );
    return collisionsOf(volumes, pairs).map(({ volume, isBlocking }) => [
      volume.nodeId.slice(0, 2),
      isBlocking,
    ]);
  };
  const mount = { source: 'data' };
  const shared = stateOf([service('agent', mount, 'h1', 'h2')]);
  t.deepEqual(collisions(shared, ['a', 'b', 'c'], 'h1', 'h2'), []);
  t.deepEqual(collisions(shared, ['a'], 'h1', 'h2'), [['h1', false]]);
  t.deepEqual(collisions(shared, ['a'], 'h1'), [['h2', false]]);
  const separate = stateOf([service('db', mount, 'h1'), service('queue', mount, 'h2')]);
  t.deepEqual(collisions(separate, ['a'], 'h1', 'h2'), [['h1', true]]);
});

test('lost nodes are replaced by choice, by hostname, and then in order', (t) => {
  const choose = (names: string, ...choices: string[]) =>
    chooseReplacements(
      LOST,
      names.split(' ').map((name) => ({ id: `id-${name}`, name })),
      parseChoices(choices, LOST),
    )
      .map(({ lost, next }) => `${lost.name}=${next.name}`)
      .join(' ');
  t.is(choose('a b c d'), 'h2=a h3=b h1=c');
  t.is(choose('a h2 c'), 'h2=h2 h3=a h1=c');
  t.is(choose('a b'), 'h2=a h3=b h1=a');
  t.is(choose('h1 h2 h3', 'h1=h2'), 'h1=h2 h3=h3 h2=h1');
  t.throws(() => choose('a', 'h1=b'), { message: /no node b among the new nodes/ });
  t.throws(() => choose('a', 'h7=a'), { message: /no node h7 in the backup/ });
  t.throws(() => choose('a', 'h1'), { message: /expected LOST=NEW/ });
  const managers = LOST.map((one) => ({ ...one, wasManager: true }));
  t.deepEqual(
    [1, 2, 3, 4].map((hosts) => managerCount(managers, hosts)),
    [1, 1, 3, 3],
  );
});

test('usableBackups() selects a cluster and a point in time', (t) => {
  const files = [file(1), file(2), file(2, 'v'), file(3), file(3, 'v'), { name: 'x', bytes: 1 }];
  const daysOf = (at: string | undefined) =>
    usableBackups(files, undefined, parseUntilMs(at)).map(({ atMs }) => atMs / DAY_MS);
  t.deepEqual(daysOf(undefined), [3, 3, 2, 2, 1]);
  t.deepEqual(daysOf('1970-01-03T12:00Z'), [2, 2, 1]);
  t.deepEqual(daysOf(file(1).name), [1]);
  t.throws(() => daysOf('1970-01-01T12:00Z'), { message: /oldest backup is from 1970-01-02/ });
  t.throws(() => daysOf('1970-01-03'), { message: /invalid --at/ });
  const two = [...files, { name: backupName('d', DAY_MS), bytes: 1 }];
  t.throws(() => usableBackups(two, undefined, 0), { message: /--cluster.* c \(.*, d \(/ });
  t.is(usableBackups(two, 'd', 0).length, 1);
  t.throws(() => usableBackups([file(1, 'v')], undefined, 0), {
    message: /no backup of a cluster/,
  });
});

test('the user chooses between past backups and those with a future date', (t) => {
  const backups = usableBackups([file(1), file(2), file(2, 'v'), file(9)], undefined, 0);
  t.throws(() => requireKnownOrder(backups, 3 * DAY_MS), {
    message: /dated in the future.* --at 1970-01-03T00:00:00Z\. .* --at 1970-01-10T00:00:00Z$/,
  });
  t.notThrows(() => requireKnownOrder(backups, 9 * DAY_MS - 5_000), 'the clocks differ slightly');
  t.notThrows(() => requireKnownOrder(backups, 0), 'the clock of this host has not been set');
});

test('--node cannot change a replacement that an earlier run has made', (t) => {
  const lost = { id: 'l', name: 'h1', wasManager: true, wasReady: true };
  const pairs = [{ lost, next: { id: 'n', name: 'h4' } }];
  for (const same of ['n', 'h4']) t.notThrows(() => checkChoices(new Map([['l', same]]), pairs));
  t.throws(() => checkChoices(new Map([['l', 'h5']]), pairs), {
    message: /h4 has already replaced h1/,
  });
});

test('no service waits for the original of a renamed volume', (t) => {
  const nodeId = idOf('h1');
  const retired = [{ source: 'old', nodeIds: [nodeId], isWhole: true }];
  const records = [
    ...['old', 'new'].map((volume) => ({ id: volume, volume, nodeId, services: ['db'] })),
    { id: 'data:new', identity: { name: 'new', retired } },
  ].map((one) => VolumeLocation.fromPartial(one));
  const { locations } = lostCluster(
    records.map((value) => ({ kind: { $case: 'location', value } })),
  );
  const state = stateOf([service('db', { source: 'new' }, 'h1')], { locations });
  t.deepEqual(summary(state, [file(3, 'new', 'h1')]), ['local new@h1 [db] h1/3']);
});
