import test from 'ava';
import { buildOptions } from '../../../../cli/build/build-options.ts';
import { builtImages } from '../../../../cli/stack/build/images.ts';
import { ALL_COMPOSE } from '../../../../shared/project/compose/meaning.ts';
import {
  staleImageNotes,
  withBuiltImages,
} from '../../../../shared/project/resolve/built-images.ts';

const DIGEST = `@sha256:${'0'.repeat(64)}`;
const BUILDS = [
  { service: 'other', names: ['app'] },
  { service: 'web', names: ['app', 'registry.example/app:stable'] },
];
const IMAGES = new Map([
  ['other', `app:1111${DIGEST}`],
  ['web', `app:2222${DIGEST}`],
]);
const services = {
  web: { image: 'app', pre_start: [{ image: 'docker.io/library/app:latest' }, { command: 'a' }] },
  worker: { image: 'registry.example/app:stable' },
  db: { image: 'app:1', pre_start: [{ image: 'app' }] },
};

test('services and steps that name a built image get the build', (t) => {
  t.deepEqual(withBuiltImages({ services }, BUILDS, IMAGES, ALL_COMPOSE).services, {
    web: { image: `app:2222${DIGEST}`, pre_start: [{ image: 'app:2222' }, { command: 'a' }] },
    worker: { image: `app:2222${DIGEST}` },
    db: { image: 'app:1', pre_start: [{ image: `app:1111${DIGEST}` }] },
  });
  t.deepEqual(staleImageNotes({ services }, BUILDS, ALL_COMPOSE), []);
});

test('services with an older meaning keep the images that they name, with a warning', (t) => {
  const older = () => 'compose-0.3' as const;
  t.deepEqual(withBuiltImages({ services }, BUILDS, IMAGES, older).services, {
    ...services,
    web: { ...services.web, image: `app:2222${DIGEST}` },
  });
  t.deepEqual(
    staleImageNotes({ services }, BUILDS, older).map((note) => note.split(' ')[0]),
    ['web', 'worker', 'db'],
  );
});

test('equal builds run once, and a build receives the image of its base', async (t) => {
  const options = { ...buildOptions(import.meta.dirname, {}), inlineDockerfile: 'FROM base' };
  const build = { repository: 'app', names: [], bases: {}, options };
  const builds = [
    { ...build, service: 'web' },
    { ...build, service: 'worker' },
    { ...build, service: 'cron', repository: 'cron' },
    { ...build, service: 'tool', bases: { base: 'web' } },
  ];
  const contexts: unknown[] = [];
  const images = await builtImages(
    async (repositories, given) => {
      const count = contexts.push(given.contexts);
      return repositories.map((name) => `${name}:${count}`);
    },
    builds,
    'cluster',
  );
  t.deepEqual([...images.values()], ['app:1', 'app:1', 'cron:1', 'app:2']);
  t.deepEqual(contexts, [{}, { base: 'docker-image://app:1' }]);
});
