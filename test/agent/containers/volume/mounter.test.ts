import { readFileSync } from 'node:fs';
import { mkdtemp, readdir, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test from 'ava';
import { kernelMounter } from '../../../../agent/containers/volume/io/mounter.ts';

test('mount passwords appear in no argument, persistent file or message', async (t) => {
  const folder = await mkdtemp(join(tmpdir(), 'shoal-mounter-'));
  t.teardown(() => rm(folder, { recursive: true }));
  const seen: string[] = [];
  let table = '';
  const mounter = kernelMounter(folder, async (command, args, fd) => {
    seen.push(command, ...args);
    table = readFileSync(`/proc/self/fd/${fd}`, 'utf8');
    return { status: 32, printed: 'mount: /v: bad option; password=secret' };
  });
  const options = 'username=joe,password=secret,addr=192.0.2.1';
  const request = { type: 'cifs', device: '//192.0.2.1/share', options };
  const error = await t.throwsAsync(mounter.mount(request, '/v'));
  t.regex(table, /username=joe,password=secret/);
  t.deepEqual(await readdir(folder), []);
  for (const text of [...seen, error.message]) t.notRegex(text, /joe|secret/);
});
