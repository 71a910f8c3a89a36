import test from 'ava';
import type { Container, ContainerMount } from '../../../../agent/containers/runtime/types.ts';
import { mountedClusterVolumes } from '../../../../agent/containers/volume/cluster-mounts.ts';

function container(id: string, status: Container['state']['status']): Container {
  const local = { name: id, source: `/${id}`, target: '/data', readOnly: false, driver: 'local' };
  const mounts: ContainerMount[] = [
    { ...local, type: 'volume' },
    { ...local, type: 'volume', clusterVolume: { id, name: id, path: `/${id}` } },
  ];
  return { config: { mounts }, state: { status } } as unknown as Container;
}

test('the cluster volumes of running and paused containers count as mounted', (t) => {
  const containers = [
    container('a', 'running'),
    container('b', 'paused'),
    container('c', 'exited'),
  ];
  t.deepEqual(
    [...mountedClusterVolumes(containers).values()],
    [
      { id: 'a', name: 'a', path: '/a' },
      { id: 'b', name: 'b', path: '/b' },
    ],
  );
});
