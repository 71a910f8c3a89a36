import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import test from 'ava';
import { CLI } from '../../support/cli.ts';
import { EngineHost } from '../../support/engine-host.ts';

test('SIGTERM ends stack deploy during a build, and cancels the build', async (t) => {
  const host = await EngineHost.start();
  t.teardown(() => host.close());
  const started = Promise.withResolvers<AbortSignal>();
  host.builder.work = async (_request, _onEvent, signal) => {
    started.resolve(signal);
    await once(signal, 'abort');
    throw signal.reason;
  };
  await writeFile(join(host.folder, 'Dockerfile'), 'FROM scratch\n');
  await writeFile(join(host.folder, 'compose.yaml'), 'services: {web: {build: .}}');
  const args = [CLI, '--host', `unix://${host.socketPath}`, 'stack', 'deploy', 'shop'];
  const child = spawn(process.execPath, args, {
    cwd: host.folder,
    env: { DOCKER_CONFIG: host.folder },
  });
  const output = text(child.stderr);
  const cancelled = once(await started.promise, 'abort');
  child.kill('SIGTERM');
  t.deepEqual(await once(child, 'exit'), [130, null]);
  t.regex(await output, /shoal: interrupted/);
  await cancelled;
});
