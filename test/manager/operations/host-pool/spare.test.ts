import test from 'ava';
import { dispensableCheck } from '../../../../manager/operations/host-pool/spare.ts';
import { Mirror } from '../../../../manager/scheduling/scheduler/mirror.ts';
import { TaskState } from '../../../../shared/gen/shoal/v1/objects.ts';
import {
  clusterFixture,
  serviceFixture,
  taskOf,
  taskSpecFixture,
} from '../../../support/objects.ts';
import { sizedNode } from '../../../support/sizes.ts';
import { storeFixture } from '../../../support/store.ts';

const bind = (source: string, readOnly = false) => ({
  container: { image: 'web:1', mounts: [{ type: 'bind', source, target: '/data', readOnly }] },
});

for (const [title, spec, expected] of [
  ['no state', {}, true],
  ['a socket', bind('/var/run/docker.sock'), true],
  ['a written host path', bind('/srv'), false],
  ['a host path that other nodes may lack', bind('/srv/site', true), false],
  ['no restart', { restart: { condition: 'none' } }, false],
] as const) {
  test(`a host whose task has ${title} ${expected ? 'can' : 'cannot'} be removed`, async (t) => {
    const service = serviceFixture({
      spec: { task: taskSpecFixture(spec as Parameters<typeof taskSpecFixture>[0]) },
    });
    const status = { state: TaskState.RUNNING, healthy: true };
    const { store } = await storeFixture({
      cluster: [clusterFixture()],
      node: ['a', 'b'].map((id) => sizedNode(id, 1000)),
      service: [service],
      task: [taskOf(service, { nodeId: 'a', status })],
    });
    const mirror = new Mirror();
    mirror.load(store, 0);
    t.is(dispensableCheck({ store, mirror })('a'), expected);
  });
}
