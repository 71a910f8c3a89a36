import test from 'ava';
import { imageSources } from '../../../../manager/nodes/dispatcher/image-sources.ts';
import { Store } from '../../../../manager/store/store.ts';
import { createAction } from '../../../../manager/store/tables.ts';
import { NodeState, type Task, TaskState } from '../../../../shared/gen/shoal/v1/objects.ts';
import { nodeFixture, taskFixture } from '../../../support/objects.ts';
import { SeededRandom } from '../../../support/seeded-random.ts';
import { applyDirect } from '../../../support/store.ts';

const DIGEST = `sha256:${'ab'.repeat(32)}`;
const IMAGE = `web:1@${DIGEST}`;
/** An image that only n5 has. */
const BUILT = `sha256:${'cd'.repeat(32)}`;

/** Creates nodes n1 to n5 at 10.0.0.1 to 10.0.0.5. n1 is a manager, n4 runs an older version, and n5 is down. */
function storeWith(...tasks: Task[]): Store {
  const store = new Store();
  const nodes = [1, 2, 3, 4, 5].map((number) => {
    const node = nodeFixture({ id: `n${number}` });
    return {
      ...node,
      description: node.description && {
        ...node.description,
        hostname: `h${number}`,
        imagePort: number === 4 ? undefined : 7947,
        images: {
          unpublished: number === 5 ? [BUILT] : [],
          disposable: [],
          stored: [],
          failedCopies: [],
        },
      },
      status: {
        message: '',
        address: `10.0.0.${number}`,
        state: number === 5 ? NodeState.DOWN : NodeState.READY,
      },
      managerStatus:
        number === 1
          ? { raftId: '1', address: '', raftAddress: '', leader: false, reachable: true }
          : undefined,
    };
  });
  applyDirect(store, [
    ...nodes.map((node) => createAction('node', node)),
    ...tasks.map((task) => createAction('task', task)),
  ]);
  return store;
}

const taskOn = (node: string, id: string, state: TaskState, image = IMAGE) =>
  taskFixture({
    id,
    nodeId: node,
    serviceId: 's',
    spec: { container: { image } },
    status: { state },
  });
const sourcesOf = (store: Store, node = 'n2', task = 't2') =>
  imageSources(store, node, task, new SeededRandom(1));

test("a task that waits for its successor's image gets the sources of that image", (t) => {
  const nextImage = { image: IMAGE, registryAuth: '', requestedAtMs: 1 };
  const store = storeWith(
    { ...taskOn('n2', 't2', TaskState.RUNNING, 'web:0'), nextImage },
    taskOn('n3', 't3', TaskState.RUNNING),
  );
  t.like(sourcesOf(store), { digest: DIGEST, holders: ['10.0.0.3:7947'] });
});

test('nodes that created a container from the image are sources, and preparing nodes are not', (t) => {
  const store = storeWith(
    taskOn('n2', 't2', TaskState.PREPARING),
    taskOn('n3', 't3', TaskState.SHUTDOWN),
    taskOn('n4', 't4', TaskState.RUNNING),
    taskOn('n5', 't5', TaskState.RUNNING),
    taskOn('n1', 't6', TaskState.RUNNING, 'other:1'),
  );
  t.deepEqual(sourcesOf(store), {
    digest: DIGEST,
    holders: ['10.0.0.3:7947'],
    managers: ['10.0.0.1:7947'],
    puller: '',
    downHolders: [],
  });
});

test('all nodes that prepare an image are given the same node to pull it', (t) => {
  const store = storeWith(
    taskOn('n2', 't2', TaskState.PREPARING),
    taskOn('n3', 't1', TaskState.ASSIGNED),
    taskOn('n4', 't0', TaskState.PREPARING),
    taskOn('n1', 't3', TaskState.PREPARING),
  );
  t.is(sourcesOf(store, 'n2', 't2').puller, '10.0.0.3:7947');
  t.is(sourcesOf(store, 'n1', 't3').puller, '10.0.0.3:7947');
  t.is(sourcesOf(store, 'n3', 't1').puller, '');
});

test("a node gets no image sources for another node's task or for a finished task", (t) => {
  const store = storeWith(
    taskOn('n2', 't2', TaskState.PREPARING),
    taskOn('n3', 't3', TaskState.FAILED),
  );
  for (const [node, task] of [
    ['n3', 't2'],
    ['n3', 't3'],
    ['n2', 'nope'],
  ] as const) {
    t.throws(() => sourcesOf(store, node, task), { code: 'permission-denied' });
  }
});

test('a node that is down is named, but is no source', (t) => {
  const store = storeWith(taskOn('n2', 't2', TaskState.PREPARING, `web:2@${BUILT}`));
  t.like(sourcesOf(store), { holders: [], downHolders: ['h5'] });
});

test('an image without a digest is left to the registry', (t) => {
  const store = storeWith(
    taskOn('n2', 't2', TaskState.PREPARING, 'web:1'),
    taskOn('n3', 't3', TaskState.RUNNING, 'web:1'),
  );
  t.deepEqual(sourcesOf(store), {
    digest: undefined,
    holders: [],
    managers: ['10.0.0.1:7947'],
    puller: '',
    downHolders: [],
  });
});
