import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test from 'ava';
import { readHostConfig } from '../../../agent/settings/io/host-config-file.ts';

test('a daemon.json is read in the formats that editors save', async (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'shoal-config-'));
  t.teardown(() => rmSync(folder, { recursive: true, force: true }));
  const path = join(folder, 'daemon.json');
  const text = '\uFEFF{\r\n  "labels": ["rack=1"]\r\n}\r\n';
  for (const encoding of ['utf8', 'utf16le'] as const) {
    writeFileSync(path, text, encoding);
    t.deepEqual(await readHostConfig(path), {
      path,
      settings: { labels: ['rack=1'] },
      ignored: [],
    });
  }
  writeFileSync(path, text.replace(']', ''));
  await t.throwsAsync(readHostConfig(path), { message: /daemon.json, line 3: not valid JSON/ });
  await t.throwsAsync(readHostConfig(join(folder, 'gone')), { message: /no such file/ });
});
