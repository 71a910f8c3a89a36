import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import * as fs from 'node:fs';
import { tmpdir, uptime } from 'node:os';
import { join } from 'node:path';
import test from 'ava';
import { sanitized } from '../../../../support/c-programs.ts';
import { until } from '../../../../support/until.ts';

test('the watchdog unmounts an expired volume, and does not feed the device while that is overdue', async (t) => {
  const root = fs.mkdtempSync(join(tmpdir(), 'shoal-watchdog-'));
  const target = join(root, 'target');
  const device = join(root, 'device'); // A regular file, which records the writes.
  const lease = (name: string) => join(root, 'leases', 'volume', name);
  fs.mkdirSync(lease('users'), { recursive: true });
  fs.mkdirSync(target);
  execFileSync('mount', ['-t', 'tmpfs', 'tmpfs', target]);
  const busy = fs.openSync(join(target, 'file'), 'w');
  fs.writeFileSync(device, '');
  fs.writeFileSync(lease('target'), target);
  fs.writeFileSync(lease('staging'), join(root, 'staging'));
  fs.writeFileSync(lease('deadline'), String(uptime() * 1_000 - 5_000));
  const watchdog = spawn(await sanitized('shoal-watchdog'), [join(root, 'leases'), device]);
  const exit = once(watchdog, 'exit');
  t.teardown(() => {
    watchdog.kill('SIGKILL');
    fs.rmSync(root, { recursive: true });
  });

  await until('the expiry', async () => fs.existsSync(lease('expired')));
  watchdog.kill('SIGTERM');
  t.false(fs.existsSync(lease('fenced')));
  t.is(fs.readFileSync(device, 'utf8'), '');

  fs.closeSync(busy);
  t.deepEqual(await exit, [0, null]);
  t.true(fs.existsSync(lease('fenced')));
  t.false(fs.existsSync(target));
  t.regex(fs.readFileSync(device, 'utf8'), /V$/);
});
