import { Readable } from 'node:stream';
import test from 'ava';
import { checksOf } from '../../../../manager/operations/maintenance/checks.ts';
import { FileSearches } from '../../../../manager/operations/maintenance/file-searches.ts';
import { type Node, TaskState } from '../../../../shared/gen/shoal/v1/objects.ts';
import { FEATURES } from '../../../../shared/version-gates/table.ts';
import { ManualClock, settle } from '../../../support/manual-clock.ts';
import { serviceFixture, taskOf } from '../../../support/objects.ts';
import { hosts, storeOf } from '../../safety/support.ts';

const files = (Service: string) => ({ Kind: 'files', Name: '/store', Content: 'data', Service });

/** Returns a node with a task of `web` and of `wiki`, which answers each search with the result of `respond`. */
function nodeThat(respond: () => object, restartsInPlace = true) {
  const services = ['web', 'wiki'].map((name) => serviceFixture({ id: name, spec: { name } }));
  const task = services.map((service) =>
    taskOf(service, {
      slot: 1,
      nodeId: 'h1',
      restartsInPlace,
      status: {
        state: TaskState.RUNNING,
        healthy: true,
        readyAtMs: 7,
        container: { containerId: service.id },
      },
    }),
  );
  const [first, ...others] = hosts() as [Node];
  const described = { features: [...FEATURES], contents: { storage: [], problem: '' } };
  const node = {
    ...first,
    description: first.description && { ...first.description, ...described },
  };
  const store = storeOf({ node: [node, ...others], service: services, task });
  const clock = new ManualClock();
  const paths: string[] = [];
  const getFromNode = async (_node: unknown, path: string) => {
    paths.push(decodeURIComponent(path));
    return { status: 200, chunks: Readable.from([JSON.stringify(respond())]) };
  };
  const searches = new FileSearches({ store, clock, getFromNode }, new AbortController().signal);
  const check = () => checksOf(store, [], 0, undefined, (one) => searches.of(one)).fit(node);
  const nextFit = async () => {
    while (check() === undefined) await settle();
    return check();
  };
  return { check, nextFit, clock, paths };
}

test('a reboot waits for the search, and does not move a service with files', async (t) => {
  const { check, nextFit, paths } = nodeThat(() => ({ Storage: [files('wiki')] }));
  t.is(check(), undefined);
  t.deepEqual(await nextFit(), { pinnedServiceIds: ['wiki'] });
  t.deepEqual(paths, ['/node-contents?ready=7:web&ready=7:wiki']);
});

test('a reboot does not begin with an old result', async (t) => {
  const Storage: object[] = [];
  const { nextFit, clock } = nodeThat(() => ({ Storage }));
  t.deepEqual(await nextFit(), { pinnedServiceIds: [] });
  Storage.push(files('web'));
  await clock.advance(5_000);
  t.deepEqual(await nextFit(), { pinnedServiceIds: ['web'] });
});

test('no service moves if the node cannot be searched', async (t) => {
  const { nextFit } = nodeThat(() => {
    throw new Error('connection refused');
  });
  t.deepEqual(await nextFit(), { pinnedServiceIds: ['web', 'wiki'] });
});

test('tasks that would lose their containers anyway are not searched', (t) => {
  const { check, paths } = nodeThat(() => ({}), false);
  t.deepEqual([check(), paths], [{ pinnedServiceIds: [] }, []]);
});
