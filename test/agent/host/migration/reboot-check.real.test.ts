// Imitates what Shoal 0.1.0 and 0.2.0 leave on a host, in a network namespace without other links.
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, rmSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { checkHostFormat } from '../../../../agent/host/migration/io/migrate.ts';
import { REBOOT_CHECK } from '../../../../shared/migrations/format-2/host/reboot-check.ts';
import { sanitized } from '../../../support/c-programs.ts';

const LOGGER = await sanitized('shoal-logger');

function host(t: ExecutionContext) {
  const root = mkdtempSync(join(tmpdir(), 'shoal-reboot-'));
  t.teardown(() => rmSync(root, { recursive: true }));
  const [stateDir, runDir] = [join(root, 'state'), join(root, 'run')];
  const logs = join(stateDir, 'containers/containers/1/logs');
  mkdirSync(logs, { recursive: true });
  const start = async (program: string, ...args: string[]) => {
    const child = spawn(program, args, {
      stdio: ['pipe', 'ignore', 'ignore', 'pipe', 'pipe', 'pipe'],
    });
    await once(child, 'spawn');
    const exited = once(child, 'exit');
    t.teardown(async () => {
      child.kill('SIGKILL');
      await exited;
    });
  };
  /** Starts a waiting shell that has the name and the argument of another program. */
  const imitate = (name: string, argument: string) => {
    const program = join(mkdtempSync(join(root, 'bin')), name);
    symlinkSync('/bin/sh', program);
    return start(program, '-c', 'read line', argument);
  };
  const check = (setUp = 'true', directories = [stateDir, runDir]) =>
    execFileSync(
      'unshare',
      ['--net', 'sh', '-c', `${setUp} || exit\n${REBOOT_CHECK}`, 'sh', ...directories],
      {
        encoding: 'utf8',
        // npm's PATH has another program that is named nft.
        env: { PATH: '/usr/sbin:/usr/bin:/sbin:/bin' },
      },
    );
  return { stateDir, runDir, logs, start, imitate, check };
}

test('the processes and rules of later releases, and those of another state directory, pass', async (t) => {
  const { runDir, logs, start, imitate, check } = host(t);
  // The log helper and the proxy's launcher are the same binary, so one process stands for both.
  await start(LOGGER, 'to', `0,1,0,0,${logs}`, join(runDir, 'proxy/proxy.log'));
  await imitate('containerd', join(runDir, 'containerd/config.toml'));
  await imitate('shoal-logger', `0,1,/other${logs}`);
  const table = "nft 'add table ip swi; add map ip swi ports { type mark : mark; }'";
  t.is(check(`${table} && ip rule add fwmark 0x54 lookup 21335`), '');
  t.is(check('true', [runDir, runDir]), '', 'one directory for both purposes');
});

test('the containerd and the log helpers of 0.1.0 require a reboot', async (t) => {
  const { stateDir, runDir, logs, imitate, check } = host(t);
  await imitate('shoal-logger', `0,1,${logs}`);
  t.regex(check(), /\(running containers\)/);
  await imitate('containerd', join(stateDir, 'containerd/config.toml'));
  await t.throwsAsync(checkHostFormat({ stateDir: `${stateDir}/`, runDir }), {
    code: 'failed-precondition',
    message: /has not rebooted .*\(containerd, running containers\).*reboot the host first$/,
  });
});

test('the HTTP proxy of 0.2.0 requires a reboot', async (t) => {
  const { runDir, imitate, check } = host(t);
  await imitate('shoal-proxy', join(runDir, 'proxy/proxy.log'));
  t.regex(check(), /Shoal 0\.2\.0.*\(HTTP proxy\)/);
});

test('the host networks of 0.1.0 require a reboot, also after their conversion', (t) => {
  const { check } = host(t);
  for (const setUp of [
    "nft 'add table ip swi; add map ip swi pub { type inet_proto . inet_service : verdict; }'",
    'ip rule add pref 32765 fwmark 0x53 lookup 21335 protocol kernel',
  ]) {
    t.regex(check(setUp), /\(overlay networks\)/);
  }
});
