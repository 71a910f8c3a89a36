// The writes of a leader of this version, while managers of 0.7.0 have to store them.
import test from 'ava';
import { changeVolumeLocation } from '../../../../manager/api/control/volumes/volume-locations.ts';
import { CopyDraft } from '../../../../manager/model/volumes/locations/records.ts';
import { runRecorder } from '../../../../manager/operations/local-volumes/recorder.ts';
import { migrationEntry } from '../../../../manager/store/migration.ts';
import { Store } from '../../../../manager/store/store.ts';
import { ChangeVolumeLocationRequest } from '../../../../shared/gen/shoal/v1/locations.ts';
import {
  CopyStart,
  CopyState,
  LocationMove,
  TaskState,
  type VolumeLocation,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import { silentLog } from '../../../../shared/log.ts';
import { SeededRandom } from '../../../sim/random.ts';
import fc from '../../../support/properties.ts';
import {
  DATA,
  described,
  NODE_IDS,
  type OldState,
  on,
  pendingLeader,
  service,
  storedRecords,
  task,
} from './copies.ts';

const db = service('db');
const web = service('web', 2);
const PATH = { type: 'bind', source: '/srv/db', target: '/files' };
const placeOn = (nodeId: string) => ({ nodeId, copyId: `new-${nodeId}`, start: CopyStart.ADOPT });
const copyOn = (store: Store, nodeId: string) =>
  store.byKey('location', 'node', nodeId)[0] as VolumeLocation;

test('a move and a failover are stored as 0.7.0 stores them', async (t) => {
  const records = [on('h1', { oldServices: ['db'] })];
  const { store, writer } = pendingLeader({ services: [db], records });
  const draft = new CopyDraft(store);
  draft.relocate(
    draft.relocate(copyOn(store, 'h1'), placeOn('h2'), 'move'),
    placeOn('h3'),
    'leave',
  );
  await writer.write(draft.actions);
  t.deepEqual(described(store), [
    'data@h1 OUTDATED for h3',
    'data@h2 UNCHECKED for h3',
    'data@h3 db.1',
  ]);
  const [stored, ...others] = storedRecords(store);
  t.deepEqual(others, []);
  t.like(stored, {
    ...{ id: 'data//h1', nodeId: 'h3', oldServices: ['db'] },
    oldLeft: [{ nodeId: 'h2', nodeName: 'h2' }],
    oldCleanups: [
      { kind: 'retire', nodeId: 'h1', movedTo: 'h2' },
      { kind: 'check', nodeId: 'h2', copyId: 'new-h2' },
    ],
  });
  t.deepEqual([stored?.oldReplicaServices, stored?.oldRecalled], [[], []]);
});

test('a replica that is bound to the copy of another node is stored as recalled', async (t) => {
  const { store, writer } = pendingLeader({
    services: [web],
    tasks: [task(web, 1, 'h1', 'per-node'), task(web, 2, 'h1', 'per-node')],
    records: [on('h1', { oldServices: ['web'], oldReplicaServices: ['web'] })],
  });
  const draft = new CopyDraft(store);
  draft.bind(draft.create('data', placeOn('h2')), { service: 'web', slot: 1 });
  await writer.write(draft.actions);
  t.deepEqual(described(store), ['data@h1 web.2', 'data@h2 web.1']);
  t.like(storedRecords(store), [
    { nodeId: 'h1', oldReplicaServices: ['web'] },
    { nodeId: 'h2', oldServices: ['web'], oldRecalled: [{ serviceId: 'web', slot: 1 }] },
  ]);
});

test('concurrent writes of a copy that had no record conflict', async (t) => {
  const { store, writer } = pendingLeader({ services: [db], tasks: [task(db, 1, 'h1')] });
  const move = (nodeId: string) => {
    const draft = new CopyDraft(store);
    draft.relocate(copyOn(store, 'h1'), placeOn(nodeId), 'move');
    return writer.write(draft.actions);
  };
  const first = move('h2');
  await t.throwsAsync(move('h3'), { code: 'out-of-sequence' });
  await first;
  t.deepEqual(described(store), ['data@h1 OUTDATED for h2', 'data@h2 db.1']);
});

test('the choice of a host path is refused until the migration is committed', async (t) => {
  const onPath = service('db', 1, [PATH]);
  const leader = pendingLeader({ services: [onPath], tasks: [task(onPath, 1, 'h1')] });
  const request = ChangeVolumeLocationRequest.create({
    action: 'use',
    volume: '/srv/db',
    node: 'h2',
  });
  await t.throwsAsync(changeVolumeLocation(leader, request), {
    code: 'failed-precondition',
    message: /^cannot change the node of host path \/srv\/db before all managers are upgraded/,
  });
  await leader.writer.migrate(3);
  await changeVolumeLocation(leader, request);
  t.deepEqual(described(leader.store), ['/srv/db@h1 ABANDONED for h2', '/srv/db@h2 db.1']);
});

/** Returns a state with arbitrary lists, which includes states that 0.7.0 has only between two writes. */
function randomState(random: SeededRandom): OldState {
  const some = <T>(items: readonly T[], chance: number) =>
    items.filter(() => random.chance(chance));
  const labels = [{}, { 'shoal.place-copies': 'one' }, { 'shoal.place-copies': 'per-node' }];
  const services = ['a', 'b'].map((name) => {
    const mounts = [{ ...DATA, readOnly: random.chance(0.2) }, ...some([PATH], 0.3)];
    return service(name, 3, mounts, random.pick(labels));
  });
  const tasks = services.flatMap((one) =>
    some([1, 2, 3], 0.7).map((slot) => {
      const recorded = random.pick([undefined, 'one', 'per-node'] as const);
      const state = random.pick([TaskState.RUNNING, TaskState.RUNNING, TaskState.FAILED]);
      return task(one, slot, random.pick(NODE_IDS), recorded, state);
    }),
  );
  const nodeIds = some(NODE_IDS, 0.6);
  const firsts = ['a', 'b', 'gone'].map((name) => ({ name, nodeId: random.pick(NODE_IDS) }));
  const records = nodeIds.map((own) => {
    const others = (chance: number) => some(NODE_IDS, chance).filter((id) => id !== own);
    return on(own, {
      oldServices: firsts.filter(({ nodeId }) => nodeId === own).map(({ name }) => name),
      oldReplicaServices: some(['a', 'b'], 0.5),
      oldRecalled: some([{ serviceId: 'a', slot: 2 }], 0.1),
      isArriving: random.chance(0.1),
      oldLeft: others(0.15).map((nodeId) => ({ nodeId, nodeName: nodeId })),
      oldCleanups: others(0.2).map((nodeId) => {
        const kind = random.pick(['retire', 'discard', 'check']);
        return { kind, nodeId, copyId: `${own}-${nodeId}` };
      }),
      oldAbandoned: others(0.1).map((nodeId) => ({ nodeId, untilMs: random.between(1, 1e6) })),
    });
  });
  return { services, tasks, records };
}

const seeds = fc.noShrink(fc.integer({ min: 1 }));

test('every copy of an old record is accounted for, and every slot has at most one', (t) => {
  fc.assert(
    fc.property(seeds, (seed) => {
      const random = new SeededRandom(seed);
      const { store } = pendingLeader(randomState(random));
      const records = store.byKey('location', 'name', 'data');
      const has = (nodeId: string | undefined, ...expected: CopyState[]) =>
        records.some((one) => one.nodeId === nodeId && expected.includes(one.state));
      const { CURRENT, LEFT, UNCHECKED, OUTDATED, STAGED, ABANDONED } = CopyState;
      for (const old of storedRecords(store)) {
        for (const { nodeId } of [old, ...old.oldLeft])
          t.true(has(nodeId, CURRENT, LEFT, UNCHECKED));
        for (const { nodeId } of old.oldAbandoned) t.true(has(nodeId, ABANDONED));
        for (const { kind, nodeId } of old.oldCleanups)
          t.true(
            kind === 'discard'
              ? has(nodeId, STAGED)
              : has(nodeId, CURRENT, LEFT, UNCHECKED, OUTDATED),
          );
      }
      const isUnique = (keys: readonly string[]) => new Set(keys).size === keys.length;
      const volumes = records.filter(({ state }) => state !== STAGED && state !== ABANDONED);
      t.true(isUnique(volumes.map(({ nodeId }) => nodeId)));
      const slots = records.flatMap(({ bindings }) => bindings.filter(({ slot }) => slot > 0));
      t.true(isUnique(slots.map((one) => `${one.service}.${one.slot}`)));
      for (const { succession } of records)
        if (succession) t.is(store.get('location', succession.currentId)?.state, CURRENT);
    }),
  );
});

/** Changes the copies as the leader's loops and an operator do. */
function change(random: SeededRandom, draft: CopyDraft): void {
  const current = draft.current('data');
  const freeId = random.pick([...NODE_IDS.filter((id) => !draft.on('data', id)), '']);
  const binding = { service: random.pick(['a', 'b']), slot: random.between(1, 3) };
  if (current.length === 0) return void draft.bind(draft.create('data', placeOn('h1')), binding);
  const [copy, other] = [random.pick(current), random.pick(current)];
  const ending = random.pick(['leave', 'move', 'abandon', 'holds-nothing'] as const);
  const former = draft.formerOf(copy);
  random.pick([
    () => draft.bind(copy, binding),
    () => draft.relocate(copy, placeOn(freeId), ending),
    () => copy.id === other.id || draft.merge(copy, other, ending),
    () =>
      draft.endMove(
        draft.update(copy, { move: LocationMove.create({ id: freeId, toNodeId: freeId }) }),
      ),
    () =>
      former.length > 0 &&
      draft.apply(random.pick(former), random.pick(['holds-data', 'cleaned', 'abandon'])),
  ])();
}

test('a write has the same result before and after the migration, except for further bindings', async (t) => {
  await fc.assert(
    fc.asyncProperty(seeds, async (seed) => {
      const random = new SeededRandom(seed);
      const { store, writer } = pendingLeader(randomState(random));
      for (let step = 1; step <= 5; step++) {
        const draft = new CopyDraft(store, step);
        change(random, draft);
        const intended = draft.all('data');
        await writer.write(draft.actions);
        for (const { id, state, nodeId, succession, bindings } of intended) {
          const found = store.get('location', id);
          t.like(found, { state, nodeId }, id);
          t.is(found?.succession?.currentId, succession?.currentId);
          for (const one of bindings.filter(({ service, slot }) => slot > 0 && service !== 'gone'))
            t.true(
              found?.bindings.some(
                ({ service, slot }) => service === one.service && slot === one.slot,
              ),
            );
        }
        for (const one of storedRecords(store))
          t.deepEqual([one.state, one.bindings, one.succession], [0, [], undefined]);
      }
      const restored = new Store();
      restored.restore(store.index, store.snapshot());
      restored.apply(store.index + 1, migrationEntry(3));
      t.deepEqual([...restored.sorted('location')], [...store.sorted('location')]);
    }),
  );
});

test('the recorder stops writing, although the old shape cannot store all of its changes', async (t) => {
  await fc.assert(
    fc.asyncProperty(seeds, async (seed) => {
      const random = new SeededRandom(seed);
      const leader = pendingLeader(randomState(random));
      const { store, clock } = leader;
      const stop = new AbortController();
      const running = runRecorder({ ...leader, log: silentLog }, stop.signal);
      await clock.advance(2_000);
      const { index } = store;
      await clock.advance(2_000);
      stop.abort();
      await running;
      t.is(store.index, index);
    }),
  );
});
