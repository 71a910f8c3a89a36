import test from 'ava';
import { setOfTask } from '../../../../manager/model/volumes/locations/volume-set.ts';
import { TaskState, VolumeLocation } from '../../../../shared/gen/shoal/v1/objects.ts';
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
