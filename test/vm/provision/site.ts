// A service with one task on each server, and the checks that its requests cross the kernel's WireGuard.
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { copyFile, mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { addressOf, on, run, SERVERS, type Server, servers, shoal, waitFor } from './servers.ts';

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

/** Checks that each server reaches the other's task through a kernel device, and that `shoal doctor` agrees. */
export async function checkMesh(): Promise<void> {
  for (const server of SERVERS) {
    const other = otherThan(server);
    const url = `http://${addressOf(server)}:${portOf(other)}/payload`;
    const curl = ['curl', '-qfsS', '-m60', '--noproxy', '*', '-o/dev/null', '-w%{size_download}'];
    const download = () => servers('client', ...curl, url);
    await waitFor(`${server} to reach the task on ${other}`, download);
    // A device of wireguard-go has the kind "tun".
    const [link] = JSON.parse(await on(server, `ip -details -json link show ${DEVICE}`));
    assert.equal(link.linkinfo.info_kind, 'wireguard');

    const key = await meshKey(other);
    const before = await peerValue(server, key, 'transfer');
    assert.equal(Number(await download()), PAYLOAD_BYTES);
    const receivedBytes = (await peerValue(server, key, 'transfer')) - before;
    assert.ok(receivedBytes > PAYLOAD_BYTES, `only ${receivedBytes} bytes crossed ${DEVICE}`);
    assert.ok((await peerValue(server, key, 'latest-handshakes')) > 0, 'no handshake');

    const path = new RegExp(`^ok +mesh +${other}: direct to ${addressOf(other)}, last hand`, 'm');
    await waitFor(`shoal doctor on ${server}`, async () => {
      assert.match(await shoal('-H', `ssh://root@${addressOf(server)}`, 'doctor'), path);
      return true;
    });
  }
}

/** Returns the first number in a peer's line of `wg show`. For `transfer`, that is the number of received bytes. */
async function peerValue(server: Server, key: string, field: string): Promise<number> {
  const lines = (await on(server, `wg show ${DEVICE} ${field}`)).split('\n');
  return Number(lines.find((line) => line.startsWith(key))?.split('\t')[1]);
}
