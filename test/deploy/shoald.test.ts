// Tests when `deploy/shoald` rebuilds a checkout. A script that prints its arguments takes the place of Node.

import { spawnSync } from 'node:child_process';
import { cpSync, mkdirSync, mkdtempSync, rmSync, utimesSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import test from 'ava';

test('shoald rebuilds a checkout after npm has changed the installed packages', (t) => {
  const root = mkdtempSync(join(tmpdir(), 'shoal-checkout-'));
  t.teardown(() => rmSync(root, { recursive: true, force: true }));
  const write = (name: string, text = '') => {
    mkdirSync(dirname(join(root, name)), { recursive: true });
    writeFileSync(join(root, name), text, { mode: 0o755 });
  };
  const installed = 'node_modules/.package-lock.json';
  for (const name of ['agent/main.ts', 'native/build.sh', installed]) write(name);
  write('node_modules/.bin/node', '#!/bin/sh\necho "$@"\n');
  for (const name of ['shoald', 'common.sh'])
    cpSync(join(import.meta.dirname, '../../deploy', name), join(root, 'deploy', name));
  const start = () => spawnSync('bash', [join(root, 'deploy/shoald')], { encoding: 'utf8' }).stdout;

  t.regex(start(), /build\.ts/);
  const unchanged = start();
  t.notRegex(unchanged, /build\.ts/);
  // Earlier versions expect ES modules in this directory.
  t.notRegex(unchanged, /shoal\/compiled\//);
  const later = new Date(Date.now() + 3_600_000);
  utimesSync(join(root, installed), later, later);
  t.regex(start(), /build\.ts/);
});
