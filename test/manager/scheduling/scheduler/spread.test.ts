import test from 'ava';
import { groupKey, plan } from '../../../../manager/scheduling/scheduler/plan.ts';
import { NO_USAGE } from '../../../../manager/scheduling/scheduler/usage.ts';
import { nodeFixture, taskFixture, taskSpecFixture } from '../../../support/objects.ts';

test('a stored spec with thousands of placement preferences can be scheduled', (t) => {
  const node = nodeFixture({});
  const cluster = {
    nodes: () => [node],
    node: () => node,
    usage: () => NO_USAGE,
    failures: () => 0,
  };
  const spreadOver = Array<string>(30_000).fill('node.labels.zone');
  const task = taskFixture({ spec: taskSpecFixture({ placement: { spreadOver } }) });
  const group = { key: groupKey(task), serviceId: task.serviceId, tasks: [task] };
  t.deepEqual(plan(cluster, [group]), [{ kind: 'assign', task, nodeId: node.id }]);
});
