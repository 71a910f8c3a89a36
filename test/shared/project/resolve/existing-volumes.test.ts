import test from 'ava';
import type { ServiceSpecJson } from '../../../../shared/docker/api/service-spec.ts';
import { withGroupVolumes } from '../../../../shared/project/resolve/existing-volumes.ts';

const service = (group: string | undefined, ...volumes: string[]): ServiceSpecJson => ({
  Name: 'any',
  Mode: {},
  Labels: group === undefined ? {} : { 'shoal.place-group': group },
  TaskTemplate: {
    ContainerSpec: { Mounts: volumes.map((Source) => ({ Type: 'volume', Source })) },
  },
});
const engine = { get: async <T>(path: string) => (path.includes('recorded') ? [{}] : []) as T };

test('the new volumes of a group are placed on the node of its existing volume', async (t) => {
  const services = [
    service('one', 'shared', 'anonymous-{{.Task.Slot}}', 'recorded', 'deployed'),
    service('one', 'shared', 'existing'),
    service('two', 'of-another-group'),
    service(undefined, 'alone'),
    service(undefined, 'ungrouped'),
  ];
  const adoptions = [
    { volume: 'existing', nodeId: 'n3' },
    { volume: 'alone', nodeId: 'n2' },
  ];
  t.deepEqual(await withGroupVolumes(engine, adoptions, services, [service('one', 'deployed')]), [
    ...adoptions,
    { volume: 'shared', nodeId: 'n3' },
    { volume: 'anonymous-1', nodeId: 'n3' },
  ]);
});
