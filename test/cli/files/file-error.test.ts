import { open } from 'node:fs/promises';
import test from 'ava';
import { errorText } from '../../../cli/files/io/file-error.ts';
import { inputStream } from '../../../cli/files/io/input-file.ts';

test('image load names a file that it cannot read', async (t) => {
  await t.throwsAsync(inputStream('/'), { message: 'cannot read /: it is a directory' });
  await t.throwsAsync(inputStream('/missing/web.tar'), { code: 'ENOENT' });
});

test('the error for a file that cannot be opened has the file name and a readable reason', async (t) => {
  const missing = await t.throwsAsync(open('/missing/web.tar'));
  t.is(errorText(missing), 'cannot open /missing/web.tar: no such file or directory');
  const folder = await t.throwsAsync(open('/', 'w'));
  t.is(errorText(folder), 'cannot open /: it is a directory');
  t.is(errorText(new Error('no leader')), 'no leader');
});
