import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test from 'ava';
import { imageOfCall } from '../../../cli/engine/registry-login.ts';
import { registryLogins } from '../../../cli/image/io/registry-logins.ts';
import { registryOf } from '../../../shared/docker/login.ts';

test('the registry of an image has the same name as in docker login', (t) => {
  const hub = 'https://index.docker.io/v1/';
  for (const [image, registry] of [
    ['web:1', hub],
    ['team/web', hub],
    ['docker.io/team/web', hub],
    ['index.docker.io/team/web', hub],
    ['Registry/web', 'Registry'],
    ['registry.example/web:1', 'registry.example'],
    ['localhost:5000/web', 'localhost:5000'],
  ] as const) {
    t.is(registryOf(image), registry, image);
  }
});

test('requests that refer to an image are recognized by their path and body', (t) => {
  const body = { TaskTemplate: { ContainerSpec: { Image: 'a/b:1' } } };
  t.is(imageOfCall('/distribution/a/b:1/json', undefined), 'a/b:1');
  t.is(imageOfCall('/distribution/a/b:1/json?lookup=digest', undefined), 'a/b:1');
  t.is(imageOfCall('/images/a/b:1/signatures', undefined), 'a/b:1');
  t.is(imageOfCall('/images/a/b:1/verify', undefined), 'a/b:1');
  t.is(imageOfCall('/services/create', body), 'a/b:1');
  t.is(imageOfCall('/services/x/update?version=3', body), 'a/b:1');
  t.is(imageOfCall('/networks/create', {}), undefined);
});

test.serial('credentials are sent only for images of their registry', async (t) => {
  const folder = await mkdtemp(join(tmpdir(), 'shoal-login-'));
  const before = process.env.DOCKER_CONFIG;
  t.teardown(async () => {
    if (before === undefined) delete process.env.DOCKER_CONFIG;
    else process.env.DOCKER_CONFIG = before;
    await rm(folder, { recursive: true });
  });
  process.env.DOCKER_CONFIG = folder;
  t.is(await (await registryLogins())('registry.example/web'), undefined);
  const auths = { 'registry.example': { auth: Buffer.from('ann:pw').toString('base64') } };
  await writeFile(join(folder, 'config.json'), JSON.stringify({ auths }));
  const loginOf = await registryLogins();
  const header = (await loginOf('registry.example/web')) ?? '';
  t.deepEqual(JSON.parse(Buffer.from(header, 'base64url').toString()), {
    ...auths['registry.example'],
    serveraddress: 'registry.example',
  });
  t.is(await loginOf('other.example/web'), undefined);
  await writeFile(join(folder, 'config.json'), '{"auths": {"a.example": {"auth": hush}}}');
  const { message } = await t.throwsAsync(registryLogins());
  t.is(message, `${join(folder, 'config.json')} is not valid JSON`);
});

test.serial(
  'invalid output from a credential helper causes an error that names it but omits the output',
  async (t) => {
    const folder = await mkdtemp(join(tmpdir(), 'shoal-login-'));
    const { DOCKER_CONFIG: before, PATH: path } = process.env;
    t.teardown(async () => {
      if (before === undefined) delete process.env.DOCKER_CONFIG;
      else process.env.DOCKER_CONFIG = before;
      process.env.PATH = path;
      await rm(folder, { recursive: true });
    });
    process.env.DOCKER_CONFIG = folder;
    process.env.PATH = `${folder}:${path}`;
    await writeFile(join(folder, 'config.json'), '{"credsStore": "odd"}');
    const helper = join(folder, 'docker-credential-odd');
    await writeFile(helper, '#!/bin/sh\ncat >/dev/null; echo hush\n', { mode: 0o755 });
    const loginOf = await registryLogins();
    await t.throwsAsync(loginOf('registry.example/web'), {
      message: 'docker-credential-odd returned invalid JSON',
    });
  },
);
