import test from 'ava';
import { EngineError } from '../../../../cli/engine/io/engine.ts';
import type { ServiceSpecJson } from '../../../../shared/docker/api/service-spec.ts';
import { anonymousVolumeSource } from '../../../../shared/model/volume/derived-volumes.ts';
import { ALL_COMPOSE, type MeaningOf } from '../../../../shared/project/compose/meaning.ts';
import { readStack } from '../../../../shared/project/compose/stack.ts';
import { writeStack } from '../../../../shared/project/compose/write-stack.ts';
import { mountsOf } from '../../../../shared/project/resolve/bind-records.ts';
import { ImageLookups } from '../../../../shared/project/resolve/image-lookups.ts';
import { ImageVolumes } from '../../../../shared/project/resolve/image-volumes.ts';

type Options = Readonly<{
  live?: ServiceSpecJson | undefined;
  meaningOf?: MeaningOf;
  isUnbuilt?: boolean;
}>;

const IMAGES: Readonly<Record<string, string[]>> = {
  'db:1': ['/var/lib/db/data/'],
  'db:2': [],
  'postgres:17': ['/var/lib/postgresql/data'],
};
const TARGET = '/var/lib/db/data';
const SOURCE = anonymousVolumeSource('app', 'db', TARGET);

async function resolve(
  service: object,
  { live, meaningOf = ALL_COMPOSE, isUnbuilt }: Options = {},
) {
  const asked: string[] = [];
  const get = async (path: string) => {
    const image = path.split('/')[2] ?? '';
    asked.push(image);
    if (IMAGES[image] === undefined) throw new EngineError(500, 'the registry is unreachable');
    return { Volumes: IMAGES[image] };
  };
  const file = { services: { db: { image: 'db:1', ...service } }, volumes: { rows: {} } };
  const api = { get: get as never };
  const { services, notes } = await new ImageVolumes(new ImageLookups(api), 'app').resolve(
    readStack(file, 'app', meaningOf).services,
    {
      meaningOf,
      images: new Map(),
      live: live ? [live] : [],
      unbuilt: new Set(isUnbuilt ? ['db'] : []),
    },
  );
  const spec = services[0] as ServiceSpecJson;
  return {
    spec,
    asked,
    notes: notes.join('\n'),
    sources: mountsOf(spec).map((one) => one.Source),
  };
}

test("an image's VOLUME gets a volume, also below a named one, unless the file mounts its path", async (t) => {
  t.like(await resolve({}), { sources: [SOURCE], notes: '' });
  t.deepEqual((await resolve({ volumes: ['rows:/var/lib/db'] })).sources, ['app_rows', SOURCE]);
  t.deepEqual((await resolve({ volumes: [`rows:${TARGET}`] })).sources, ['app_rows']);
  t.deepEqual((await resolve({ tmpfs: TARGET })).sources, [undefined]);
});

test("a service with an image's volume equals its Compose file", async (t) => {
  const { spec } = await resolve({ tmpfs: '/run:exec' });
  const read = readStack(writeStack([spec], 'app', String), 'app', ALL_COMPOSE).services;
  t.deepEqual(read.map(mountsOf), [mountsOf(spec)]);
  t.like(await resolve({ tmpfs: '/run:exec' }, { live: spec }), { spec, notes: '' });
});

test('a service that is scaled down to one replica leaves the volume to its node until its image changes', async (t) => {
  const { spec: live } = await resolve({ deploy: { replicas: 2 } });
  t.deepEqual((await resolve({}, { live })).sources, []);
  const { spec: other } = await resolve({ image: 'db:2' });
  t.deepEqual((await resolve({}, { live: other })).sources, [SOURCE]);
});

test('several replicas leave the volume to their nodes unless they already have it, and other modes get a warning', async (t) => {
  t.like(await resolve({ deploy: { replicas: 2 } }), { sources: [], notes: '' });
  for (const deploy of [{ mode: 'global' }, { mode: 'replicated-job' }]) {
    const { sources, notes } = await resolve({ deploy });
    t.deepEqual(sources, []);
    t.regex(notes, /VOLUME \/var\/lib\/db\/data of its image starts empty in every new task/);
  }
  const live = (await resolve({})).spec;
  t.like(await resolve({ deploy: { replicas: 2 } }, { live }), { sources: [SOURCE], notes: '' });
});

test('an existing service gets the volume only with the current meaning', async (t) => {
  const held = await resolve({}, { meaningOf: () => 'compose-0.3' });
  t.deepEqual([held.sources, held.asked, held.notes], [[], [], '']);
  t.deepEqual((await resolve({}, { live: held.spec })).sources, [SOURCE]);
});

test('a service keeps its volumes if its image cannot be read, and only a new global one gets a warning', async (t) => {
  const live = (await resolve({})).spec;
  t.like(await resolve({ image: 'db:3' }, { live }), { sources: [SOURCE], notes: '' });
  t.is((await resolve({ image: 'db:3' })).notes, '');
  const global = { image: 'db:3', deploy: { mode: 'global' } };
  const unreadable = await resolve(global);
  t.regex(unreadable.notes, /cannot read its image.*is unreachable/);
  t.is((await resolve(global, { live: unreadable.spec })).notes, '');
  const unbuilt = await resolve(global, { isUnbuilt: true });
  t.deepEqual([unbuilt.asked, unbuilt.notes], [[], '']);
});

test("two tasks never share an image's volume in an update or a rollback", async (t) => {
  const config = { order: 'start-first', parallelism: 2 };
  const deploy = { update_config: config, rollback_config: config };
  const { spec, notes } = await resolve({ deploy });
  const expected = { Order: 'stop-first', Parallelism: 2 };
  t.like(spec, { UpdateConfig: expected, RollbackConfig: expected });
  t.regex(notes, /uses stop-first instead of start-first/);
  t.is((await resolve({ deploy, tmpfs: TARGET })).spec.UpdateConfig?.Order, 'start-first');
});

test("a job gets a warning about a database's directory only if it starts the server", async (t) => {
  const of = (mode: string, process: object) =>
    resolve({ image: 'postgres:17', deploy: { mode }, ...process });
  const dump = { command: 'pg_dump -h db shop' };
  for (const client of [dump, { entrypoint: '/backup.sh' }])
    t.like(await of('replicated-job', client), { sources: [], notes: '' });
  t.regex((await of('global', dump)).notes, /starts empty in every new task/);
  const script = { entrypoint: ['sh', '-c', 'pg_ctl -w start && psql -f /import.sql'] };
  for (const server of [{}, { command: 'postgres -c fsync=off' }, script])
    t.regex((await of('replicated-job', server)).notes, /starts empty in every new task/);
});
