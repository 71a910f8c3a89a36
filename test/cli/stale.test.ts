import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import test from 'ava';
import { ShoalError } from '../../shared/errors.ts';
import { CLI } from '../support/cli.ts';
import { EngineHost } from '../support/engine-host.ts';

test('--stale reads state without a leader, and only list commands accept it', async (t) => {
  const host = await EngineHost.start();
  t.teardown(() => host.close());
  host.consensus.barrierError = new ShoalError('unavailable', 'no leader');
  const shoal = (...args: string[]) =>
    promisify(execFile)(process.execPath, [CLI, '--host', `unix://${host.socketPath}`, ...args]);
  const { stdout } = await shoal('network', 'ls', '--stale');
  t.regex(stdout, /ingress/);
  const services = await shoal('service', 'ls', '--stale');
  t.regex(services.stdout, /^ID/);
  t.regex(services.stderr, /may have stopped/);
  await t.throwsAsync(shoal('network', 'ls'), { message: /no leader/ });
  await t.throwsAsync(shoal('network', 'create', 'x', '--stale'), {
    message: /only list commands/,
  });
});
