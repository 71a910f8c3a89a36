import test from 'ava';
import { SeededRandom } from '../sim/random.ts';
import { Author, PRIVATE_IMAGE } from './author.ts';
import { checkServed } from './served.ts';

const UNCHECKED = 'Warning: cannot check whether shop_web gets the newest image of its tag: down';
const CURRENT = { build: '2', A: 'a', '/run/secrets/key': 'k', '/data1/seed': 's' };

for (const [title, values, args, output, expected] of [
  ['the new version', {}, [], '', undefined],
  ['an old build', { build: '1' }, [], '', 'build'],
  ['an old build that was reported as not checked', { build: '1' }, [], UNCHECKED, undefined],
  ['that build after a requested pull', { build: '1' }, ['--pull=always'], UNCHECKED, 'build'],
  ['an old variable', { A: '' }, [], '', 'A'],
  ['a network that the file lacks', { networks: 'shop_net1' }, [], '', 'networks'],
  ['an old secret', { '/run/secrets/key': '' }, [], '', '/run/secrets/key'],
  ['an old file in a bind', { '/data1/seed': '' }, [], '', '/data1/seed'],
] as const) {
  test(`checkServed() ${expected ? 'rejects' : 'accepts'} ${title}`, (t) => {
    const author = new Author(new SeededRandom(1), 'shop', 1, () => '2');
    const web = {
      ...author.service('web', PRIVATE_IMAGE),
      name: 'web',
      environment: { A: null },
      secrets: ['key'],
      mounts: [{ kind: 'bind' as const, source: 'dir1', path: '/data1' }],
    };
    const files = { key: 'k', 'dir1/seed': 's' };
    const project = { ...author.project, services: [web], variables: { A: 'a' }, files };
    const reports = [{ service: 'web', values: { ...CURRENT, ...values } }];
    const facts = { stack: 'shop', builds: author.builds, carried: new Set<string>() };
    t.deepEqual(
      checkServed({ ...facts, project, args, output, reports }).map(({ text }) =>
        text.split(' ').at(-1),
      ),
      expected ? [expected] : [],
    );
  });
}
