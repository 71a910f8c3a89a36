import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import test from 'ava';
import { requireContext, writeContext } from '../../../cli/engine/io/contexts.ts';
import { certificatesOf } from '../../support/certificates.ts';
import { CLI } from '../../support/cli.ts';

test("node rm reaches another manager with the context's TLS files", async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'shoal-remove-'));
  t.teardown(() => rmSync(directory, { recursive: true }));
  const { authority, leaf } = certificatesOf('localhost');
  const nodes = ['h1', 'h2'].map((ID) => ({
    ID,
    Version: { Index: 1 },
    Spec: { Role: 'manager' },
    Description: { Hostname: ID },
    // A node that is down needs no drain.
    Status: { State: 'down' },
    ManagerStatus: { Reachability: 'reachable' },
  }));
  const writes: string[] = [];
  const serve = async (NodeID: string) => {
    const bodies: Record<string, unknown> = {
      '/info': { Swarm: { NodeID } },
      '/nodes': nodes,
      '/cluster/volume-locations': [],
      '/cluster/maintenance': {
        Previews: [{ Loss: { Data: [{ Kind: 'path', Name: '/srv/db' }] } }],
      },
      '/nodes/h1': { ...nodes[0], ManagerStatus: undefined },
    };
    const tls = { ...leaf, ca: authority.cert, requestCert: true };
    const server = createServer(tls, ({ method, url = '' }, response) => {
      const path = url.replace(/^\/v[\d.]+|\?.*/g, '');
      if (method === 'POST' || method === 'DELETE') writes.push(`${NodeID} ${method} ${path}`);
      response.setHeader('swarm', 'active/manager').end(JSON.stringify(bodies[path] ?? {}));
    });
    await once(server.listen(0, 'localhost'), 'listening');
    t.teardown(() => server.close().closeAllConnections());
    return `tcp://localhost:${(server.address() as AddressInfo).port}`;
  };
  const addresses = [await serve('h1'), await serve('h2')];
  await writeContext('prod', addresses, directory);
  const { tlsDirectory } = requireContext('prod', directory);
  mkdirSync(tlsDirectory, { recursive: true });
  for (const [name, pem] of Object.entries({ ca: authority.cert, ...leaf }))
    writeFileSync(join(tlsDirectory, `${name}.pem`), pem);

  const env = { DOCKER_CONFIG: directory, DOCKER_CONTEXT: 'prod' };
  const args = [CLI, 'node', 'rm', '--force', 'h1'];
  const { stderr } = await promisify(execFile)(process.execPath, args, { env });
  t.regex(stderr, /gives up the data on h1:\n {2}host path \/srv\/db/);
  t.deepEqual(writes, [
    'h2 POST /cluster/maintenance',
    'h2 POST /nodes/h1/update',
    'h2 DELETE /nodes/h1',
  ]);
  t.deepEqual(requireContext('prod', directory).managers, addresses.slice(1));
});
