/**
 * Usage: node test/bench/ssh-latency.ts [SOCKET]
 * Compares `shoal service ls` over SSH with `ssh HOST true`, on a link with a round trip of 100 ms. It uses the manager at
 * SOCKET, or an in-memory manager. Run it as root, after `deploy/setup.sh --test`.
 */
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { EngineHost } from '../support/engine-host.ts';
import { SshFixture } from '../support/sshd.ts';

const run = promisify(execFile);
const ROOT = fileURLToPath(new URL('../../', import.meta.url));
const ONE_WAY_MS = 50;
const ROUNDS = 9;

function forwardDelayed(from: Socket, to: Socket): void {
  from.on('data', (chunk) => setTimeout(() => to.write(chunk), ONE_WAY_MS));
  from.on('end', () => setTimeout(() => to.end(), ONE_WAY_MS));
  from.on('error', () => to.destroy());
}

// Without a current build, `shoal` would run the sources, which start more slowly than the installed package.
await run('bash', ['-c', '. deploy/common.sh && need_node && find_build && update_build'], {
  cwd: ROOT,
});
const [, , given] = process.argv;
const host = given === undefined ? await EngineHost.start() : undefined;
const fixture = await SshFixture.create();
try {
  const sshd = await fixture.serveSocket(given ?? host?.socketPath ?? '');
  const options = { allowHalfOpen: true, noDelay: true };
  const link = createServer(options, (client) => {
    const server = connect({ ...options, host: '127.0.0.1', port: sshd.port });
    forwardDelayed(client, server);
    forwardDelayed(server, client);
  });
  await once(link.listen(0, '127.0.0.1').unref(), 'listening');
  const url = `ssh://root@127.0.0.1:${(link.address() as AddressInfo).port}`;
  const seconds = async (program: string, ...args: string[]) => {
    const started = performance.now();
    await run(program, args, { env: fixture.env });
    return (performance.now() - started) / 1_000;
  };
  const [ssh, shoal]: [number[], number[]] = [[], []];
  for (let round = 0; round < ROUNDS; round++) {
    ssh.push(await seconds('ssh', url, 'true'));
    shoal.push(await seconds(`${ROOT}deploy/shoal`, '-H', url, 'service', 'ls'));
  }
  const summary = (times: number[]) => {
    const sorted = times.toSorted((a, b) => a - b);
    return { minimum: sorted[0] ?? 0, median: sorted[ROUNDS >> 1] ?? 0 };
  };
  const [base, own] = [summary(ssh), summary(shoal)];
  for (const kind of ['median', 'minimum'] as const) {
    const [a, b, extra] = [base[kind], own[kind], own[kind] - base[kind]].map((s) => s.toFixed(2));
    console.log(`${kind}: ssh true ${a} s, shoal service ls ${b} s, difference ${extra} s`);
  }
} finally {
  await fixture.close();
  await host?.close();
}
