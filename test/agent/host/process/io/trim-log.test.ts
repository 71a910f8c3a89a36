import {
  closeSync,
  existsSync,
  mkdtempSync,
  openSync,
  readFileSync,
  rmSync,
  writeSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test from 'ava';
import { trimLog } from '../../../../../agent/host/process/io/trim-log.ts';

test('trimming keeps a growing daemon log small and preserves its end', async (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'trim-log-'));
  const file = join(folder, 'daemon.log');
  await trimLog(file);
  t.false(existsSync(file));
  const daemon = openSync(file, 'a');
  t.teardown(() => {
    closeSync(daemon);
    rmSync(folder, { recursive: true });
  });
  for (let day = 0; day < 7; day++) {
    for (let line = 100; line < 300; line++) writeSync(daemon, `day ${day} line ${line}\n`);
    await trimLog(file, 1_500);
    t.is(readFileSync(file, 'utf8'), '');
    const kept = readFileSync(`${file}.1`, 'utf8');
    t.is(kept.length, 1_500);
    t.true(kept.endsWith(`day ${day} line 299\n`));
  }
  writeSync(daemon, 'short\n');
  await trimLog(file, 1_500);
  t.is(readFileSync(file, 'utf8'), 'short\n');
});
