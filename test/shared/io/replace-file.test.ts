import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { replaceFile } from '../../../shared/io/replace-file.ts';

function directory(t: ExecutionContext): string {
  const path = mkdtempSync(join(tmpdir(), 'shoal-replace-'));
  t.teardown(() => rmSync(path, { recursive: true }));
  return path;
}

test('concurrent writes of one file all succeed, and the last call wins', async (t) => {
  const path = join(directory(t), 'state');
  // The first write is the slowest.
  const contents = ['x'.repeat(4 << 20), 'second', 'third'];
  await Promise.all(contents.map((content) => replaceFile(path, content)));
  t.is(readFileSync(path, 'utf8'), 'third');
  t.is(statSync(path).mode & 0o777, 0o600);
  t.deepEqual(readdirSync(join(path, '..')), ['state']);
});

test('a failed write keeps the old content and leaves no temporary file', async (t) => {
  const path = join(directory(t), 'state');
  await replaceFile(path, 'old');
  const failed = replaceFile(path, async (file) => {
    await file.writeFile('half');
    throw new Error('the source broke');
  });
  await t.throwsAsync(failed, { message: 'the source broke' });
  t.is(readFileSync(path, 'utf8'), 'old');
  t.deepEqual(readdirSync(join(path, '..')), ['state']);
});
