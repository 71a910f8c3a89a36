import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, realpathSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test from 'ava';
import { localProjectFlags } from '../../../cli/git/io/local-project.ts';

test('--path selects the project in that directory of the clone', (t) => {
  const root = realpathSync(mkdtempSync(join(tmpdir(), 'shoal-clone-')));
  t.teardown(() => rmSync(root, { recursive: true }));
  const shop = join(root, 'shop');
  mkdirSync(shop);
  for (const directory of [root, shop]) writeFileSync(join(directory, 'compose.yaml'), '');
  execFileSync('git', ['init', '--quiet', root]);
  for (const start of [root, shop])
    t.deepEqual(localProjectFlags({}, 'shop', start), { 'project-directory': shop });
  t.deepEqual(
    localProjectFlags({ 'compose-file': ['compose.yaml'], 'env-file': ['a.env'] }, 'shop', root),
    { 'compose-file': [join(shop, 'compose.yaml')], 'env-file': [join(shop, 'a.env')] },
  );
  t.deepEqual(localProjectFlags({}, 'missing', root), {});
  t.deepEqual(localProjectFlags({ 'project-directory': 'own' }, 'shop', root), {
    'project-directory': 'own',
  });
});
