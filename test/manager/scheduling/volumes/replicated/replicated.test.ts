import test, { type ExecutionContext } from 'ava';
import { claimId } from '../../../../../manager/model/volumes/claims.ts';
import { replicatedRefusal } from '../../../../../manager/model/volumes/replicated-placement.ts';
import { distrustActions } from '../../../../../manager/scheduling/volumes/recovery.ts';
import {
  checkGrowth,
  newReplication,
} from '../../../../../manager/scheduling/volumes/replicated/admission.ts';
import { growthObstacle } from '../../../../../manager/scheduling/volumes/replicated/growth-obstacle.ts';
import { overrideActions } from '../../../../../manager/scheduling/volumes/replicated/promotion.ts';
import { proposeReplication } from '../../../../../manager/scheduling/volumes/replicated/proposals.ts';
import {
  REPLACE_AFTER_MS,
  runReplication,
} from '../../../../../manager/scheduling/volumes/replicated/runner.ts';
import { createAction, removeAction, updateAction } from '../../../../../manager/store/tables.ts';
import {
  Node,
  NodeAvailability,
  NodeState,
  Volume,
  VolumeClaim,
} from '../../../../../shared/gen/shoal/v1/objects.ts';
import {
  type Replication,
  ReplicationCopyState,
  type ReplicationSupport,
} from '../../../../../shared/gen/shoal/v1/replication.ts';
import { VolumeSpec } from '../../../../../shared/gen/shoal/v1/storage.ts';
import type { StoreAction } from '../../../../../shared/gen/shoal/v1/store.ts';
import { VOLUME_REPLICATE_LABEL } from '../../../../../shared/labels/names.ts';
import { silentLog } from '../../../../../shared/log.ts';
import { decide } from '../../../../../shared/replication/decide.ts';
import { afterRollback } from '../../../../../shared/replication/transitions.ts';
import { settle } from '../../../../support/manual-clock.ts';
import { storeFixture } from '../../../../support/store.ts';

const GIB = 2 ** 30;
const SPEC = VolumeSpec.fromPartial({ name: 'data', driver: 'replicated', requiredBytes: GIB });

function node(id: string, support: Partial<ReplicationSupport> = {}, zone = ''): Node {
  return Node.fromPartial({
    id,
    spec: { labels: { zone } },
    description: {
      hostname: id,
      storage: { replication: { freeBytes: 10 * GIB, reportsCopies: true, ...support } },
    },
    status: { state: NodeState.READY, address: `10.0.0.${id.charCodeAt(0)}` },
  });
}

/** Starts the leader's loop with a formatted volume that has current copies on the nodes a and b. */
async function start(t: ExecutionContext, nodes = [node('a'), node('b'), node('c')]) {
  const fixture = await storeFixture({ node: nodes });
  const { store, writer, clock, random } = fixture;
  const stop = new AbortController();
  const running = runReplication({ ...fixture, log: silentLog }, stop.signal);
  t.teardown(() => {
    stop.abort();
    return running;
  });
  const run = async (firstMs = 0) => {
    for (const ms of [firstMs, 300, 300, 300]) {
      await clock.advance(ms);
      await settle();
    }
  };
  const write = async (...actions: StoreAction[]) => {
    await writer.write(actions);
    await run();
  };
  const volume = () => store.get('volume', 'v') as Volume;
  const record = () => volume().replication as Replication;
  const propose = async (nodeId: string, kind: string, epoch = record().epoch, error = '') => {
    const verdict = await proposeReplication(
      fixture,
      nodeId,
      { volumeId: 'v', kind, epoch, error },
      stop.signal,
    );
    await run();
    return verdict;
  };
  const report = async (nodeId: string, fields: Partial<ReplicationCopyState>) => {
    const state = ReplicationCopyState.fromPartial({
      disk: 'UpToDate',
      link: 'connected',
      ...fields,
    });
    const proposal = { volumeId: 'v', kind: 'state', epoch: 0, error: '', state };
    const verdict = await proposeReplication(fixture, nodeId, proposal, stop.signal);
    await run();
    return verdict;
  };
  const change = (id: string, fields: Partial<Node>) =>
    write(updateAction('node', { ...(store.get('node', id) as Node), ...fields }));
  const down = (id: string) =>
    change(id, { status: { state: NodeState.DOWN, address: '', message: '' } });
  const up = (id: string) => change(id, { status: node(id).status });
  const claim = (nodeId: string) =>
    write(
      createAction(
        'claim',
        VolumeClaim.fromPartial({ id: claimId('v', nodeId), volumeId: 'v', nodeId }),
      ),
    );
  const replication = newReplication(store, SPEC, random);
  await write(createAction('volume', Volume.fromPartial({ id: 'v', spec: SPEC, replication })));
  t.is(volume().info, undefined);
  t.regex(replicatedRefusal(volume(), 'a') ?? '', /being created/);
  for (const kind of ['formatted', 'synced', 'release', 'extended']) await propose('a', kind);
  await propose('b', 'extended');
  t.like(volume(), {
    problem: '',
    info: { capacityBytes: GIB },
    replication: { current: ['a', 'b'], primary: '' },
  });
  return { ...fixture, run, write, volume, record, propose, report, change, down, up, claim };
}

test('creation prefers different zones, honors the topology, and encrypts where it can', async (t) => {
  const wireguard = { wireguard: true };
  const nodes = [node('a', wireguard, 'x'), node('b', wireguard, 'x'), node('c', {}, 'y')];
  const { store, random } = await storeFixture({ node: nodes });
  t.like(newReplication(store, SPEC, random), { copies: ['a', 'c'], encrypted: false });
  const inZone = { ...SPEC, requisite: [{ segments: { zone: 'x' } }] };
  t.like(newReplication(store, inZone, random), { copies: ['a', 'b'], encrypted: true });
});

for (const [title, others, message] of [
  ['a second node', [], /only one can hold a copy of data: join a second node/],
  ['the module', [node('b', { problem: 'install drbd-utils' })], /b: install drbd-utils/],
  ['space', [node('b', { freeBytes: GIB - 1 })], /b: not enough space/],
  ['support', [{ ...node('b'), description: undefined }], /b: .*has not reported its support/],
] as const) {
  test(`creation fails without ${title}`, async (t) => {
    const { store, random } = await storeFixture({ node: [node('a'), ...others] });
    t.throws(() => newReplication(store, SPEC, random), { code: 'failed-precondition', message });
  });
}

test('creation counts the space that other volumes have not allocated yet', async (t) => {
  const { store, writer, random } = await storeFixture({ node: [node('a'), node('b')] });
  const spec = { ...SPEC, requiredBytes: 6 * GIB };
  const replication = newReplication(store, spec, random);
  await writer.write([createAction('volume', Volume.fromPartial({ id: 'v', spec, replication }))]);
  t.throws(() => newReplication(store, spec, random), { message: /not enough space/ });
});

test('a failover deletes the old claim, and only one of fence and take-over wins', async (t) => {
  const { store, record, volume, propose, claim, down } = await start(t);
  await claim('a');
  t.is(record().primary, 'a');
  t.false((await propose('b', 'take-over')).accepted);
  await down('a');
  t.regex(volume().problem, /primary a is down/);
  const { epoch, secret } = record();
  const verdicts = await Promise.all([
    propose('b', 'take-over', epoch),
    propose('a', 'fence', epoch),
  ]);
  t.deepEqual(
    verdicts.map(({ accepted }) => accepted),
    [true, false],
  );
  t.like(record(), { primary: 'b', current: ['b'] });
  t.not(record().secret, secret);
  t.is(store.count('claim'), 0);
  t.false((await propose('a', 'fence')).accepted);
});

test('a node without a copy can neither change nor read the record', async (t) => {
  const { propose } = await start(t);
  t.deepEqual(await propose('c', 'stale'), {
    accepted: false,
    reason: 'the node has no copy of the volume',
  });
  await t.throwsAsync(propose('a', 'constructor'), { code: 'invalid-argument' });
});

test("a node's error is shown until it is cleared, and keeps the epoch", async (t) => {
  const { propose, volume, record } = await start(t);
  const { epoch } = record();
  await propose('b', 'error', 0, 'no\nspace');
  t.is(volume().problem, 'b: no space');
  await propose('b', 'error', 0, '');
  t.like(volume(), { problem: '', replication: { epoch } });
});

test('a lost copy is replaced after the delay, and keeps its data until the new copy is current', async (t) => {
  const { record, propose, down, run } = await start(t);
  await down('b');
  await run(REPLACE_AFTER_MS - 10_000);
  t.is(record().leaving, '');
  await run(10_000);
  await propose('a', 'retire');
  t.like(record(), {
    copies: ['a', 'c'],
    current: ['a'],
    retired: ['b'],
    addresses: { c: '10.0.0.99' },
  });
  t.like(await propose('b', 'confirm-deletion'), { accepted: false, replication: { secret: '' } });
  await propose('a', 'synced');
  t.like(record(), { retired: [], obsolete: ['b'] });
});

test('a drained or removed node loses its copy at once, but a drained one only if another node can take it', async (t) => {
  const { record, change, write } = await start(t, [node('a'), node('b')]);
  await change('b', {
    spec: Node.fromPartial({ spec: { availability: NodeAvailability.DRAIN } }).spec,
  });
  t.is(record().leaving, '');
  await write(createAction('node', node('c')));
  t.is(record().leaving, 'b');
  await write(removeAction('node', 'c'));
  t.is(record().leaving, '');
  await write(removeAction('node', 'b'));
  t.is(record().leaving, 'b');
});

test('the tasks leave a primary whose disk has failed after the delay', async (t) => {
  const { store, record, propose, claim, run } = await start(t);
  await claim('a');
  await propose('a', 'disk-failed');
  t.is(store.count('claim'), 1);
  await run(REPLACE_AFTER_MS);
  t.is(store.count('claim'), 0);
  t.is(record().primary, 'a');
});

test('a volume whose only current copy is down waits, until an operator overrides that', async (t) => {
  const { store, random, record, volume, propose, report, claim, down, write, run } =
    await start(t);
  await claim('a');
  await propose('a', 'fence');
  t.throws(() => overrideActions(store, volume(), 'b', random), {
    message: /current copy on a is available/,
  });
  await down('a');
  await run(REPLACE_AFTER_MS);
  t.like(record(), { primary: 'a', successor: '', leaving: '' });
  t.regex(volume().problem, /^waiting for a, .*copy on b is unknown$/);
  await report('b', { link: 'connected' });
  t.regex(volume().problem, /copy on b is unknown$/, 'the report predates the loss of a');
  await report('b', { link: 'unreachable' });
  t.regex(volume().problem, /shoal volume promote data b/);
  await write(...overrideActions(store, volume(), 'b', random));
  t.like(record(), { primary: 'b', current: ['b'], forced: 'b' });
  t.is(store.count('claim'), 0);
  t.regex(replicatedRefusal(volume(), 'b') ?? '', /being promoted/);
  await propose('b', 'confirm');
  t.is(replicatedRefusal(volume(), 'b'), undefined);
  await down('b');
  t.like(record(), { current: ['b'], beforePromotion: undefined });
});

/** Starts a volume whose only current copy, on the primary a, is down. */
async function startWithoutCurrentCopy(t: ExecutionContext) {
  const the = await start(t);
  await the.claim('a');
  await the.propose('a', 'fence');
  await the.down('a');
  const promote = (id: string) =>
    the.write(...overrideActions(the.store, the.volume(), id, the.random));
  return { ...the, promote };
}

test('a copy that is reported as inconsistent is neither suggested nor promoted', async (t) => {
  const { volume, report, promote } = await startWithoutCurrentCopy(t);
  await report('b', { disk: 'Inconsistent', link: 'unreachable' });
  t.regex(volume().problem, /The copy on b cannot be used, because its resync has not finished$/);
  t.throws(() => promote('b'), { message: /on b: it is inconsistent/ });
});

for (const disk of ['Inconsistent', 'Diskless'] as const) {
  test(`a node cancels the promotion of a copy that is ${disk} despite its last report`, async (t) => {
    const { record, volume, propose, report, promote, claim, up } =
      await startWithoutCurrentCopy(t);
    await report('b', { link: 'unreachable' });
    const before = record();
    await promote('b');
    t.is(record().beforePromotion?.secret, '');
    const resource = {
      role: 'Secondary',
      disk,
      connection: 'Connecting',
      secret: before.secret,
      peerRole: 'Unknown',
      peerDisk: 'DUnknown',
      suspended: false,
      sizeBytes: GIB,
    } as const;
    const observed = {
      backingBytes: GIB,
      resource,
      mounted: false,
      inUse: false,
      abandoned: false,
      lastPeer: { nodeId: 'a', epoch: 1 },
    };
    const { ask = '', command } = decide({
      nodeId: 'b',
      record: record(),
      claimed: false,
      observed,
    });
    t.is(command, undefined);
    t.true((await propose('b', ask)).accepted);
    t.deepEqual(record(), { ...before, epoch: before.epoch + 2, secret: record().secret });
    await up('a');
    await claim('a');
    t.is(replicatedRefusal(volume(), 'a'), undefined);
    t.true((await propose('a', 'confirm')).accepted);
  });
}

test('an unchecked promotion ends when its node is lost or the current copy returns', async (t) => {
  const { record, propose, promote, down, up } = await startWithoutCurrentCopy(t);
  await promote('b');
  await promote('b');
  const { epoch } = record();
  await down('b');
  t.like(record(), { current: ['a'], forced: '' });
  await up('b');
  t.false((await propose('b', 'confirm', epoch)).accepted);
  await promote('b');
  await up('a');
  t.like(record(), { current: ['a'], primary: 'a', forced: '' });
});

test('the promotion of a former copy deletes no other copy before its node has checked it', async (t) => {
  const { store, random, record, volume, propose, claim, down, up, write, run } = await start(t);
  await claim('a');
  await down('b');
  await run(REPLACE_AFTER_MS);
  await propose('a', 'retire');
  await down('a');
  await up('b');
  t.regex(volume().problem, /former copy on b is unknown/);
  await write(...overrideActions(store, volume(), 'b', random));
  t.like(record(), { copies: ['b'], retired: ['a', 'c'] });
  await propose('b', 'stale');
  t.like(record(), { copies: ['a', 'c'], current: ['a'], retired: ['b'], unverified: false });
});

test('the problem distinguishes a resync from a blocked link, and only the latter ends in a replacement', async (t) => {
  const { store, record, volume, propose, report, claim, run } = await start(t);
  await claim('a');
  await propose('a', 'fence');
  t.regex(volume().problem, /its state is unknown$/);
  await report('a', { link: 'unreachable' });
  await report('b', { disk: 'Unconfigured', link: 'connecting' });
  await run(REPLACE_AFTER_MS);
  t.is(volume().problem, 'degraded: the copy on b is being prepared');
  await report('a', {});
  const resync = { disk: 'Inconsistent', resyncBytes: GIB / 4, resyncTotalBytes: GIB };
  await report('b', resync);
  const { index } = store;
  await report('b', resync);
  await run(REPLACE_AFTER_MS);
  t.is(store.index, index);
  t.is(volume().problem, 'degraded: the copy on b is synchronizing (75% done, 256MiB left)');
  for (const id of ['a', 'b']) await report(id, { link: 'unreachable' });
  t.regex(volume().problem, /on a and b cannot connect to each other: .* port \d+\/tcp/);
  t.is(record().leaving, '');
  await run(REPLACE_AFTER_MS);
  await propose('a', 'retire');
  t.like(record(), { copies: ['a', 'c'], retired: ['b'] });
  await propose('c', 'extended');
  await report('c', { disk: 'Inconsistent', link: 'unreachable' });
  await run(REPLACE_AFTER_MS);
  t.regex(volume().problem, /on a and c cannot connect/);
  t.is(record().leaving, '', 'the data on b is not deleted for another attempt');
});

test('a state is forgotten when its node is down, and an invalid one is rejected', async (t) => {
  const { record, report, down } = await start(t);
  for (const id of ['a', 'b']) await report(id, {});
  t.deepEqual(Object.keys(record().states), ['a', 'b']);
  await down('a');
  t.deepEqual(Object.keys(record().states), ['b']);
  t.false((await report('a', {})).accepted);
  for (const fields of [{ disk: 'New' }, { link: '' }, { resyncBytes: 1 }, { sizeBytes: -1 }])
    await t.throwsAsync(report('b', fields), { code: 'invalid-argument' });
});

test('a restored record grants nothing until the copies have synchronized', async (t) => {
  const { store, clock, record, volume, propose, claim, write } = await start(t);
  await write(...distrustActions(store, clock.now()));
  await claim('a');
  t.is(record().primary, '');
  t.regex(replicatedRefusal(volume(), 'a') ?? '', /might lack acknowledged writes/);
  await propose('b', 'synced');
  t.like(volume(), { problem: '', replication: { primary: 'a' } });
});

test('growth checks the space, and reports the capacity once the file system has grown', async (t) => {
  const { store, record, volume, propose, claim, write } = await start(t);
  t.throws(() => checkGrowth(store, volume(), 12 * GIB), { message: /on a: not enough space/ });
  await claim('a');
  await write(updateAction('volume', { ...volume(), spec: { ...SPEC, requiredBytes: 2 * GIB } }));
  t.like(record(), { sizeBytes: 2 * GIB, capacityBytes: GIB });
  await propose('a', 'grown');
  t.is(volume().info?.capacityBytes, 2 * GIB);
});

test('a volume is deleted after its claims and after every copy', async (t) => {
  const { store, record, volume, propose, claim, down, write } = await start(t);
  await claim('a');
  await write(updateAction('volume', { ...volume(), pendingDelete: true }));
  t.deepEqual(record().obsolete, []);
  await write(removeAction('claim', claimId('v', 'a')));
  await propose('a', 'deleted');
  await down('b');
  t.regex(volume().problem, /waiting for b to delete its copy/);
  await write(removeAction('node', 'b'));
  t.is(store.count('volume'), 0);
});

test('a volume of x-replicate grows with its use, up to its limit and the space of both nodes', async (t) => {
  const cases = [
    { usedGib: 0.5, freeGib: 10, limitGib: 0, expectedGib: 1 },
    { usedGib: 0.7, freeGib: 10, limitGib: 0, expectedGib: 2 },
    { usedGib: 0.7, freeGib: 10, limitGib: 1.5, expectedGib: 1.5 },
    { usedGib: 0.7, freeGib: 2.3, limitGib: 0, expectedGib: 1.25 },
    { usedGib: 0.7, freeGib: 2.1, limitGib: 0, expectedGib: 1 },
  ];
  for (const { usedGib, freeGib, limitGib, expectedGib } of cases) {
    const second = node('b', { freeBytes: Math.round(freeGib * GIB), reservedBytes: 2 * GIB });
    const { write, volume, record } = await start(t, [node('a'), second]);
    const spec = {
      ...SPEC,
      labels: { [VOLUME_REPLICATE_LABEL]: 'true' },
      limitBytes: limitGib * GIB,
    };
    const usage = { nodeId: 'a', usedBytes: Math.round(usedGib * GIB), isStalled: false };
    await write(updateAction('volume', { ...volume(), spec, replication: { ...record(), usage } }));
    t.is(record().sizeBytes / GIB, expectedGib, JSON.stringify({ usedGib, freeGib, limitGib }));
  }
});

test('a volume grows without a lost copy', async (t) => {
  const { store, write, volume, record, propose, claim, down } = await start(t, [
    node('a'),
    node('b', { freeBytes: GIB }),
  ]);
  await propose('b', 'extended');
  await claim('a');
  await down('b');
  await propose('a', 'fence');
  const spec = { ...SPEC, labels: { [VOLUME_REPLICATE_LABEL]: 'true' } };
  const usage = { nodeId: 'a', usedBytes: 0, wantedBytes: 3 * GIB, isStalled: false };
  await write(updateAction('volume', { ...volume(), spec, replication: { ...record(), usage } }));
  await propose('a', 'extended');
  t.like(record(), { sizeBytes: 3 * GIB, deviceBytes: 3 * GIB });
  t.like(growthObstacle(store, volume()), { remedy: 'wait until the space has been added' });
});

test('a volume that does not grow names its limit, the node without space, or what the growth waits for', async (t) => {
  const nodes = [node('a'), node('b', { freeBytes: GIB, reservedBytes: GIB })];
  const { store, volume, record, claim, propose, down } = await start(t, nodes);
  const text = (limitBytes: number, sizeBytes = GIB) => {
    const spec = { ...SPEC, labels: { [VOLUME_REPLICATE_LABEL]: 'true' }, limitBytes };
    const found = growthObstacle(store, {
      ...volume(),
      spec,
      replication: { ...record(), sizeBytes },
    });
    return `${found?.reason}: ${found?.remedy}`;
  };
  t.is(growthObstacle(store, volume()), undefined);
  t.regex(text(GIB), /limit of 1GiB: raise its limit/);
  t.is(text(0), 'there is no space for its growth on b: free space on b');
  await claim('a');
  await down('b');
  t.is(text(0, 2 * GIB), 'its growth to 2GiB has not finished (degraded: b is down): start b');
  await propose('a', 'error', 0, 'lvextend failed');
  t.regex(text(0, 2 * GIB), /a: lvextend failed\): fix the error on a$/);
});

test('a copy that returns from a snapshot never connects again, and is trusted only by an operator', async (t) => {
  const { record } = await start(t);
  const primary = { ...record(), primary: 'a' };
  t.like(afterRollback(primary, 'a', 'new'), {
    copies: ['b'],
    retired: ['a'],
    primary: 'b',
    unverified: false,
    secret: 'new',
  });
  t.like(afterRollback({ ...primary, current: ['a'] }, 'a', 'new'), {
    copies: ['a'],
    retired: ['b'],
    unverified: true,
  });
});
