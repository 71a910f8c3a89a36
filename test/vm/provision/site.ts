// A service with one task on each server, and the checks that its requests cross the kernel's WireGuard.
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { copyFile, mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { addressOf, on, run, type Server, servers, shoal, waitFor } from '../servers.ts';

export const SERVERS: readonly Server[] = ['s1', 's2'];

const DEVICE = 'wg-shoal-mesh';
const PAYLOAD_BYTES = 2 ** 20;
/** Each service runs on one server, so a request to the other server's port must cross the mesh. */
const portOf = (server: Server) => `808${server.slice(1)}`;
const otherThan = (server: Server): Server => (server === 's1' ? 's2' : 's1');

const DOCKERFILE = `FROM scratch
COPY busybox /
COPY payload /www/
CMD ["/busybox", "httpd", "-f", "-h", "/www"]
`;

/** Builds the site's image in the cluster, and deploys it. */
export async function deploySite(work: string): Promise<void> {
  const directory = join(work, 'site');
  await mkdir(directory, { recursive: true });
  await copyFile(await run('sh', '-c', 'command -v busybox'), join(directory, 'busybox'));
  await writeFile(join(directory, 'payload'), randomBytes(PAYLOAD_BYTES));
  await writeFile(join(directory, 'Dockerfile'), DOCKERFILE);
  const services = SERVERS.map((server) => [
    server,
    {
      build: '.',
      init: true,
      ports: [`${portOf(server)}:80`],
      deploy: { placement: { constraints: [`node.hostname==${server}`] } },
    },
  ]);
  const file = join(directory, 'compose.yaml');
  await writeFile(file, JSON.stringify({ services: Object.fromEntries(services) }));
  await shoal('stack', 'deploy', '-c', file, 'site');
}

/** Returns the public key of a server's mesh device. */
export const meshKey = (server: Server) => on(server, `wg show ${DEVICE} public-key`);

/** Waits until the mesh has converged, and checks that each server reaches the other's task through a kernel device. */
export async function checkMesh(): Promise<void> {
  // A request can succeed before the nodes have reported their paths, and fail again while they do.
  for (const server of SERVERS) {
    const other = otherThan(server);
    const path = new RegExp(`^ok +mesh +${other}: direct to ${addressOf(other)}, last hand`, 'm');
    await waitFor(`${server} to reach the task on ${other}`, () => download(server));
    await waitFor(`shoal doctor on ${server}`, async () => {
      assert.match(await shoal('-H', `ssh://root@${addressOf(server)}`, 'doctor'), path);
      return true;
    });
  }
  for (const server of SERVERS) {
    // A device of wireguard-go has the kind "tun".
    const [link] = JSON.parse(await on(server, `ip -details -json link show ${DEVICE}`));
    assert.equal(link.linkinfo.info_kind, 'wireguard');

    const key = await meshKey(otherThan(server));
    const before = await peerValue(server, key, 'transfer');
    assert.equal(await download(server), PAYLOAD_BYTES);
    const receivedBytes = (await peerValue(server, key, 'transfer')) - before;
    assert.ok(receivedBytes > PAYLOAD_BYTES, `only ${receivedBytes} bytes crossed ${DEVICE}`);
    assert.ok((await peerValue(server, key, 'latest-handshakes')) > 0, 'no handshake');
  }
}

/** Downloads the payload of the other server's task through `server`, and returns its size. */
async function download(server: Server): Promise<number> {
  const url = `http://${addressOf(server)}:${portOf(otherThan(server))}/payload`;
  const flags = ['-fsS', '-m60', '--noproxy', '*', '-o/dev/null', '-w%{size_download}'];
  return Number(await servers('client', 'curl', '-q', ...flags, url));
}

/** Returns the first number in a peer's line of `wg show`. For `transfer`, that is the number of received bytes. */
async function peerValue(server: Server, key: string, field: string): Promise<number> {
  const lines = (await on(server, `wg show ${DEVICE} ${field}`)).split('\n');
  return Number(lines.find((line) => line.startsWith(key))?.split('\t')[1]);
}
