import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { createServer, type IncomingMessage } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';

const run = promisify(execFile);

export type Sent = Readonly<{ path: string; body: Readonly<Record<string, unknown>> }>;

/**
 * Returns the requests that `docker stack deploy` sends to a cluster that has no stacks but has every external network,
 * secret and config. Throws the CLI's error if it rejects the file.
 */
export async function sentByDocker(
  folder: string,
  files: readonly string[],
  stack: string,
  env: Readonly<Record<string, string>> = {},
): Promise<readonly Sent[]> {
  const sent: Sent[] = [];
  const server = createServer(async (request, response) => {
    const url = new URL(request.url ?? '', 'http://docker');
    const path = url.pathname.replace(/^\/v[\d.]+/, '');
    const isWrite = request.method === 'POST';
    if (isWrite) sent.push({ path, body: JSON.parse(await textOf(request)) });
    const answer = isWrite
      ? { ID: `id${sent.length}`, Id: `id${sent.length}` }
      : answerTo(path, url);
    response.writeHead(answer === undefined ? 404 : isWrite ? 201 : 200, {
      'content-type': 'application/json',
      'api-version': '1.49',
      ostype: 'linux',
    });
    response.end(JSON.stringify(answer ?? { message: `${path} not found` }));
  });
  const own = await mkdtemp(join(tmpdir(), 'shoal-stock-'));
  const socket = join(own, 'docker.sock');
  server.listen(socket);
  await once(server, 'listening');
  try {
    const args = files.flatMap((file) => ['-c', file]);
    await run(
      'docker',
      ['-H', `unix://${socket}`, 'stack', 'deploy', '--resolve-image', 'never', ...args, stack],
      { cwd: folder, env: { PATH: process.env.PATH, HOME: own, ...env } },
    );
  } finally {
    server.closeAllConnections();
    server.close();
    await rm(own, { recursive: true });
  }
  return sent;
}

function answerTo(path: string, url: URL): unknown {
  if (path === '/_ping') return 'OK';
  if (path === '/info') return { Swarm: { LocalNodeState: 'active', ControlAvailable: true } };
  const named = Object.keys(JSON.parse(url.searchParams.get('filters') ?? '{}').name ?? {});
  if (/^\/(secrets|configs)$/.test(path)) {
    return named.map((Name) => ({ ID: `id-${Name}`, Spec: { Name } }));
  }
  if (/^\/(services|networks)$/.test(path)) return [];
  const network = /^\/networks\/(.+)$/.exec(path)?.[1];
  return network && { Id: network, Name: network, Scope: 'swarm' };
}

async function textOf(request: IncomingMessage): Promise<string> {
  const parts: Buffer[] = [];
  for await (const part of request) parts.push(part as Buffer);
  return Buffer.concat(parts).toString() || '{}';
}
