import test from 'ava';
import { Members } from '../../../../manager/nodes/members/members.ts';
import { runMigration } from '../../../../manager/operations/migration/runner.ts';
import { restoreCluster } from '../../../../manager/server/startup/initial-state.ts';
import { Store } from '../../../../manager/store/store.ts';
import { createAction, removeAction } from '../../../../manager/store/tables.ts';
import { type Node, NodeRole } from '../../../../shared/gen/shoal/v1/objects.ts';
import { RaftMember } from '../../../../shared/gen/shoal/v1/peer.ts';
import { silentLog as log } from '../../../../shared/log.ts';
import { CURRENT_FORMAT } from '../../../../shared/migrations/format.ts';
import type { ManagerStart } from '../../../../shared/process/manager-start.ts';
import { RETIRED_FEATURES } from '../../../../shared/version-gates/retired.ts';
import { FEATURES } from '../../../../shared/version-gates/table.ts';
import { clusterFixture, nodeFixture } from '../../../support/objects.ts';
import { trackProblems } from '../../../support/problems.ts';
import { applyDirect, storeFixture } from '../../../support/store.ts';

const HOUR = 3_600_000;

const node = (id: string, features: readonly string[], role: NodeRole = NodeRole.MANAGER) =>
  nodeFixture({ id, spec: { role }, description: { hostname: id, features: [...features] } });
const UPGRADED = node('m1', FEATURES);
const OLD = node('m2', RETIRED_FEATURES);

/** Returns a leader whose store has format 1. */
async function setUp(nodes: readonly Node[], memberIds = ['m1']) {
  const fixture = await storeFixture();
  const { store, writer, consensus } = fixture;
  const old = new Store({ migrations: [] });
  const objects = nodes.map((one) => createAction('node', one));
  applyDirect(old, [createAction('cluster', clusterFixture()), ...objects]);
  store.restore(1, old.snapshot());
  const setMembers = (ids: readonly string[]) => {
    const status = { learner: false, active: true, matchIndex: 0 };
    const members = ids.map((nodeId) => ({
      ...status,
      member: RaftMember.fromPartial({ nodeId }),
    }));
    consensus.setStatus({ members });
  };
  consensus.setStatus({ commitIndex: 1 });
  setMembers(memberIds);
  const stop = new AbortController();
  const run = (keepSnapshot = async () => undefined) => {
    const migration = { keepSnapshot, commit: (format: number) => writer.migrate(format) };
    void runMigration({ ...fixture, migration, log }, stop.signal);
  };
  return { ...fixture, old, setMembers, run, stop };
}

test('the migration waits for an old manager and for its Raft member, but not for a worker', async (t) => {
  const worker = node('w', RETIRED_FEATURES, NodeRole.WORKER);
  const { store, writer, clock, setMembers, run } = await setUp([UPGRADED, OLD, worker]);
  run();
  await clock.advance(10_000);
  t.is(store.format, 1);
  setMembers(['m1', 'm2']);
  await writer.write([removeAction('node', 'm2')]);
  await clock.advance(10_000);
  t.is(store.format, 1);
  setMembers(['m1']);
  await clock.advance(10_000);
  t.is(store.format, CURRENT_FORMAT);
});

test('the migration waits until the snapshot can be written', async (t) => {
  const { store, clock, run } = await setUp([UPGRADED]);
  let isFull = true;
  run(async () => {
    if (isFull) throw new Error('no space left on device');
  });
  await clock.advance(100_000);
  t.is(store.format, 1);
  isFull = false;
  await clock.advance(100_000);
  t.is(store.format, CURRENT_FORMAT);
});

test('a manager of the previous release cannot join once the migration is in the log', async (t) => {
  const fixture = await setUp([UPGRADED, OLD]);
  const migrated = fixture.writer.migrate(CURRENT_FORMAT);
  const request = { nodeId: 'm2', raftId: '', address: 'm2:1', raftAddress: 'm2:2' };
  await t.throwsAsync(
    new Members({ ...fixture, log }).join({ ...request, features: [...RETIRED_FEATURES] }),
    { code: 'failed-precondition', message: /^manager m2 cannot join: .* uses data format \d+,/ },
  );
  await migrated;
});

test('a migration that has waited for an hour is a problem that names the manager', async (t) => {
  const fixture = await setUp([UPGRADED, OLD]);
  const { store, writer, clock, stop } = fixture;
  const tracking = trackProblems(fixture, stop.signal);
  const causes = () =>
    [...store.all('alert')].flatMap(({ kind, message }) =>
      kind === 'migration-waiting' ? message : [],
    );
  await clock.advance(HOUR + 60_000);
  t.deepEqual(causes(), [`the migration to data format ${CURRENT_FORMAT} waits for manager m2`]);
  await writer.write([removeAction('node', 'm2')]);
  await clock.advance(HOUR);
  t.deepEqual(causes(), []);
  stop.abort();
  await tracking;
});

test('a restored backup is migrated before its cluster starts', async (t) => {
  const { old, clock, random } = await setUp([OLD]);
  const store = new Store();
  const chunks = Array.from(old.snapshot(), (chunk) => Buffer.from(chunk).toString('base64'));
  const start = { nodeId: 'new', advertiseAddress: 'new:1', raftAdvertiseAddress: 'new:2' };
  const restore = { index: 1, chunks, hostname: 'new' };
  const started = restoreCluster({ store, clock, random }, start as ManagerStart, restore);
  t.like(started, { kind: 'bootstrap', index: store.index });
  t.deepEqual(
    [store.format, store.get('node', 'm2')?.spec?.role],
    [CURRENT_FORMAT, NodeRole.WORKER],
  );
});
