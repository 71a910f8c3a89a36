import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import test from 'ava';
import { ShoalError } from '../../shared/errors.ts';
import { CLI } from '../support/cli.ts';
import { EngineHost } from '../support/engine-host.ts';

test('service logs exits with an error if the logs are incomplete', async (t) => {
  const host = await EngineHost.start();
  t.teardown(() => host.close());
  const shoal = (...args: string[]) =>
    promisify(execFile)(process.execPath, [CLI, '--host', `unix://${host.socketPath}`, ...args]);
  await shoal('service', 'create', '--name', 'web', 'web:1');
  await shoal('service', 'logs', 'web');
  host.logsEnd = new ShoalError('unknown-outcome', 'warning: incomplete log stream. node x');
  const error = (await t.throwsAsync(shoal('service', 'logs', 'web'))) as Error & { code?: number };
  t.is(error.code, 1);
  t.regex(error.message, /Error grabbing logs: .* incomplete log stream/);
});
