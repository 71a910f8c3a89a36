import { randomInt } from 'node:crypto';
import { createServer, type Server } from 'node:net';

/**
 * Test ports are below Linux's ephemeral range (net.ipv4.ip_local_port_range starts at 32768). They are divided into
 * blocks, because test files run in parallel and each reserves its own blocks.
 */
const FROM = 10_000;
const BLOCK = 100;
const BLOCKS = 220;
let block: Promise<number> | undefined;
let given = 0;

/**
 * Returns a free TCP port on 127.0.0.1, for servers that need their port before they listen or that listen on it again
 * later. An ephemeral port would not do, because the kernel could assign it to another listener or a client in the
 * meantime.
 */
export async function freePort(): Promise<number> {
  for (;;) {
    // No port is given twice, because its first user may not be listening yet.
    const offset = (given++ % (BLOCK - 1)) + 1;
    if (offset === 1 || block === undefined) block = takeBlock();
    const port = (await block) + offset;
    const server = createServer();
    if (!(await listens(server, port))) continue;
    await new Promise((resolve) => server.close(resolve));
    return port;
  }
}

/** Reserves a block by listening on its first port until this process exits. */
async function takeBlock(): Promise<number> {
  for (;;) {
    const first = FROM + BLOCK * randomInt(BLOCKS);
    if (await listens(createServer().unref(), first)) return first;
  }
}

function listens(server: Server, port: number): Promise<boolean> {
  const { promise, resolve } = Promise.withResolvers<boolean>();
  server.once('error', () => resolve(false));
  server.listen(port, '127.0.0.1', () => resolve(true));
  return promise;
}
