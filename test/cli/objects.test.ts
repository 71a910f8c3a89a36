// Runs the commands for secrets, configs, nodes, events and registry logins against the real control plane.
import { execFile } from 'node:child_process';
import { readFile, stat, writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import { join } from 'node:path';
import { promisify } from 'node:util';
import anyTest, { type TestFn } from 'ava';
import { NodeAvailability } from '../../shared/gen/shoal/v1/objects.ts';
import { CLI } from '../support/cli.ts';
import { EngineHost } from '../support/engine-host.ts';
import { httpJson } from '../support/engine-http.ts';

const test = anyTest as TestFn<{ host: EngineHost }>;
test.beforeEach(async (t) => {
  t.context.host = await EngineHost.start();
});
test.afterEach.always((t) => t.context.host.close());

async function shoal(
  { folder, socketPath }: EngineHost,
  line: string,
  input = '',
): Promise<string> {
  const PATH = `${folder}:${process.env.PATH}`;
  const env = { ...process.env, PATH, DOCKER_HOST: `unix://${socketPath}`, DOCKER_CONFIG: folder };
  const run = promisify(execFile)(process.execPath, [CLI, ...line.split(' ')], {
    cwd: folder,
    env,
  });
  run.child.stdin?.on('error', () => undefined).end(input);
  const { stdout, stderr } = await run;
  return stdout + stderr;
}

test('a secret keeps its bytes, is never shown, and is removed only after a confirmation', async (t) => {
  const { host } = t.context;
  const bytes = Buffer.from('\ufeffpass\xff\r\n', 'utf16le');
  await writeFile(join(host.folder, 'key.txt'), bytes);
  const SecretID = (await shoal(host, 'secret create --label team key key.txt')).trim();
  t.deepEqual(Buffer.from(host.store.byName('secret', 'key')?.spec?.data ?? []), bytes);
  const File = { Name: 'key', UID: '0', GID: '0', Mode: 0o444 };
  const Secrets = [{ SecretID, SecretName: 'key', File }];
  const ContainerSpec = { Image: 'web:1', Secrets, Env: ['TOKEN=hunter2'], Args: ['a b', '\x1b'] };
  await httpJson(host.socketPath, 'POST', '/services/create', {
    Name: 'web',
    TaskTemplate: { ContainerSpec },
  });
  t.regex(await shoal(host, 'secret inspect key'), /^Used by: +web\nLabels: +team=\n$/m);
  t.regex(
    await shoal(host, 'service inspect web'),
    /^Command: +"a b" \?\nVariables: +TOKEN\nSecrets: +key\n/m,
  );
  await t.throwsAsync(shoal(host, 'secret rm key'), { message: /use --yes/ });
  await t.throwsAsync(shoal(host, 'secret rm -y key'), { message: /in use.*web/ });
  await t.throwsAsync(shoal(host, 'secret create big /dev/zero'), {
    message: /\/dev\/zero is too large/,
  });
});

test('a config is read from standard input, and a wrong name removes nothing', async (t) => {
  const { host } = t.context;
  await shoal(host, 'config create site -', 'one\r\ntwo\r\n');
  t.regex(await shoal(host, 'config inspect site'), /^Content: +one\n +two\n$/m);
  await t.throwsAsync(shoal(host, 'config rm -y site other'), { message: /other/ });
  t.regex(await shoal(host, 'config ls'), /site +.* ago/);
  t.regex(await shoal(host, 'config rm -y site'), /^site\nRemoving config site from the cluster/);
  t.is(host.store.byName('config', 'site'), undefined);
});

test("a node's labels and availability change, and the events show it", async (t) => {
  const { host } = t.context;
  const spec = () =>
    [...host.store.all('node')].find((it) => it.description?.hostname === 'h2')?.spec;
  await shoal(host, 'node label h2 zone=b disk=a=b');
  await t.throwsAsync(shoal(host, 'node label h2 h1 a=b'), { message: /invalid label "h1"/ });
  await t.throwsAsync(shoal(host, 'node label h2 --rm zome'), { message: /has no label zome/ });
  await shoal(host, 'node label h2 --rm zone');
  await shoal(host, 'node drain h2 --keep-volumes');
  t.is(await shoal(host, 'node activate h2'), 'h2 is active\n');
  t.like(spec(), { availability: NodeAvailability.ACTIVE, keepVolumes: undefined });
  await shoal(host, 'node pause h2');
  t.regex(
    await shoal(host, 'node inspect h2'),
    /^Availability: +pause$.*^Labels: +disk=a=b$(?!.*zone)/ms,
  );
  t.regex(
    await shoal(host, 'events --since 1h --until 0s --filter type=node'),
    /^\d{4}-\S+Z node update h2 \(availability.new=pause, availability.old=active\)$/m,
  );
});

test('events reports a lost connection as missing events', async (t) => {
  const { host } = t.context;
  const path = join(host.folder, 'dying.sock');
  const server = createServer((request, response) => {
    if (request.url?.includes('/events'))
      response.write('{"Actor":{},"timeNano":0}\n', () => response.socket?.end());
    else response.end('{}');
  });
  await new Promise<void>((resolve) => server.listen(path, resolve));
  t.teardown(() => void server.close());
  await t.throwsAsync(shoal(host, `events --host unix://${path}`), {
    code: 1,
    message: /later events are missing/,
  });
});

test("login stores credentials as Docker does, and keeps the file's other settings", async (t) => {
  const { host } = t.context;
  host.images.login = async (_, { password }) => password === 'se:cret';
  const path = join(host.folder, 'config.json');
  const stored = async () => JSON.parse(await readFile(path, 'utf8'));
  const credHelpers = { 'b.test': 'file' };
  await writeFile(path, JSON.stringify({ credHelpers }));
  const helper = `#!/bin/sh\ncase $1 in store) cat >kept;; get) cat kept;; erase) rm kept;; esac\n`;
  await writeFile(join(host.folder, 'docker-credential-file'), helper, { mode: 0o755 });
  await t.throwsAsync(shoal(host, 'login a.test --username ann', 'wrong'), { message: /401/ });
  t.regex(
    await shoal(host, 'login https://a.test/v2/ --username ann', 'se:cret\r\n'),
    /unencrypted/,
  );
  t.is(await shoal(host, 'login b.test --username ann', 'se:cret'), 'logged in to b.test\n');
  t.deepEqual(await stored(), {
    credHelpers,
    auths: { 'a.test': { auth: btoa('ann:se:cret') }, 'b.test': {} },
  });
  t.is((await stat(path)).mode & 0o777, 0o600);
  t.like(JSON.parse(await readFile(join(host.folder, 'kept'), 'utf8')), { Secret: 'se:cret' });
  await shoal(host, 'logout a.test');
  await shoal(host, 'logout b.test');
  t.deepEqual(await stored(), { credHelpers, auths: {} });
  await t.throwsAsync(stat(join(host.folder, 'kept')), { code: 'ENOENT' });
});
