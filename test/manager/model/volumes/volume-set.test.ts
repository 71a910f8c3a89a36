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

for (const [replicasOn, expected] of [
  ['ab', ['own']],
  ['ac', ['own', 'shared']],
] as const) {
  test(`a service on b that shares a volume with replicas on ${replicasOn} has the records ${expected}`, async (t) => {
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
        VolumeLocation.fromPartial({
          id: 'shared',
          volume: 'shared',
          nodeId: 'a',
          services: ['scaled'],
        }),
        VolumeLocation.fromPartial({ id: 'own', volume: 'own', nodeId: 'b', services: ['single'] }),
      ],
    });
    const { locations = [] } = setOfTask(store, single, taskOf(single)) ?? {};
    t.deepEqual(
      locations.map(({ id }) => id),
      [...expected],
    );
  });
}
