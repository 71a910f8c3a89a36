// Debian's docker-registry on loopback.
import { spawn } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createServer, request } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import type { FakeRegistry } from './fake-registry.ts';
import { freePort } from './ports.ts';
import { testProgram } from './programs.ts';

export async function startDockerRegistry(): Promise<{ host: string; stop: () => void }> {
  const folder = mkdtempSync(join(tmpdir(), 'shoal-reg-'));
  const host = `127.0.0.1:${await freePort()}`;
  const config = `version: 0.1\nlog: {level: error, accesslog: {disabled: true}}\nstorage: {filesystem: {rootdirectory: ${folder}/data}}\nhttp: {addr: "${host}"}\n`;
  writeFileSync(join(folder, 'config.yml'), config);
  const child = spawn(testProgram('docker-registry'), ['serve', join(folder, 'config.yml')], {
    stdio: 'ignore',
  });
  const stop = () => {
    child.kill('SIGKILL');
    rmSync(folder, { recursive: true, force: true });
  };
  const answers = () =>
    fetch(`http://${host}/v2/`).then(
      ({ ok }) => ok,
      () => false,
    );
  for (let tries = 0; !(await answers()); tries += 1) {
    if (tries === 1_500) {
      stop();
      throw new Error('docker-registry does not start');
    }
    await delay(50);
  }
  return { host, stop };
}

/** Uploads all blobs and manifests of `source` to a repository, such as `http://HOST/v2/team/web`. */
export async function uploadImages(source: FakeRegistry, repository: string): Promise<void> {
  const put = async (url: string, data: Buffer, type: string) => {
    const body = new Uint8Array(data);
    const { status } = await fetch(url, { method: 'PUT', headers: { 'content-type': type }, body });
    if (status !== 201) throw new Error(`PUT ${url}: status ${status}`);
  };
  for (const [digest, data] of source.blobs) {
    const { headers } = await fetch(`${repository}/blobs/uploads/`, { method: 'POST' });
    await put(`${headers.get('location')}&digest=${digest}`, data, 'application/octet-stream');
  }
  for (const [name, { type, body }] of source.manifests)
    await put(`${repository}/manifests/${name}`, body, type);
}

/** Starts a proxy for a registry on `address`. `log` receives `METHOD path` for each request. */
export async function startCountingProxy(
  registry: string,
  address: string,
): Promise<{ host: string; log: string[]; stop: () => void }> {
  const log: string[] = [];
  const server = createServer((incoming, response) => {
    const { method, url, headers } = incoming;
    log.push(`${method} ${url}`);
    const outgoing = request(`http://${registry}${url}`, { method, headers }, (reply) =>
      reply.pipe(response.writeHead(reply.statusCode ?? 502, reply.headers)),
    );
    incoming.pipe(outgoing).on('error', (error) => response.destroy(error));
  });
  await new Promise<void>((done) => server.listen(0, address, done));
  const stop = () => server.close().closeAllConnections();
  return { host: `${address}:${(server.address() as AddressInfo).port}`, log, stop };
}
