import test from 'ava';
import type { Facts } from '../../../manager/problems/finding.ts';
import { dataUnavailable } from '../../../manager/problems/lost-data.ts';
import { lostNodeRemedy } from '../../../manager/problems/lost-node.ts';
import { NodeState, TaskState, VolumeLocation } from '../../../shared/gen/shoal/v1/objects.ts';
import { AVAILABILITY_GROUP_LABEL, PLACE_VOLUME_LABEL } from '../../../shared/labels/names.ts';
import { FEATURES } from '../../../shared/version-gates/table.ts';
import { clusterFixture, nodeFixture, serviceFixture, taskOf } from '../../support/objects.ts';
import { partialFake } from '../../support/partial-fake.ts';
import { storeFixture } from '../../support/store.ts';

/** Returns the remedy for the service x, whose volume is on the lost node a and has a backup. */
async function remedyWith(peerNodeId: string, labels: Record<string, string>, suspended = false) {
  const serviceOf = (name: string) =>
    serviceFixture({
      id: name,
      spec: {
        name,
        labels: { [PLACE_VOLUME_LABEL]: 'follow', ...labels },
        mode: { $case: 'replicated', value: { replicas: 1 } },
        task: { container: { mounts: [{ type: 'volume', source: name, target: '/d' }] } },
      },
    });
  const service = serviceOf('x');
  const task = taskOf(service, { nodeId: '', slot: 1, status: { state: TaskState.PENDING } });
  const { store } = await storeFixture({
    cluster: [
      clusterFixture({
        spec: { backupSchedule: { target: '/backups', suspended } },
        backupStatus: { lastOfVolumes: ['shoal-volume-c-x@a.a-20260105T030000Z.backup'] },
      }),
    ],
    node: [...'ab'].map((id) =>
      nodeFixture({
        id,
        description: { hostname: id, features: [...FEATURES] },
        ...(id === 'a' ? { status: { state: NodeState.DOWN } } : { managerStatus: {} }),
      }),
    ),
    service: [service, serviceOf('y')],
    task: [task],
    location: Object.entries({ x: 'a', y: peerNodeId }).map(([id, nodeId]) =>
      VolumeLocation.fromPartial({
        id,
        volume: id,
        nodeId,
        nodeName: nodeId,
        bindings: [{ service: id, slot: 1 }],
      }),
    ),
  });
  const facts = partialFake<Facts>({ view: store, nowMs: 0, active: () => undefined });
  const { remedy = '' } = dataUnavailable(facts, service, [task]) as { remedy?: string };
  return remedy;
}

const GROUP = { [AVAILABILITY_GROUP_LABEL]: 'kv' };

test('the remedy does not restore a member whose group has newer data', async (t) => {
  const remedy = await remedyWith('b', GROUP);
  t.regex(remedy, /own membership, and run "shoal volume use x --empty"/);
  t.notRegex(remedy, /shoal backup restore/);
});

test('the remedy restores a volume that no other member can replace', async (t) => {
  t.regex(await remedyWith('a', GROUP), /shoal backup restore/);
  t.regex(await remedyWith('b', {}), /shoal backup restore/);
});

test('the remedy of a restored cluster does not name a backup, because its state lacks the newest', async (t) => {
  t.regex(await remedyWith('b', {}), /20260105T030000Z/);
  const remedy = await remedyWith('b', {}, true);
  t.regex(remedy, /"shoal backup ls --volume x", and run "shoal backup restore BACKUP --replace/);
  t.notRegex(remedy, /20260105T030000Z/);
});

test('the remedy for a lost node has its ID if another node has taken its name', async (t) => {
  const lost = nodeFixture({
    id: 'old',
    description: { hostname: 'h4' },
    status: { state: NodeState.DOWN },
  });
  for (const [hostname, reference] of [
    ['h5', 'h4'],
    ['h4', 'old'],
  ] as const) {
    const other = nodeFixture({ id: 'new', description: { hostname }, status: lost.status });
    const { store } = await storeFixture({ node: [lost, other] });
    const commands = `"shoal node replace ${reference} root@SERVER", or run "shoal node rm --force ${reference}"`;
    t.true(lostNodeRemedy(store, lost).endsWith(commands));
  }
});

test('the remedy for the former entry of a reinstalled manager is its removal', async (t) => {
  const manager = { description: { hostname: 'h3' }, managerStatus: {} };
  const lost = nodeFixture({ ...manager, id: 'old', status: { state: NodeState.DOWN } });
  const successor = nodeFixture({ ...manager, id: 'new', meta: { createdAtMs: 2e12 } });
  const { store } = await storeFixture({ node: [lost, successor] });
  t.regex(lostNodeRemedy(store, lost), /reinstalled, run "shoal node rm --force old"\./);
});
