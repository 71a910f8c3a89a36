/**
 * Usage: node test/bench/ssh-latency.ts
 * Counts the round trips of commands over SSH to an in-memory manager, from their durations with and without a delay on
 * the link. Run it as root, after `deploy/setup.sh --test`.
 */

import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { EngineHost } from '../support/engine-host.ts';
import { SshFixture } from '../support/sshd.ts';
import { median } from './scale/measure.ts';

const run = promisify(execFile);
const ROOT = fileURLToPath(new URL('../../', import.meta.url));
const ROUND_TRIP_MS = 200;
const ROUNDS = 3;
const COMPOSE_FILE = `name: shop
services:
  web: {image: "web:1", ports: ["8080:80"], x-http: {host: shop.test, port: 80}}
  db: {image: "db:1", volumes: ["data:/data"]}
volumes: {data: {}}
`;

let oneWayMs = 0;

function forwardDelayed(from: Socket, to: Socket): void {
  from.on('data', (chunk) => setTimeout(() => to.write(chunk), oneWayMs));
  from.on('end', () => setTimeout(() => to.end(), oneWayMs));
  from.on('error', () => to.destroy());
}

// Without a current build, `shoal` would run the sources, which start more slowly than the installed package.
await run('bash', ['-c', '. deploy/common.sh && need_node && find_build && update_build'], {
  cwd: ROOT,
});
const host = await EngineHost.start();
const fixture = await SshFixture.create();
try {
  const sshd = await fixture.serveSocket(host.socketPath);
  const options = { allowHalfOpen: true, noDelay: true };
  const link = createServer(options, (client) => {
    const server = connect({ ...options, host: '127.0.0.1', port: sshd.port });
    forwardDelayed(client, server);
    forwardDelayed(server, client);
  });
  await once(link.listen(0, '127.0.0.1').unref(), 'listening');
  const url = `ssh://root@127.0.0.1:${(link.address() as AddressInfo).port}`;
  await writeFile(join(host.folder, 'compose.yaml'), COMPOSE_FILE);
  const elapsedMs = async (delayMs: number, [program = '', ...args]: readonly string[]) => {
    oneWayMs = delayMs / 2;
    const startMs = performance.now();
    await run(program, args, { env: fixture.env, cwd: host.folder });
    return performance.now() - startMs;
  };
  const shoal = [`${ROOT}deploy/shoal`, '-H', url];
  const deploy = [...shoal, 'deploy', '--resolve-image', 'never'];
  await elapsedMs(0, deploy);
  for (const [title, command] of [
    ['ssh HOST true', ['ssh', url, 'true']],
    ['shoal status', [...shoal, 'status']],
    ['shoal deploy without a change', deploy],
  ] as const) {
    const trips: number[] = [];
    for (let round = 0; round < ROUNDS; round++) {
      const addedMs = (await elapsedMs(ROUND_TRIP_MS, command)) - (await elapsedMs(0, command));
      trips.push(addedMs / ROUND_TRIP_MS);
    }
    const all = trips.map((count) => count.toFixed(1)).join(', ');
    console.log(`${title}: ${median(trips).toFixed(1)} round trips (${all})`);
  }
} finally {
  await fixture.close();
  await host.close();
}
