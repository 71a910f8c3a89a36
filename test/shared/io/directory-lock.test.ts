import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { cp, mkdtemp, readdir, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import anyTest, { type TestFn } from 'ava';
import { DIRECTORY_LOCK, isLocked, lockDirectory } from '../../../shared/io/directory-lock.ts';

const test = anyTest as TestFn<{ folder: string }>;
const LOCK_MODULE = new URL('../../../shared/io/directory-lock.ts', import.meta.url).href;

test.beforeEach(async (t) => {
  t.context.folder = await mkdtemp(join(tmpdir(), 'shoal-lock-'));
});
test.afterEach.always((t) => rm(t.context.folder, { recursive: true }));

test('a locked directory cannot be locked again until it is unlocked', async (t) => {
  const { folder } = t.context;
  t.false(isLocked(folder));
  const unlock = lockDirectory(folder, 'in use');
  t.true(isLocked(folder));
  t.throws(() => lockDirectory(folder, 'in use'), {
    code: 'failed-precondition',
    message: 'in use',
  });
  unlock();
  t.deepEqual(await readdir(folder), []);
  t.notThrows(() => lockDirectory(folder, 'in use'));
});

test('a directory lock does not survive a killed process or a copy of the directory', async (t) => {
  const { folder } = t.context;
  const script = `import { lockDirectory } from ${JSON.stringify(LOCK_MODULE)};
    lockDirectory(${JSON.stringify(folder)}, 'in use');
    console.log('locked');
    setInterval(() => {}, 1e6);`;
  const child = spawn(process.execPath, ['--input-type=module-typescript', '-e', script], {
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  await once(child.stdout, 'data');
  t.throws(() => lockDirectory(folder, 'in use'), { message: 'in use' });
  const copy = join(folder, 'copy');
  await cp(join(folder, DIRECTORY_LOCK), join(copy, DIRECTORY_LOCK));
  t.notThrows(() => lockDirectory(copy, 'in use'));
  child.kill('SIGKILL');
  await once(child, 'exit');
  t.false(isLocked(folder));
  t.notThrows(() => lockDirectory(folder, 'in use'));
});
