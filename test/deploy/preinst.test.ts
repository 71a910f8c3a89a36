import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import anyTest, { type ExecutionContext } from 'ava';
import { upgradeCheck } from '../../deploy/debian/upgrade-check.ts';
import { CURRENT_FORMAT } from '../../shared/migrations/format.ts';
import { UPGRADE_WAYS } from '../../shared/upgrade-path.ts';
import { PREVIOUS_RELEASE } from '../../shared/version.ts';

const OLD = '0.0.1';
const test = existsSync('/usr/bin/dpkg') ? anyTest : anyTest.skip;

type Host = Readonly<{
  args: readonly string[];
  /** Whether shoald has run since the boot. */
  hasRun?: boolean;
  /** The version of the daemon, if it responds. */
  daemon?: string;
  /** The versions by hostname, if the daemon is a manager. */
  nodes?: Readonly<Record<string, string>>;
  format?: number;
}>;

/** Runs the script with its paths in a temporary directory, and returns its error message. */
async function refusalOn(t: ExecutionContext, { args, hasRun, daemon, nodes, format }: Host) {
  const root = mkdtempSync(join(tmpdir(), 'shoal-preinst-'));
  t.teardown(() => rmSync(root, { recursive: true }));
  const script = `set -e\n${upgradeCheck(`${root}/state`, `${root}/run`)}`;
  for (const name of ['systemctl', 'nft', 'ip'])
    writeFileSync(join(root, name), '#!/bin/sh\nexit 3', { mode: 0o755 });
  if (hasRun || daemon) mkdirSync(join(root, 'run'));
  if (daemon) {
    const Nodes = Object.entries(nodes ?? {}).map(([Hostname, Version]) => ({
      ID: 'id',
      Hostname,
      Manager: false,
      Version,
      Refusals: {},
    }));
    const status = nodes
      ? { Plan: { Version: OLD }, Nodes, Format: format }
      : { message: 'not a manager' };
    const server = createServer(({ url }, response) =>
      response.end(
        JSON.stringify(url === '/version' ? { Platform: { Name: `Shoal ${daemon}` } } : status),
      ),
    );
    await once(server.listen(join(root, 'run/shoal.sock')), 'listening');
    t.teardown(() => server.close());
  }
  const env = { PATH: `${root}:${process.env.PATH}` };
  return new Promise<string | undefined>((resolve) => {
    execFile('sh', ['-c', script, 'preinst', ...args], { env }, (error, _, stderr) =>
      resolve(error ? stderr : undefined),
    );
  });
}

const fromPrevious = { args: ['upgrade', PREVIOUS_RELEASE], daemon: PREVIOUS_RELEASE };

const ACCEPTED: Readonly<Record<string, Host>> = {
  'a first installation': { args: ['install'] },
  'a worker of the previous release': fromPrevious,
  'a cluster with a node that has never connected': {
    ...fromPrevious,
    nodes: { h1: PREVIOUS_RELEASE, h2: '99.0.0', '': OLD },
    format: CURRENT_FORMAT,
  },
  'an old host that has rebooted without shoald': { args: ['upgrade', OLD] },
  'the undoing of a failed upgrade': { args: ['abort-upgrade', OLD], hasRun: true },
};
for (const [title, host] of Object.entries(ACCEPTED))
  test(`preinst accepts ${title}`, async (t) => t.is(await refusalOn(t, host), undefined));

const REFUSED: Readonly<Record<string, readonly [Host, string]>> = {
  'an old host': [{ args: ['upgrade', OLD], daemon: OLD }, 'this host'],
  'an old host whose containers can still run': [
    { args: ['upgrade', OLD], hasRun: true },
    'this host',
  ],
  'an old host whose package was removed': [{ args: ['install', OLD], hasRun: true }, 'this host'],
  'an old daemon that no package has installed': [{ args: ['install'], daemon: OLD }, 'this host'],
  'a manager whose cluster has an old node': [
    { ...fromPrevious, nodes: { h1: PREVIOUS_RELEASE, h2: OLD } },
    'h2',
  ],
};
for (const [title, [host, name]] of Object.entries(REFUSED))
  test(`preinst refuses ${title}, and prints both ways`, async (t) => {
    const text = (await refusalOn(t, host)) ?? '';
    t.true(text.includes(`too old:\n  ${name} runs Shoal ${OLD}\nIf`), text);
    t.true(text.endsWith(`${UPGRADE_WAYS}\n`), text);
  });

test('preinst refuses to downgrade a manager after a migration', async (t) => {
  const host = {
    args: ['upgrade', '99.0.0'],
    daemon: '99.0.0',
    nodes: {},
    format: CURRENT_FORMAT + 1,
  };
  t.regex((await refusalOn(t, host)) ?? '', /^cannot downgrade Shoal, because .* migrated/);
});
