import test from 'ava';
import { taskInspector } from '../../../../manager/scheduling/rebalancer/inspect.ts';
import { nodeFixture, serviceFixture, taskOf } from '../../../support/objects.ts';
import { storeFixture } from '../../../support/store.ts';

type Case = Readonly<{ open?: object; files?: object; concurrent?: number; status?: number }>;

async function obstacleOf({ open, files, concurrent, status = 200 }: Case) {
  const { store, clock } = await storeFixture({ node: [nodeFixture({ id: 'n1' })] });
  async function* bodyOf(path: string) {
    yield JSON.stringify(
      path.endsWith('written-files')
        ? { Directories: [], Volumes: [], Complete: true, ...files }
        : { Direct: 0, Proxied: 0, ...open },
    );
  }
  const inspect = taskInspector({
    store,
    clock,
    getFromNode: async (_node, path) => ({ status, chunks: bodyOf(path) }),
    traffic: { recent: () => (concurrent === undefined ? undefined : { concurrent }) },
  });
  const task = taskOf(serviceFixture({}), {
    nodeId: 'n1',
    status: { container: { containerId: 'c1' } },
  });
  return (await inspect(task, new AbortController().signal)) ?? 'can move';
}

for (const [what, given, expected] of [
  ['has nothing', {}, /^can move/],
  ['has a pooled connection of a proxy', { open: { Proxied: 2 }, concurrent: 0.1 }, /^can move/],
  ['has a stream through a proxy', { open: { Proxied: 1 }, concurrent: 1 }, /long connections/],
  ['has a proxy whose traffic is unknown', { open: { Proxied: 1 } }, /long connections/],
  ['has a direct connection', { open: { Direct: 1 }, concurrent: 0 }, /long connections/],
  ['has files', { files: { Directories: [{ Path: '/up', Files: 1 }] } }, /its mounts, in \/up$/],
  ["has an image's volume", { files: { Volumes: ['/data'] } }, /anonymous volume at \/data/],
  ['has too many files', { files: { Complete: false } }, /too many files/],
  ['runs on an older node', { status: 404 }, /cannot be checked: .* older version/],
] as const) {
  test(`taskInspector() evaluates a task that ${what}`, async (t) => {
    t.regex(await obstacleOf(given), expected);
  });
}
