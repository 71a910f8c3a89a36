import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import test, { type ExecutionContext } from 'ava';
import { tarOf } from '../../../cli/files/io/tar-entry.ts';
import { extractOnWindows } from '../../../cli/task/io/extract-on-windows.ts';

function temporaryDirectory(t: ExecutionContext): string {
  const directory = mkdtempSync(join(tmpdir(), 'shoal-extract-'));
  t.teardown(() => rmSync(directory, { recursive: true }));
  return directory;
}

test('extractOnWindows() creates files and copies of hard links, and counts the other entries', async (t) => {
  const directory = temporaryDirectory(t);
  const tar = tarOf(async (pack) => {
    pack.entry({ name: 'www/empty', type: 'directory' });
    pack.entry({ name: 'www/page' }, 'lower');
    pack.entry({ name: 'www/copy', type: 'link', linkname: 'www/page' });
    pack.entry({ name: 'www/PAGE' }, 'upper');
    pack.entry({ name: 'www/a:b' }, 'colon');
    pack.entry({ name: 'www/orphan', type: 'link', linkname: 'www/a:b' });
    pack.entry({ name: 'www/link', type: 'symlink', linkname: 'page' });
  });
  t.is(await extractOnWindows(tar, directory), 4);
  t.deepEqual(readdirSync(join(directory, 'www')), ['copy', 'empty', 'page']);
  t.is(readFileSync(join(directory, 'www/copy'), 'utf8'), 'lower');
});

test('extractOnWindows() rejects a truncated archive', async (t) => {
  const whole = await buffer(
    tarOf(async (pack) => void pack.entry({ name: 'a' }, 'x'.repeat(2000))),
  );
  await t.throwsAsync(
    extractOnWindows(Readable.from([whole.subarray(0, 1024)]), temporaryDirectory(t)),
  );
});
