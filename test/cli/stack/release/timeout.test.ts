// Tests `shoal stack deploy --timeout` with a daemon that is lost while the command waits for its release.
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, writeFile } from 'node:fs/promises';
import { connect, createServer, type Socket } from 'node:net';
import { join } from 'node:path';
import test from 'ava';
import { CLI } from '../../../support/cli.ts';
import { type Docker, EngineHost } from '../../../support/engine-host.ts';

let host: EngineHost;
test.before(async () => {
  host = await EngineHost.start();
});
test.after.always(() => host?.close());

/** Forwards a socket to the daemon. `exit` closes the socket, and after `hang` its connections stay open without responses. */
async function startRelay(path: string) {
  const sockets = new Set<Socket>();
  let isHanging = false;
  const server = createServer((client) => {
    const daemon = connect(host.socketPath);
    for (const socket of [client, daemon]) sockets.add(socket.on('error', () => client.destroy()));
    if (!isHanging) client.pipe(daemon).pipe(client);
  });
  await once(server.listen(path), 'listening');
  return {
    hang(): void {
      isHanging = true;
      for (const socket of sockets) socket.unpipe();
    },
    exit(): void {
      server.close();
      for (const socket of sockets) socket.destroy();
    },
  };
}

for (const fault of ['exit', 'hang'] as const) {
  test(`a deployment ends after its timeout with an unknown result if the daemon ${fault}s`, async (t) => {
    const cwd = await mkdtemp(join(host.folder, 'project-'));
    const socketPath = join(cwd, 'relay.sock');
    const relay = await startRelay(socketPath);
    t.teardown(relay.exit);
    // The monitor period keeps the release open, and the volume makes the command check the files afterwards.
    const service = '{image: db, volumes: ["rows:/data"], deploy: {update_config: {monitor: 1m}}}';
    await writeFile(join(cwd, 'compose.yaml'), `{services: {db: ${service}}, volumes: {rows: {}}}`);
    const env = { ...process.env, DOCKER_HOST: `unix://${socketPath}`, DOCKER_CONFIG: cwd };
    const args = [CLI, 'stack', 'deploy', '--resolve-image=never', '--timeout=3s', fault];
    const { code, stderr } = await new Promise<Docker>((resolve) => {
      const child = execFile(process.execPath, args, { cwd, env }, (error, stdout, stderr) =>
        resolve({ code: Number(error?.code ?? 0), stdout, stderr }),
      );
      t.teardown(() => void child.kill());
      child.stdout?.on('data', (text) => {
        if (String(text).includes('Creating service')) relay[fault]();
      });
    });
    t.is(code, 1);
    t.regex(
      stderr,
      new RegExp(
        `timed out waiting for release 1 .*\\nThe result is unknown.* "shoal stack history ${fault}"`,
      ),
    );
  });
}
