/** Tests who may write the same data at once: the tasks of a slot, the services of a stack, and different stacks. */
import test from 'ava';
import { foreignWrites } from '../../../manager/safety/foreign-writers.ts';
import { requestStart } from '../../../manager/safety/start.ts';
import { oneOffHoldOf, secondServerOf } from '../../../manager/safety/step-writers.ts';
import {
  formerWriterOf,
  handoversOf,
  isAwaitedWriter,
  undeclaredSharing,
  unreachableWriter,
} from '../../../manager/safety/writers.ts';
import { dataOf, volumesOf } from '../../../manager/safety/written-data.ts';
import {
  type Mount,
  NodeState,
  Release,
  type Service,
  ServiceSpec,
  TaskState,
} from '../../../shared/gen/shoal/v1/objects.ts';
import {
  HTTP_HOST_LABEL,
  HTTP_PORT_LABEL,
  IMAGE_VOLUME_LABEL,
  SHARED_MOUNTS_LABEL,
  STACK_LABEL,
  STACK_MEANING_LABEL,
} from '../../../shared/labels/names.ts';
import { ONE_OFF_STEP } from '../../../shared/model/service/one-off.ts';
import { serviceFixture, taskOf } from '../../support/objects.ts';
import { bind, hosts, READY, replicas, type Spec, storeOf, volume } from './support.ts';

const { COMPLETE, PENDING, SHUTDOWN } = TaskState;
const SHARED = { [SHARED_MOUNTS_LABEL]: '/data' };
const ROUTED = { [HTTP_HOST_LABEL]: 'shop.test', [HTTP_PORT_LABEL]: '80' };
const H1_DOWN = hosts({ h1: { status: { state: NodeState.DOWN } } });

/** Returns a service that Shoal has deployed. Its stack is the part of `name` before the underscore. */
function deployed(name: string, mounts: Mount[], spec: Spec = {}, image = 'app:1'): Service {
  const stack = name.split('_')[0] ?? '';
  const labels = { [STACK_LABEL]: stack, [STACK_MEANING_LABEL]: '1', ...spec.labels };
  const task = { ...spec.task, container: { image, mounts } };
  return serviceFixture({ id: name, spec: { name, ...spec, labels, task } });
}
const specOf = ({ spec }: Service) => spec ?? ServiceSpec.create();
const specWith = (...args: Parameters<typeof deployed>) => specOf(deployed(...args));
type Fields = NonNullable<Parameters<typeof taskOf>[1]>;
const runningOf = (service: Service, fields: Fields = {}) =>
  taskOf(service, { nodeId: 'h1', status: READY, ...fields });

test('the written data has one name for each slot and for all spellings of a path', (t) => {
  const mounts = [
    volume('db-{{.Task.Slot}}'),
    volume('files', { subpath: './a//b/' }),
    bind('/srv/./shop//'),
    { ...volume('config'), readOnly: true },
    volume('scratch-{{.Task.ID}}'),
    volume(''),
  ];
  t.deepEqual(dataOf(specWith('shop_db', mounts, replicas(2))), [
    'volume db-1',
    'volume db-2',
    'volume files/a/b',
    'path /srv/shop',
  ]);
  t.deepEqual(volumesOf(specWith('shop_db', mounts)), ['db-1', 'files', 'config']);
});

// ---- The tasks of one slot ----

function startRefusal(service: Service, old: Fields = {}, node = hosts()) {
  const slotTasks = [runningOf(service, { desiredState: SHUTDOWN, ...old }), taskOf(service)];
  const view = storeOf({ node, service: [service], task: slotTasks });
  const [, next = taskOf(service)] = slotTasks;
  return requestStart({ view, service, slotTasks }, next).refusal?.code;
}

test('a task waits for the writer of its slot until that has exited or lost its node', (t) => {
  const db = deployed('shop_db', [volume('data')]);
  t.is(startRefusal(db), 'held-for-writer');
  t.is(startRefusal(db, { desiredState: TaskState.RUNNING }), 'held-for-writer');
  t.is(startRefusal(db, { status: { state: SHUTDOWN } }), undefined);
  t.is(startRefusal(db, { desiredState: TaskState.READY }), undefined);
  t.is(startRefusal(db, {}, H1_DOWN), undefined);
  const { task: spec } = specWith('shop_db', [volume('other')]);
  t.is(startRefusal(db, { spec }), undefined);
});

test('a task starts beside the writer of its slot only in the order start-first, with a mark or a route', (t) => {
  const refusal = (order: string, labels: Record<string, string>, mount = volume('data')) =>
    startRefusal(deployed('shop_web', [mount], { labels, update: { order } }));
  t.is(refusal('start-first', {}), 'held-for-writer');
  const ofImage = volume('data', { labels: { [IMAGE_VOLUME_LABEL]: '/data' } });
  for (const labels of [SHARED, ROUTED]) {
    t.is(refusal('start-first', labels), undefined);
    t.is(refusal('stop-first', labels), 'held-for-writer');
    t.is(refusal('start-first', labels, ofImage), 'held-for-writer');
  }
});

test("Swarm's overlap applies only if Shoal has deployed neither task", (t) => {
  const db = deployed('shop_db', [volume('data')]);
  const ofDocker = { ...db, spec: { ...specOf(db), labels: {} } };
  t.is(startRefusal(ofDocker), undefined);
  t.is(startRefusal(ofDocker, { serviceLabels: specOf(db).labels }), 'held-for-writer');
  t.is(startRefusal(db, { serviceLabels: {} }), 'held-for-writer');
});

// ---- Steps and one-off tasks ----

const postgres = (name = 'shop_db', mount = volume('data'), spec: Spec = {}) =>
  deployed(name, [mount], spec, 'postgres:17');
const oneOffOf = (service: Service, fields: Fields = {}) =>
  taskOf(service, { slot: 0, preStart: { step: ONE_OFF_STEP }, ...fields });

test('a one-off task cannot start a second server while a task of any service may write its data', (t) => {
  const refusal = (other: Service, fields: Fields = {}, node = hosts(), own = postgres()) => {
    const view = storeOf({ node, service: [other], task: [runningOf(other, fields)] });
    return secondServerOf(view, oneOffOf(own))?.code;
  };
  const stopping = { desiredState: SHUTDOWN };
  t.is(refusal(postgres()), 'second-server');
  t.is(refusal(postgres('blog_db')), 'second-server');
  const withLog = deployed('blog_db', [volume('log'), volume('data')], {}, 'postgres:17');
  t.is(refusal(withLog), 'second-server');
  t.is(refusal(postgres(), stopping), 'second-server');
  t.is(refusal(postgres(), { nodeId: '', status: { state: PENDING } }), 'second-server');
  t.is(refusal(postgres(), { preStart: { step: ONE_OFF_STEP } }), 'held-for-one-off');
  t.is(refusal(postgres(), stopping, H1_DOWN), undefined);
  t.is(refusal(postgres(), { ...stopping, status: { state: SHUTDOWN } }), undefined);
  t.is(refusal(postgres('blog_db', volume('other'))), undefined);
  t.is(
    refusal(postgres(), {}, hosts(), postgres('shop_db', volume('data'), { labels: SHARED })),
    undefined,
  );
});

test('a replica waits while a one-off task runs its server', (t) => {
  const db = postgres();
  const hold = (state: TaskState, waiting = db) => {
    const task = [oneOffOf(db, { nodeId: 'h1', status: { state } })];
    return oneOffHoldOf(storeOf({ service: [db], task }), taskOf(waiting))?.code;
  };
  t.is(hold(TaskState.RUNNING), 'held-for-one-off');
  t.is(hold(COMPLETE), undefined);
  t.is(hold(TaskState.RUNNING, postgres('blog_db', volume('other'))), undefined);
});

// ---- The services of one stack ----

const old = deployed('shop_old', [volume('data')]);
const oldWithoutData = deployed('shop_old', []);
const taker = {
  name: 'shop_new',
  before: undefined,
  after: specWith('shop_new', [volume('data')]),
};
const becoming = (after: Service | undefined) => [
  taker,
  { name: 'shop_old', before: old.spec, after: after?.spec },
];
const HANDOVER = [{ from: 'shop_old', to: 'shop_new', data: 'volume data' }];

test('data is handed over if its writer gives it up, and shared by accident if its writer is left over', (t) => {
  t.deepEqual(handoversOf(becoming(undefined)), HANDOVER);
  t.deepEqual(handoversOf(becoming(oldWithoutData)), HANDOVER);
  t.deepEqual(handoversOf(becoming(old)), []);
  const leftOver = (service: Service) => undeclaredSharing(becoming(service), () => undefined);
  t.deepEqual(leftOver(old), HANDOVER);
  t.deepEqual(leftOver(deployed('shop_old', [volume('data')], replicas(0))), []);
  t.deepEqual(
    undeclaredSharing(becoming(old), () => old.spec),
    [],
  );
});

test('the new writer waits until the former service can start no task with the data', (t) => {
  const waitsFor = (stored: Service) =>
    formerWriterOf(storeOf({ service: [stored] }), taker, becoming(oldWithoutData))?.service;
  const updated = (state: string, failureAction: string): Service => ({
    ...serviceFixture({ updateStatus: { state } }),
    spec: specWith('shop_old', [], { update: { failureAction } }),
    previousSpec: old.spec,
  });
  t.is(waitsFor(old), 'shop_old');
  t.is(waitsFor(oldWithoutData), undefined);
  t.is(waitsFor(updated('updating', 'rollback')), 'shop_old');
  t.is(waitsFor(updated('paused', 'rollback')), 'shop_old');
  t.is(waitsFor(updated('completed', 'rollback')), undefined);
  t.is(waitsFor(updated('updating', 'pause')), undefined);
});

test('the new writer waits for every former task that runs or can be restarted', (t) => {
  const waits = (fields: Fields, service = [oldWithoutData]) => {
    const view = storeOf({ service, task: [runningOf(old, fields)] });
    return formerWriterOf(view, taker, becoming(service[0])) !== undefined;
  };
  const exited = { status: { state: COMPLETE } };
  t.true(waits({}));
  t.true(waits({ desiredState: SHUTDOWN }));
  t.true(waits({ desiredState: SHUTDOWN }, []), 'the service is already removed');
  t.true(waits(exited), 'the restart can have the same spec');
  t.true(waits({ jobIteration: 1 }));
  t.false(waits({ ...exited, jobIteration: 1 }));
  t.false(waits({ ...exited, preStart: {} }));
  t.false(waits({ ...exited, desiredState: SHUTDOWN }));
  t.false(waits({ desiredState: SHUTDOWN, nodeId: '', status: { state: PENDING } }));
  t.false(waits({}, [old]), 'both services are declared to write the data');
});

test("a new writer waits for a removed service's task that has the same storage under another name", (t) => {
  const nfs = (name: string, device: string) =>
    volume(name, { driverOptions: { type: 'nfs', o: 'addr=files', device } });
  const bound = volume('b_data', { driverOptions: { o: 'bind', device: '/srv/shop/db' } });
  const waits = (theirs: Mount, own: Mount, state: TaskState = TaskState.RUNNING) => {
    const task = runningOf(deployed('a_db', [theirs]), {
      desiredState: SHUTDOWN,
      status: { state },
    });
    const added = { name: 'b_db', before: undefined, after: specWith('b_db', [own]) };
    return formerWriterOf(storeOf({ task: [task] }), added, [added]) !== undefined;
  };
  t.true(waits(nfs('a_data', ':/shop'), nfs('b_data', ':/shop/db')));
  t.true(waits(bind('/srv/shop'), bound));
  t.false(waits(bind('/srv/shop'), bound, SHUTDOWN));
  t.false(waits(nfs('a_data', ':/shop'), nfs('b_data', ':/blog')));
});

test('a former writer on a node that is down still counts, because its exit is not confirmed', (t) => {
  const viewOf = (node = hosts()) => storeOf({ node, task: [runningOf(old)] });
  t.is(unreachableWriter(viewOf(), taker, becoming(undefined)), undefined);
  t.regex(
    unreachableWriter(viewOf(H1_DOWN), taker, becoming(undefined)) ?? '',
    /^a task of shop_old may still write to volume data\. Its node h1 is down/,
  );
  t.regex(formerWriterOf(viewOf(H1_DOWN), taker, becoming(undefined))?.reason ?? '', /h1 is down/);
});

test('the record of a former writer is kept if a release has taken its data away', (t) => {
  const isAwaited = (service: Service[], entry: object) => {
    const services = [{ name: 'shop_old', serviceId: old.id, ...entry }];
    const release = [Release.fromPartial({ id: 'r', stack: 'shop', services })];
    return isAwaitedWriter(storeOf({ service, release }), runningOf(old));
  };
  const recreation = { action: 'create', baseSpecId: 'base', serviceId: 'next' };
  t.true(isAwaited([], { action: 'remove' }));
  t.true(isAwaited([oldWithoutData], { action: 'update' }));
  t.true(isAwaited([], recreation));
  t.false(isAwaited([], { ...recreation, name: 'shop_other' }));
  t.false(isAwaited([], { action: 'remove', serviceId: 'other' }));
  t.false(isAwaited([], { action: 'update' }), 'the operator has removed the service');
  t.false(isAwaited([old], { action: 'update' }));
});

// ---- Different stacks ----

type Change = Partial<Parameters<typeof foreignWrites>[1]>;
function foreignPermissions(theirs: Service, own: Service, change: Change = {}): string[] {
  const facts = { stack: 'staging', before: [], isAllowed: false, isOfDockerClient: false };
  const writes = foreignWrites(storeOf({ service: [theirs] }), {
    ...facts,
    after: [specOf(own)],
    ...change,
  });
  return writes.map(({ permission }) => permission?.name ?? 'refused');
}
const device = (driverOptions: Record<string, string>, name = 'own') =>
  volume(name, { driverOptions });
const declared = (name: string, subpath = '') =>
  volume(name, { labels: { [STACK_LABEL]: 'any' }, subpath });

const SAME_DATA: Record<string, readonly [theirs: Mount, own: Mount]> = {
  volume: [declared('data'), declared('data')],
  'volume, below a subpath': [declared('data'), declared('data', 'db')],
  'host path': [bind('/srv/data'), bind('/srv/./data/')],
  'host path, from its parent': [bind('/srv/data/db'), bind('/srv/data')],
  'host path, through a volume': [bind('/srv/data'), device({ device: '/srv/data', o: 'bind' })],
  'removable disk': [bind('/run/media/disk'), bind('/run/media/disk')],
  'block device': [device({ device: '/dev/sdb' }, 'theirs'), device({ device: '/dev/sdb' })],
  'NFS export': [
    device({ device: 'NAS:/db/' }, 'theirs'),
    device({ device: ':/db', o: 'rw, addr=nas' }),
  ],
  'CIFS share': [device({ device: '//nas/db' }, 'theirs'), device({ device: 'smb://nas/db/x' })],
};

for (const [name, [theirMount, mount]] of Object.entries(SAME_DATA)) {
  test(`a stack needs a permission to write another stack's ${name}`, (t) => {
    const [theirs, own] = [deployed('shop_db', [theirMount]), deployed('staging_db', [mount])];
    const marked = deployed('staging_db', [mount], { labels: SHARED });
    t.deepEqual(foreignPermissions(theirs, own), ['refused']);
    t.deepEqual(foreignPermissions(theirs, own, { isAllowed: true }), ['allowed']);
    t.deepEqual(foreignPermissions(theirs, own, { isOfDockerClient: true }), ['docker-client']);
    t.deepEqual(foreignPermissions(theirs, own, { before: [specOf(own)] }), ['already-shared']);
    t.deepEqual(foreignPermissions(theirs, marked), ['marked-shared']);
    t.deepEqual(foreignPermissions(deployed('staging_other', [theirMount]), own), []);
  });
}

test('stacks need no permission for mounts that cannot reach the same data', (t) => {
  const pairs: readonly (readonly [Mount, Mount])[] = [
    [declared('data', 'a'), declared('data', 'b')],
    [bind('/srv/data'), bind('/srv/data2')],
    [bind('/srv/data'), { ...bind('/srv/data'), readOnly: true }],
    [bind('/srv/data'), device({ device: '/srv/data', o: 'bind,ro' })],
    [bind('/run/app'), bind('/run/app')],
    [device({ device: 'a:/db' }, 'theirs'), device({ device: 'b:/db' })],
  ];
  for (const [theirs, own] of pairs)
    t.deepEqual(
      foreignPermissions(deployed('shop_db', [theirs]), deployed('staging_db', [own])),
      [],
    );
});

test('constraints keep the writers of a host path apart, but not those of an NFS export', (t) => {
  const on = (name: string, mount: Mount, node: string) =>
    deployed(name, [mount], { task: { placement: { constraints: [`node.hostname==${node}`] } } });
  const path = bind('/srv/data');
  const permissions = (node: string) =>
    foreignPermissions(on('shop_db', path, 'h1'), on('staging_db', path, node));
  t.deepEqual(['h1', 'h2', 'not-joined-yet'].map(permissions), [['refused'], [], ['refused']]);
  const nfs = (name: string) => device({ device: 'nas:/db' }, name);
  t.deepEqual(foreignPermissions(on('shop_db', nfs('a'), 'h1'), on('staging_db', nfs('b'), 'h2')), [
    'refused',
  ]);
});

test('an external volume can be shared, and so can an own volume that others use as an external one', (t) => {
  const permissions = (theirs: Mount, own: Mount) =>
    foreignPermissions(deployed('shop_db', [theirs]), deployed('staging_db', [own]));
  t.deepEqual(permissions(declared('data'), volume('data')), ['external']);
  t.deepEqual(permissions(volume('staging_data'), declared('staging_data')), ['lent']);
  t.deepEqual(permissions(declared('staging_data'), declared('staging_data')), ['refused']);
  t.deepEqual(permissions(volume('data'), declared('data')), ['refused']);
});
