import test from 'ava';
import { ANONYMOUS_VOLUME_LABEL } from '../../../../shared/labels/names.ts';
import { keptMountOf } from '../../../../shared/model/volume/kept-mounts.ts';
import { specTransition } from '../../../../shared/project/plan/json-facts.ts';
import {
  type FactReader,
  readContainerFacts,
  readEarlierSpecs,
  readStorageStates,
} from '../../../../shared/project/preview/read-facts.ts';
import { stackOf } from '../../../support/compose.ts';

const BIND = 'shop_bind-data-0a1b2c3d';
const VOLUMES = {
  a: {},
  bind: { name: BIND },
  nfs: { driver_opts: { type: 'nfs', device: ':/a' } },
};

const specsOf = (...volumes: string[]) =>
  stackOf({ services: { db: { image: 'db:1', volumes } }, volumes: VOLUMES }).services;

/** Returns a cluster that responds to the paths with the given prefixes, and rejects all others. */
function clusterWith(responses: Readonly<Record<string, unknown>>): FactReader {
  const get = async (path: string) => {
    const found = Object.keys(responses).find((prefix) => path.startsWith(prefix));
    if (found === undefined) throw new Error(`unexpected request for ${path}`);
    return responses[found];
  };
  return { get: get as never, tryGet: get as never };
}

for (const [title, key, name, states, expected] of [
  ['a volume that no node has is missing', 'a', 'shop_a', ['missing', 'missing'], 'missing'],
  ['a volume can be on a silent node', 'a', 'shop_a', ['missing', undefined], undefined],
  ['a named volume counts as written', 'a', 'shop_a', ['missing', 'present'], undefined],
  ['a bind with its shipped files is unwritten', 'bind', BIND, ['missing', 'present'], 'unwritten'],
  ['one written copy of a bind is data', 'bind', BIND, ['written', 'present'], undefined],
  ['an export has data without a volume', 'nfs', 'shop_nfs', ['missing'], undefined],
  ['a user without the hosts permission learns nothing', 'a', 'shop_a', [], undefined],
] as const) {
  test(`readStorageStates(): ${title}`, async (t) => {
    const Nodes = states.map((state, at) => ({ ID: `n${at}`, Sources: { [name]: state } }));
    const api = clusterWith({ '/cluster/bind-sources': { Nodes } });
    const found = await readStorageStates(
      api,
      specTransition(specsOf(`${key}:/data`), specsOf()),
      {},
    );
    t.is(found.get(name), expected);
  });
}

test('a deployment that changes no mount asks for nothing', async (t) => {
  const [api, transition] = [
    clusterWith({}),
    specTransition(specsOf('a:/data'), specsOf('a:/data')),
  ];
  t.is((await readStorageStates(api, transition, {})).size, 0);
  t.deepEqual(await readContainerFacts(api, transition), {
    imageVolumes: new Map(),
    nextImageVolumes: new Map(),
    stopped: [],
    writtenFiles: new Map(),
    unchecked: [],
  });
});

test('readContainerFacts() reads the running image and the tasks of a service that gets a volume', async (t) => {
  for (const [State, stopped] of [
    ['running', []],
    ['rejected', ['shop_db']],
  ] as const) {
    const api = clusterWith({
      '/tasks': [{ Status: { State }, DesiredState: 'shutdown' }],
      '/distribution/db:1/volumes': { Volumes: ['/data'] },
    });
    t.deepEqual(await readContainerFacts(api, specTransition(specsOf(), specsOf('a:/data'))), {
      writtenFiles: new Map([['shop_db', { directories: [], isComplete: true, volumes: [] }]]),
      imageVolumes: new Map([['shop_db', ['/data']]]),
      nextImageVolumes: new Map(),
      stopped,
      unchecked: [],
    });
  }
});

test('readContainerFacts() reads the kept volumes of a left-over service if another is created', async (t) => {
  const owner = { serviceId: 's1', serviceName: 'shop_db', serviceLabels: {} };
  const { source } = keptMountOf(owner, '/data', false);
  const VolumeOptions = { Labels: { [ANONYMOUS_VOLUME_LABEL]: '' } };
  const ContainerSpec = { Mounts: [{ Source: source, Target: '/data', VolumeOptions }] };
  const api = clusterWith({ '/tasks': [{ DesiredState: 'running', Spec: { ContainerSpec } }] });
  const [before, options] = [specsOf('/data'), { leftOver: ['shop_db'] }];
  const added = stackOf({ services: { store: { image: 'db:1', volumes: ['/data'] } } }).services;
  const keptWith = async (after: typeof before) =>
    (await readContainerFacts(api, specTransition(before, after), options)).keptVolumes;
  t.deepEqual(await keptWith([...before, ...added]), [
    { service: 'shop_db', source, target: '/data', isOfImage: false },
  ]);
  t.is(await keptWith(before), undefined);
});

test('readContainerFacts() reads the next image of a service whose volume leaves its path', async (t) => {
  const api = clusterWith({ '/tasks': [], '/distribution/db:1/volumes': { Volumes: ['/data'] } });
  const moved = specTransition(specsOf('a:/data'), specsOf('a:/other'));
  const { nextImageVolumes } = await readContainerFacts(api, moved);
  t.deepEqual(nextImageVolumes, new Map([['shop_db', ['/data']]]));
});

test('readEarlierSpecs() returns the services that were changed after a successful release', async (t) => {
  const Services = specsOf().map((Spec) => ({ Name: Spec.Name, Spec }));
  for (const [State, Modified, expected] of [
    ['deployed', ['shop_db'], ['shop_db']],
    ['deployed', [], []],
    ['failed', ['shop_db'], []],
  ] as const) {
    const api = clusterWith({
      '/stacks/shop/releases/4': { Services },
      '/stacks/shop/releases': [{ Number: 4, State, Modified }],
    });
    const found = await readEarlierSpecs(api, 'shop', new Map());
    t.deepEqual(
      found.map(({ spec }) => spec.name),
      [...expected],
    );
  }
});
