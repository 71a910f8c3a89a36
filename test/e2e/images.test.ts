// Tests a host whose daemon.json configures access to a password-protected registry and sets defaults for its tasks.
import { mkdirSync, writeFileSync } from 'node:fs';
import { gzipSync } from 'node:zlib';
import test from 'ava';
import { busyboxRootfs } from '../support/containerd.ts';
import { FakeRegistry, refuse } from '../support/fake-registry.ts';
import { TestCluster } from './support/cluster.ts';

const cluster = new TestCluster('e2e-img');
const FOLDER = `${process.env.SHOAL_LOCAL_STATE ?? '/var/lib/shoal-local'}/${cluster.name}`;
const SETTINGS = {
  'insecure-registries': ['10.0.0.0/8'],
  'credential-helpers': { '10.*': { username: 'joe', command: ['echo', 'fresh'] } },
  labels: ['rack=7'],
  'default-ulimits': { nofile: { Name: 'nofile', Soft: 777, Hard: 888 } },
  'dns-search': ['corp.example'],
  'storage-driver': 'zfs',
};

test.before(async () => {
  mkdirSync(FOLDER, { recursive: true });
  // Write UTF-16 with a byte order mark and CRLF line endings, as Notepad does.
  const text = `\uFEFF${JSON.stringify(SETTINGS, null, 2).replaceAll('\n', '\r\n')}`;
  writeFileSync(`${FOLDER}/daemon.json`, text, 'utf16le');
  writeFileSync(`${FOLDER}/shoald.args`, `--config-file\n${FOLDER}/daemon.json\n`);
  await cluster.up(1, 1);
});
test.after.always(() => cluster.down());

test("a service with expired credentials pulls with the host's credentials and gets image defaults", async (t) => {
  const h1 = cluster.host(1);
  // Listen on the test machine's address in the hosts' network.
  const registry = await new FakeRegistry().start(h1.address.replace(/\d+$/, '254'));
  t.teardown(() => registry.stop());
  const chunks: Uint8Array[] = [];
  for await (const chunk of busyboxRootfs()) chunks.push(chunk);
  const tar = Buffer.concat(chunks);
  registry.image('1', [{ tar, gzip: gzipSync(tar, { level: 1 }) }], { Cmd: ['sleep', '600'] });
  const good = `Basic ${Buffer.from('joe:fresh').toString('base64')}`;
  registry.fault = (request, response) =>
    request.headers.authorization !== good &&
    refuse(response, 401, 'UNAUTHORIZED', 'expired', { 'www-authenticate': 'Basic realm="r"' });

  const image = `${registry.host}/team/web:1`;
  const old = Buffer.from('{"username":"joe","password":"old"}').toString('base64url');
  const { status, text } = await cluster.api(
    h1,
    'POST',
    '/services/create',
    {
      Name: 'web',
      TaskTemplate: {
        ContainerSpec: { Image: image },
        Placement: { Constraints: ['engine.labels.rack==7'] },
      },
    },
    { headers: { 'x-registry-auth': old } },
  );
  t.is(status, 201, text);
  const [task] = await cluster.running(h1, 'web', 1);
  if (task === undefined) return t.fail();
  const { stdout: limits } = await cluster.execIn(task, 'cat /proc/1/limits');
  t.regex(limits, /^Max open files +777 +888 /m);
  t.regex((await cluster.execIn(task, 'cat /etc/resolv.conf')).stdout, /^search corp.example$/m);

  t.is((await cluster.docker(h1, 'login -u joe -p wrong', registry.host)).code, 1);
  const gone = await cluster.docker(h1, 'pull', `${registry.host}/team/web:2`);
  t.regex(gone.stderr, /^Error response from daemon: manifest for .*\/team\/web:2 not found/);
  const log = await cluster.exec(
    h1,
    'grep',
    '-c',
    'have no effect.*storage-driver',
    `${FOLDER}/h1/shoald.log`,
  );
  t.is(log.stdout.trim(), '1');
});
