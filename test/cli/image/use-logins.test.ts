// Deploys images from registries on loopback, with the real control plane and the real registry client.
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { registryAuth } from '../../../agent/api/engine/images/registry-auth.ts';
import { Repository } from '../../../agent/image/io/registry.ts';
import type { RegistryAuth } from '../../../agent/image/types.ts';
import { updateAction } from '../../../manager/store/tables.ts';
import { parseReference } from '../../../shared/docker/reference.ts';
import { EngineHost } from '../../support/engine-host.ts';
import { FakeRegistry, refuse } from '../../support/fake-registry.ts';
import { runCommand } from '../../support/run-command.ts';

const basic = (user: string) => Buffer.from(`${user}:password`).toString('base64');

/** Starts a registry whose repository `private` requires a login. */
async function startRegistry(t: ExecutionContext): Promise<string> {
  const registry = await new FakeRegistry().start();
  t.teardown(() => registry.stop());
  for (const tag of ['1', '2', '3']) registry.image(tag, [], { Cmd: [tag] });
  registry.fault = ({ url = '', headers }, response) => {
    const isKnown = ['ann', 'bob'].some((user) => headers.authorization === `Basic ${basic(user)}`);
    if (isKnown || !url.startsWith('/v2/private/')) return false;
    const challenge = { 'www-authenticate': 'Basic realm="test"' };
    return refuse(response, 401, 'UNAUTHORIZED', 'authentication required', challenge);
  };
  return registry.host;
}

async function start(t: ExecutionContext) {
  const host = await EngineHost.start();
  t.teardown(() => host.close());
  const [registry, other] = [await startRegistry(t), await startRegistry(t)];
  host.images.resolve = async (name: string, auth?: RegistryAuth) => {
    const repository = new Repository(parseReference(name), auth, {});
    const { mediaType, digest, size } = await repository.descriptor(AbortSignal.timeout(60_000));
    return { mediaType, digest, sizeBytes: size, platforms: [] };
  };
  process.env.DOCKER_CONFIG = host.folder;
  const shoal = async (line: string) =>
    (await runCommand(`unix://${host.socketPath}`, line.split(' '))).stderr;
  return {
    host,
    registry,
    other,
    shoal,
    logIn(user: string) {
      const auths = { [registry]: { auth: basic(user) }, [other]: { auth: basic(user) } };
      return writeFile(join(host.folder, 'config.json'), JSON.stringify({ auths }));
    },
    async deploy(services: Readonly<Record<string, string>>, flags = '') {
      const file = join(host.folder, 'compose.yaml');
      const deploy = { update_config: { monitor: '1ms' } };
      const entries = Object.entries(services).map(([name, image]) => [name, { image, deploy }]);
      await writeFile(file, JSON.stringify({ services: Object.fromEntries(entries) }));
      return shoal(`stack deploy -y -c ${file} app ${flags}`.trim());
    },
    userOf: (service: string) =>
      registryAuth(host.store.byName('service', service)?.spec?.task?.container?.registryAuth)
        ?.username,
  };
}

test.serial('a deployment sends a login only for a private image, and replaces none', async (t) => {
  const { registry, other, logIn, deploy, userOf } = await start(t);
  const open = `${registry}/public:1`;
  await logIn('ann');
  const notes = await deploy({ web: `${registry}/private:1`, open });
  t.regex(notes, /private:1 requires a login, so your login for 127\S+ is sent/);
  t.notRegex(notes, /public:1 requires/);
  t.deepEqual([userOf('app_web'), userOf('app_open')], ['ann', undefined]);

  await logIn('bob');
  await deploy({ web: `${registry}/private:2`, open: `${registry}/private:2` });
  t.deepEqual([userOf('app_web'), userOf('app_open')], ['ann', 'bob']);
  await deploy({ web: `${registry}/private:3` }, '--with-registry-auth');
  t.is(userOf('app_web'), 'bob');

  // The stored login is for another registry.
  await logIn('ann');
  await deploy({ web: `${other}/private:1` });
  t.is(userOf('app_web'), 'ann');
});

test.serial('service create and service update send a login as a deployment does', async (t) => {
  const { host, registry, logIn, shoal, userOf } = await start(t);
  await logIn('ann');
  await shoal(`service create -d --name a ${registry}/private:1`);
  await shoal(`service create -d --name b --no-with-registry-auth ${registry}/private:1`);
  t.deepEqual([userOf('a'), userOf('b')], ['ann', undefined]);
  await logIn('bob');
  for (const name of ['a', 'b'])
    await shoal(`service update -d --image ${registry}/private:2 ${name}`);
  t.deepEqual([userOf('a'), userOf('b')], ['ann', 'bob']);

  await logIn('rejected');
  await shoal(`service create -d --name c ${registry}/private:1`);
  t.is(userOf('c'), undefined);

  await logIn('ann');
  const node = host.store.get('node', host.self.id) ?? host.self;
  const features = node.description?.features.filter((name) => name !== 'fallback-logins') ?? [];
  const description = node.description && { ...node.description, features };
  await host.writer.write([updateAction('node', { ...node, description })]);
  t.regex(await shoal(`service create -d --name d ${registry}/private:1`), /upgrade the managers/);
  t.is(userOf('d'), undefined);
});
