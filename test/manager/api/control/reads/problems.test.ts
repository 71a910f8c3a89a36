import test from 'ava';
import { readProblems } from '../../../../../manager/api/control/reads/problems.ts';
import { type Caller, SOCKET_CALLER } from '../../../../../shared/access/caller.ts';
import { ShoalError } from '../../../../../shared/errors.ts';
import { Alert, VolumeLocation } from '../../../../../shared/gen/shoal/v1/objects.ts';
import { HTTP_HOST_LABEL } from '../../../../../shared/labels/names.ts';
import { FEATURES } from '../../../../../shared/version-gates/table.ts';
import { clusterFixture, nodeFixture, serviceFixture } from '../../../../support/objects.ts';
import { storeFixture } from '../../../../support/store.ts';

const TEAMS = ['shop', 'blog'];
const idsOf = (team: string) => [
  `certificate-failed/${team}.test`,
  `crash-loop/${team}`,
  `move-stalled/data-of-${team}`,
  `release-failed/${team}`,
];
const SHARED = ['backup-failed/c', 'node-down/old'];
const ALL = [...TEAMS.flatMap(idsOf), ...SHARED, 'sink-failing/ops'];

async function cluster() {
  const labelsOf = (team: string) => ({
    [HTTP_HOST_LABEL]: `${team}.test`,
    'shoal.http.port': '80',
  });
  return await storeFixture({
    cluster: [clusterFixture({ id: 'c' })],
    node: [
      nodeFixture({ id: 'old' }),
      nodeFixture({ id: 'new', description: { features: [...FEATURES] } }),
    ],
    service: TEAMS.map((id) =>
      serviceFixture({ id, spec: { name: `${id}_web`, labels: labelsOf(id) } }),
    ),
    location: TEAMS.map((team) =>
      VolumeLocation.fromPartial({
        id: `data-of-${team}`,
        bindings: [{ service: `${team}_web`, slot: 1 }],
      }),
    ),
    alert: ALL.map((id) => {
      const [kind = '', subjectId = ''] = id.split('/');
      return Alert.fromPartial({
        id,
        kind,
        subjectId,
        subjectName: subjectId,
        details: { unscopedCause: 'names' },
      });
    }),
  });
}

test('readProblems() omits the objects outside the scope of the caller', async (t) => {
  const deps = await cluster();
  const visible = async (caller: Caller) =>
    (await readProblems(deps, caller)).problems.map(({ id }) => id);
  t.deepEqual(await visible(SOCKET_CALLER), ALL.toSorted());
  const scope = [{ prefixes: ['shop_'], labels: [] }];
  t.deepEqual(
    await visible({ ...SOCKET_CALLER, role: 'viewer', way: 'token', scope }),
    [...idsOf('shop'), ...SHARED].sort(),
  );
});

test('readProblems() hides the services that a problem names from a caller with a scope', async (t) => {
  const deps = await cluster();
  const hasNames = async (caller: Caller) =>
    (await readProblems(deps, caller)).problems.some(({ details }) => details?.unscopedCause);
  const scope = [{ prefixes: ['shop_'], labels: [] }];
  t.true(await hasNames(SOCKET_CALLER));
  t.false(await hasNames({ ...SOCKET_CALLER, role: 'viewer', way: 'token', scope }));
});

test('readProblems() marks the last known problems of a manager without a quorum', async (t) => {
  const { store, clock, consensus } = await cluster();
  await clock.advance(1_000);
  const [atMs, leaderHeardAtMs] = [clock.now(), clock.monotonicMs()];
  await clock.advance(60_000);
  const cutOff = {
    readBarrier: () => Promise.reject(new ShoalError('unavailable', 'no leader')),
    status: () => ({ ...consensus.status(), isLeader: false, leaderHeardAtMs }),
  };
  const read = await readProblems({ store, clock, consensus: cutOff }, SOCKET_CALLER);
  t.like(read, { isCurrent: false, knownAtMs: atMs });
  t.deepEqual(
    read.problems.map(({ id }) => id),
    ['no-quorum/c', ...ALL.toSorted()],
  );
});
