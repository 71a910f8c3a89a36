import test from 'ava';
import { buildTree, spreadSubjects } from '../../../manager/scheduler/spread.ts';
import { nodeFixture } from '../../support/objects.ts';

test('a stored spec with thousands of placement preferences can be scheduled', (t) => {
  const candidate = {
    node: nodeFixture({}),
    failing: false,
    tasksOfService: 0,
    tasks: 0,
    freeMemoryBytes: 0,
    freeNanoCpus: 0,
  };
  const subjects = spreadSubjects(Array<string>(30_000).fill('node.labels.zone'));
  t.is(buildTree([candidate], [], subjects).best(), candidate);
});
