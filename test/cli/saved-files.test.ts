// Tests files with Windows encodings and line endings, through both the shoal command and the Engine API.

import { execFile } from 'node:child_process';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { request } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import test from 'ava';
import { CLI } from '../support/cli.ts';
import { EngineHost } from '../support/engine-host.ts';

test('env files, Compose files and JSON bodies are read with a byte order mark and CRLF', async (t) => {
  const host = await EngineHost.start();
  const folder = await mkdtemp(join(tmpdir(), 'shoal-saved-'));
  t.teardown(async () => {
    await host.close();
    await rm(folder, { recursive: true });
  });
  const file = join(folder, 'file');
  const socket = `unix://${host.socketPath}`;
  const shoal = (...args: string[]) =>
    promisify(execFile)(process.execPath, [CLI, '--host', socket, ...args]);

  await writeFile(file, '\uFEFFA=1\r\nB=two words\r\n');
  await shoal('service', 'create', '-d', '--name', 'web', '--env-file', file, '-e', 'C=3', 'web:1');
  const { stdout } = await shoal('service', 'ls', '--format', 'json');
  const [service] = JSON.parse(stdout);
  t.deepEqual(service.Spec.TaskTemplate.ContainerSpec.Env, ['A=1', 'B=two words', 'C=3']);

  const compose = '\uFEFFservices:\r\n  web: {x-autoscale: {max: 5}}\r\n';
  await writeFile(file, Buffer.from(compose, 'utf16le'));
  t.regex((await shoal('compose', 'autoscale', file)).stdout, /autoscale\.max: "5"/);

  await writeFile(file, Buffer.from('\uFEFFservices:\r\n  api: {image: "api:1"}\r\n', 'utf16le'));
  await shoal('stack', 'deploy', '-d', '--resolve-image', 'never', '-c', file, 'shop');
  t.regex((await shoal('stack', 'services', 'shop')).stdout, /shop_api +replicated +\S+ +api:1/);

  const answer = await fetchOn(host, Buffer.from('\uFEFF{"Name":"net","Driver":"overlay"}\r\n'));
  t.is(answer, 201);
  t.is(
    await fetchOn(host, Buffer.from('{"Name":"\u00ef\u00f0\u00e8\u00e2\u00e5\u00f2"}', 'latin1')),
    400,
  );

  await writeFile(file, 'SWMTKN', 'utf16le');
  await t.throwsAsync(shoal('node', 'join', '--token-file', file, 'h1:2377'), {
    message: /file cannot be read: the file is not UTF-8 text: save it as UTF-8/,
  });
});

/** Sends a network create request with this body and returns the HTTP status. */
function fetchOn(host: EngineHost, body: Uint8Array): Promise<number | undefined> {
  return new Promise((resolve, reject) => {
    const headers = { 'content-type': 'application/json', 'content-length': body.length };
    request(
      { socketPath: host.socketPath, method: 'POST', path: '/networks/create', headers },
      (response) => resolve(response.resume().statusCode),
    )
      .on('error', reject)
      .end(body);
  });
}
