// Tests which of an SSH server's keys the cluster stores.
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import test from 'ava';
import { scanHostKey } from '../../../agent/api/git/io/ssh-keys.ts';
import { parseGitAddress } from '../../../shared/git/address.ts';
import { fingerprintOf } from '../../../shared/git/io/fingerprint.ts';
import { CLI } from '../../support/cli.ts';
import { EngineHost } from '../../support/engine-host.ts';

const URL = 'git@git.test:shop.git';

test('a scan returns all keys, with the preferred type first', async (t) => {
  const stdout = '# git.test:22 SSH-2.0\ngit.test ssh-rsa BBBB\ngit.test ssh-ed25519 AAAA\n';
  const run = async () => ({ exitCode: 0, isOutOfMemory: false, stdout, stderr: '' });
  t.like(await scanHostKey(run, parseGitAddress(URL), new AbortController().signal), {
    Key: 'ssh-ed25519 AAAA',
    Others: [{ Key: 'ssh-rsa BBBB', Fingerprint: fingerprintOf('ssh-rsa BBBB') }],
  });
});

test('--host-key selects a key of any type, which later commands keep', async (t) => {
  const host = await EngineHost.start();
  t.teardown(() => host.close());
  const env = {
    ...process.env,
    DOCKER_HOST: `unix://${host.socketPath}`,
    DOCKER_CONFIG: host.folder,
  };
  const follow = (...args: string[]) =>
    promisify(execFile)(
      process.execPath,
      [CLI, 'git', 'follow', '-d', '--stack', 'shop', ...args],
      {
        cwd: host.folder,
        env,
      },
    );
  await follow(URL, '--host-key', fingerprintOf('ssh-rsa BBBB').replace('SHA256:', ''));
  await follow('--timeout', '1m');
  const { settings } = host.store.get('gitSource', 'shop') ?? {};
  t.like(settings, { hostKey: 'ssh-rsa BBBB', timeoutMs: 60_000 });
});
