import test from 'ava';
import { nodeInventory, taskInventory } from '../../../manager/safety/inventory.ts';
import {
  type HeldStorage,
  type Mount,
  NodeState,
  TaskState,
  Volume,
  VolumeLocation,
} from '../../../shared/gen/shoal/v1/objects.ts';
import { PLACE_VOLUME_LABEL } from '../../../shared/labels/names.ts';
import { isLastCopy } from '../../../shared/volumes/inventory.ts';
import { nodeFixture, serviceFixture, taskOf } from '../../support/objects.ts';
import { storeFixture } from '../../support/store.ts';

type World = Readonly<{
  /** The report of node `a`. */
  held?: readonly Partial<HeldStorage>[];
  /** The mount of the service `web`, whose task is on `a`. */
  mount?: Partial<Mount>;
  labels?: Record<string, string>;
  state?: TaskState;
  isDown?: true;
  /** The node in the record of the volume. */
  home?: string;
}>;

const volume = (content: string, more = {}) => [
  { kind: 'volume', name: 'files', content, ...more },
];
const FILES = { type: 'volume', source: 'files', target: '/files' };
const BIND = { type: 'bind', source: '/srv/files', target: '/files' };
const PATH = { kind: 'path', name: '/srv/files', content: 'data', service: 'web' };

async function storeOf({
  held,
  mount,
  labels = {},
  state = TaskState.RUNNING,
  isDown,
  home,
}: World) {
  const node = nodeFixture({
    id: 'a',
    status: { state: isDown ? NodeState.DOWN : NodeState.READY },
    description: held ? { contents: { storage: [...held] } } : {},
  });
  const services = mount
    ? [serviceFixture({ spec: { name: 'web', labels, task: { container: { mounts: [mount] } } } })]
    : [];
  const tasks = services.map((one) => taskOf(one, { nodeId: 'a', status: { state } }));
  const record = {
    id: 'l',
    volume: mount?.source ?? '',
    nodeId: home ?? '',
    bindings: [{ service: 'web', slot: 1 }],
  };
  const location = home ? [VolumeLocation.fromPartial(record)] : [];
  const { store } = await storeFixture({ node: [node], service: services, task: tasks, location });
  return { store, tasks };
}

// biome-ignore format: one row per line
const ROWS: readonly (readonly [string, World, string[]])[] = [
  ['a recorded volume', { held: volume('data'), mount: FILES, home: 'a' }, ['volume files data current web']],
  ['a volume without a record', { held: volume('data'), mount: FILES }, ['volume files data own web']],
  ['a copy that its service has left', { held: volume('data'), mount: FILES, home: 'b', state: TaskState.COMPLETE }, ['volume files data left web']],
  ['a volume of a removed service', { held: volume('data') }, ['volume files data unused ']],
  ['a volume of a standalone container', { held: volume('data', { container: 'solo' }) }, ['volume files data own ']],
  ['replaced content', { held: volume('data', { isSetAside: true }) }, ['volume files data set-aside ']],
  ['an empty volume', { held: volume('empty', { isOpen: true }), mount: FILES, home: 'a' }, []],
  ['an empty volume that was in use when its node failed', { held: volume('empty', { isOpen: true }), mount: FILES, isDown: true }, ['volume files unknown own web']],
  ['an empty volume that was not in use when its node failed', { held: volume('empty'), isDown: true }, []],
  ['an empty volume whose task started just before its node failed', { held: volume('empty'), mount: FILES, isDown: true }, ['volume files unknown own web']],
  ['an anonymous cache', { held: [{ kind: 'anonymous', name: 'f0', content: 'data', service: 'web' }], mount: { type: 'tmpfs' }, labels: { [PLACE_VOLUME_LABEL]: 'ignore' } }, []],
  ['a volume that is named after its node', { held: volume('data', { name: 'files-a' }), mount: { ...FILES, source: 'files-{{.Node.ID}}' } }, ['volume files-a data own web']],
  ['the source of a move', { held: volume('outdated') }, []],
  ['node_modules', { held: volume('data'), mount: { ...FILES, target: '/app/node_modules' } }, []],
  ['a cache', { held: volume('data'), mount: FILES, labels: { [PLACE_VOLUME_LABEL]: 'ignore' } }, []],
  ['a volume that is newer than the report', { held: [], mount: FILES }, ['volume files unknown own web']],
  ['a deleted volume of a finished task', { held: [], mount: FILES, state: TaskState.COMPLETE }, []],
  ['a volume of a node without a report', { mount: FILES, state: TaskState.COMPLETE }, ['volume files unknown own web']],
  ['a host path', { held: [PATH], mount: BIND }, ['path /srv/files data own web']],
  ['a recorded host path', { held: [PATH], mount: BIND, home: 'a' }, ['path /srv/files data current web']],
  ['a recorded host path of a lost node', { held: [], mount: BIND, home: 'a', state: TaskState.REJECTED, isDown: true }, ['path /srv/files unknown current web']],
  ['a host path that its service has left', { held: [PATH], mount: BIND, home: 'b', state: TaskState.COMPLETE }, ['path /srv/files data left web']],
  ['a host path of a removed service', { held: [PATH] }, ['path /srv/files data unused web']],
  ['a host path on a file server', { held: [{ ...PATH, content: 'disposable' }], mount: BIND }, []],
];

for (const [title, world, expected] of ROWS)
  test(`nodeInventory() ${expected.length > 0 ? 'lists' : 'omits'} ${title}`, async (t) => {
    const { items, unknown } = nodeInventory((await storeOf(world)).store, 'a');
    const lines = items.map((one) =>
      [one.kind, one.name, one.content, one.role, one.services].join(' '),
    );
    t.deepEqual(lines, expected);
    t.is(unknown === undefined, world.held !== undefined);
  });

test('taskInventory() lists only what the task mounts', async (t) => {
  const held = [
    ...volume('data'),
    PATH,
    { kind: 'anonymous', name: 'f0', content: 'data', service: 'web' },
  ];
  const { store, tasks } = await storeOf({ held, mount: FILES });
  t.deepEqual(
    tasks.flatMap((task) => taskInventory(store, task)).map(({ name }) => name),
    ['files', 'f0'],
  );
});

test('a copy of a replicated volume is the last one while the other node is down', async (t) => {
  for (const state of [NodeState.READY, NodeState.DOWN]) {
    const replication = { copies: ['a', 'b'], primary: 'a', current: ['a', 'b'] };
    const { store } = await storeFixture({
      node: [nodeFixture({ id: 'a' }), nodeFixture({ id: 'b', status: { state } })],
      volume: [Volume.fromPartial({ id: 'v', spec: { name: 'rows' }, replication })],
    });
    t.deepEqual(nodeInventory(store, 'a').items.map(isLastCopy), [state === NodeState.DOWN]);
  }
});
