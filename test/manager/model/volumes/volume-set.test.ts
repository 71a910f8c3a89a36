import test from 'ava';
import { CopyDraft } from '../../../../manager/model/volumes/locations/records.ts';
import { setOfTask } from '../../../../manager/model/volumes/locations/volume-set.ts';
import { reconcileBindings } from '../../../../manager/operations/local-volumes/reconcile-bindings.ts';
import {
  type Service,
  type Task,
  TaskState,
  VolumeLocation,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import { FEATURES } from '../../../../shared/version-gates/table.ts';
import { clusterFixture, nodeFixture, serviceFixture, taskOf } from '../../../support/objects.ts';
import { storeFixture } from '../../../support/store.ts';

const serviceOf = (name: string, replicas: number, volumes: string[]) =>
  serviceFixture({
    id: name,
    spec: {
      name,
      labels: { 'shoal.place-volume': 'follow' },
      mode: { $case: 'replicated', value: { replicas } },
      task: {
        container: {
          mounts: volumes.map((source) => ({ type: 'volume', source, target: `/${source}` })),
        },
      },
    },
  });

const copyOf = (volume: string, nodeId: string, service: string, slot: number) =>
  VolumeLocation.fromPartial({
    id: `${volume} on ${nodeId}`,
    volume,
    nodeId,
    bindings: [{ service, slot }],
  });

for (const [replicasOn, expected] of [
  ['ab', ['own on b', 'shared on b']],
  ['ac', ['own on b', 'shared on a']],
] as const) {
  test(`a service on b that shares a volume with replicas on ${replicasOn} has the copies ${expected}`, async (t) => {
    const [scaled, single] = [
      serviceOf('scaled', 2, ['shared']),
      serviceOf('single', 1, ['own', 'shared']),
    ];
    const status = { state: TaskState.RUNNING };
    const { store } = await storeFixture({
      cluster: [clusterFixture()],
      node: [...'abc'].map((id) => nodeFixture({ id, description: { features: [...FEATURES] } })),
      service: [scaled, single],
      task: [...replicasOn].map((nodeId, at) => taskOf(scaled, { nodeId, slot: at + 1, status })),
      location: [
        ...[...replicasOn].map((nodeId, at) => copyOf('shared', nodeId, 'scaled', at + 1)),
        copyOf('own', 'b', 'single', 1),
      ],
    });
    const { locations = [] } = setOfTask(store, single, taskOf(single)) ?? {};
    t.deepEqual(
      locations.map(({ id }) => id),
      [...expected],
    );
  });
}

async function storeWith(service: Service, task: Task[], location: VolumeLocation[]) {
  const node = [...'abc'].map((id) => nodeFixture({ id }));
  const fixture = await storeFixture({
    cluster: [clusterFixture()],
    node,
    service: [service],
    task,
    location,
  });
  const nodeOf = (slot: number) =>
    setOfTask(fixture.store, service, taskOf(service, { slot }))?.locations[0]?.nodeId;
  return { ...fixture, nodeOf, draft: new CopyDraft(fixture.store) };
}

test('each replica of a renamed service inherits its copy, also after another one has started there', async (t) => {
  const app = serviceOf('app', 3, ['data']);
  const bindings = [1, 3].map((slot) => ({ service: 'web', slot }));
  const shared = { ...copyOf('data', 'a', 'web', 1), bindings };
  const { draft, writer, nodeOf } = await storeWith(
    app,
    [],
    [shared, copyOf('data', 'b', 'web', 4)],
  );
  draft.bind(shared, { service: 'app', slot: 1 });
  await writer.write(draft.actions);
  t.deepEqual([1, 2, 3].map(nodeOf), ['a', 'b', 'a']);
});

test('the binding of a removed service ends when its heir starts with another copy', async (t) => {
  const bindings = [1, 2].map((slot) => ({ service: 'web', slot }));
  const [shared, other] = [
    { ...copyOf('data', 'a', 'web', 1), bindings },
    copyOf('data', 'b', 'web', 0),
  ];
  const { store } = await storeWith(serviceOf('app', 2, ['data']), [], [shared, other]);
  for (const slots of [
    [1, 2],
    [2, 1],
  ]) {
    const draft = new CopyDraft(store);
    for (const slot of slots) draft.bind(slot === 1 ? shared : other, { service: 'app', slot });
    t.deepEqual(draft.get(shared.id)?.bindings, [{ service: 'app', slot: 1 }]);
  }
});

test('a replica that returns from zero keeps the last copy while its task awaits the scheduler', async (t) => {
  const web = serviceOf('web', 1, ['data']);
  const tasks = [taskOf(web, { slot: 1, nodeId: '', desiredState: TaskState.RUNNING })];
  const copies = [copyOf('data', 'a', 'web', 0), copyOf('data', 'b', 'web', 2)];
  const { store, draft, writer, nodeOf } = await storeWith(web, tasks, copies);
  reconcileBindings(store, draft, web, tasks);
  if (draft.actions.length > 0) await writer.write(draft.actions);
  t.is(nodeOf(1), 'b');
});
