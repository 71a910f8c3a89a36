import test from 'ava';
import { STACK_IMAGE_LABEL } from '../../../../shared/labels/names.ts';
import type { Tree } from '../../../../shared/project/compose/reader.ts';
import { publishedServices } from '../../../../shared/project/resolve/published-images.ts';

const EXISTING = ['app', 'app:latest', 'app:1'];

const cases: readonly (readonly [string, Tree, deployed: string | undefined, boolean])[] = [
  ['a version that exists', { image: 'app:1' }, undefined, true],
  ['a new version of a deployed image', { image: 'app:1' }, 'app:0', true],
  ['the deployed version, although it cannot be found', { image: 'app:2' }, 'app:2', true],
  ['a version that does not exist', { image: 'app:2' }, undefined, false],
  ['no version', { image: 'app' }, undefined, false],
  ['the tag latest', { image: 'app:latest' }, undefined, false],
  ['no image', {}, undefined, false],
  ['pull_policy: build', { image: 'app:1', pull_policy: 'build' }, 'app:1', false],
  ['a deployed build', { image: 'app:1' }, `app:0123456789ab@sha256:${'0'.repeat(64)}`, false],
];

for (const [title, service, deployed, isPublished] of cases) {
  test(`a service with ${title} ${isPublished ? 'uses its image' : 'is built'}`, async (t) => {
    const tree = { services: { web: { build: '.', ...service } } };
    const spec = (image: string) => ({
      Name: 'shop_web',
      Labels: { [STACK_IMAGE_LABEL]: image },
      Mode: {},
      TaskTemplate: {},
    });
    const published = await publishedServices(
      { tree, reading: (read) => read() },
      'shop',
      deployed === undefined ? [] : [spec(deployed)],
      async (image) => EXISTING.includes(image),
    );
    t.deepEqual([...published], isPublished ? ['web'] : []);
  });
}
