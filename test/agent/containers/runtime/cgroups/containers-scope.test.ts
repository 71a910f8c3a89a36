import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import {
  containersParent,
  inContainersScope,
} from '../../../../../agent/containers/runtime/cgroups/containers-scope.ts';

for (const [where, cgroups, parent] of [
  [
    'the scope that containerd is in',
    '0::/shoal.slice/shoal-containers.scope/daemons\n',
    '/shoal.slice/shoal-containers.scope',
  ],
  [
    'the root, when containerd runs outside of the scope',
    '0::/system.slice/shoald.service\n',
    '/shoal',
  ],
  ['the root on cgroup v1', '4:memory:/shoal.slice\n1:name=systemd:/x\n0::/\n', '/shoal'],
  ['the root when containerd is gone', '', '/shoal'],
] as const) {
  test(`the parent cgroup of containers is ${where}`, (t) =>
    t.is(containersParent(cgroups), parent));
}

const ARGV = ['printf', '%s|', 'a b', `c'd"`, '$HOME'];
const PRINTED = `a b|c'd"|$HOME|`;

/**
 * Runs ARGV with these scripts in place of systemd's tools. No cgroup changes, because the scripts name one that does
 * not exist.
 */
function start(t: ExecutionContext, tools: Readonly<Record<string, string>>): string {
  const folder = mkdtempSync(join(tmpdir(), 'shoal-scope-'));
  t.teardown(() => rmSync(folder, { recursive: true }));
  for (const [name, text] of Object.entries({ sed: 'echo /none/such', ...tools })) {
    writeFileSync(join(folder, name), `#!/bin/sh\n${text}\n`, { mode: 0o755 });
  }
  const [program, ...args] = inContainersScope(ARGV);
  const env = { PATH: `${folder}:/usr/bin:/bin` };
  return execFileSync(program, args, {
    env,
    encoding: 'utf8',
    stdio: ['ignore', 'pipe', 'ignore'],
  });
}

test('containerd starts in a new scope', (t) => {
  const run = 'echo "$1 $2"; while [ "$1" != sh ]; do shift; done; exec "$@"';
  t.is(start(t, { systemctl: 'echo', 'systemd-run': run }), `--scope --quiet\n${PRINTED}`);
});

test('containerd starts in the scope that outlived the one before it', (t) => {
  t.is(start(t, { systemctl: 'echo /none/such', 'systemd-run': 'exit 1' }), PRINTED);
});

test('containerd starts without a scope when systemd does not answer', (t) => {
  t.is(start(t, { systemctl: 'exit 1', 'systemd-run': 'exit 1' }), PRINTED);
});
