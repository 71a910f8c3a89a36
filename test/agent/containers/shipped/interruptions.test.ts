// Stops an update before each call that changes a file, or lets a task write at that moment.

import { AsyncLocalStorage } from 'node:async_hooks';
import fs from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { join } from 'node:path';
import test from 'ava';
import { isShoalError } from '../../../../shared/errors.ts';
import { volume } from './volume.ts';

const FIRST = {
  'dir/': '',
  'dir/a': '1',
  both: '1',
  gone: '1',
  'old/': '',
  'old/a': '1',
  swap: '1',
};
const SECOND = {
  'dir/': '',
  'dir/a': '2',
  'dir/b': '2',
  both: '2',
  old: '2',
  'swap/': '',
  'swap/a': '2',
};
const WRITTEN = { 'dir/log': 'line', both: 'task' };

const beforeChange = new AsyncLocalStorage<() => void>();

test.before(() => {
  for (const name of ['rename', 'link', 'unlink', 'rmdir', 'rm', 'mkdir', 'writeFile'] as const) {
    const original: (...given: never[]) => Promise<unknown> = fs.promises[name];
    const observed = async (...given: never[]) => {
      beforeChange.getStore()?.();
      return original(...given);
    };
    Object.assign(fs.promises, { [name]: observed });
  }
  syncBuiltinESMExports();
});

for (const [title, version, files, both] of [
  ['completes', '2', SECOND, 'task'],
  ['completes with its choice', '2', SECOND, '2'],
  ['undoes', '1', FIRST, 'task'],
] as const) {
  test(`the next task ${title} an update that has stopped at any step`, async (t) => {
    for (let steps = 0, isStopped = true; isStopped; steps++) {
      const { seed, prepare, content, ...own } = volume(t);
      await seed('1', FIRST);
      for (const [path, text] of Object.entries(WRITTEN))
        fs.writeFileSync(join(content, path), text);
      await prepare('2', { [both === 'task' ? 'Keep' : 'Overwrite']: ['content/both'] });
      // A crash also prevents the cleanup.
      let left = steps;
      const crash = () => {
        if (left-- <= 0) throw new Error('crash');
      };
      await beforeChange
        .run(crash, () => seed('2', SECOND))
        .catch((error) => t.is(error.message, 'crash'));
      isStopped = left < 0;
      await seed(version, files);
      t.deepEqual(own.files(), { ...files, ...WRITTEN, both }, `after ${steps} steps`);
      if (!isStopped) t.true(steps > 15);
    }
  });
}

for (const [script, kept] of [
  ['[ -d dir ] && printf task >dir/b', 'dir/b'],
  ['[ -d old ] && printf task >old/upload', 'old/upload'],
  ['mv dir moved && ln -s ../../outside dir', undefined],
] as const) {
  test(`an update survives "${script}" at any step`, async (t) => {
    for (let steps = 0, isReached = true; isReached; steps++) {
      const { seed, shell, files, directory } = volume(t);
      await seed('1', FIRST);
      fs.mkdirSync(join(directory, 'outside'));
      fs.writeFileSync(join(directory, 'outside/a'), '1');
      let [left, isWritten] = [steps, false];
      const interfere = () => {
        if (left-- === 0) isWritten = String(shell(`${script} && echo yes || true`)) !== '';
      };
      await beforeChange
        .run(interfere, () => seed('2', SECOND))
        .catch((error) => t.true(isShoalError(error, 'unavailable'), String(error)));
      isReached = left < 0;
      await seed('2', SECOND);
      if (kept !== undefined && isWritten) t.is(files()[kept], 'task', `after ${steps} steps`);
      t.deepEqual(files(join(directory, 'outside')), { a: '1' });
      t.is(files().both, '2');
    }
  });
}
