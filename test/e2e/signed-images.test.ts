// Tests hosts that only start signed images, as required by their own settings or the cluster's policy, and hosts that
// reject images with known vulnerabilities.
import { execFile } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { gzipSync } from 'node:zlib';
import test from 'ava';
import { busyboxRootfs } from '../support/containerd.ts';
import { FakeRegistry } from '../support/fake-registry.ts';
import { type Host, TestCluster, until } from './support/cluster.ts';

const cluster = new TestCluster('e2e-sign');
const FOLDER = `${process.env.SHOAL_LOCAL_STATE ?? '/var/lib/shoal-local'}/${cluster.name}`;
const keys = mkdtempSync(join(tmpdir(), 'shoal-keys-'));

test.before(async () => {
  mkdirSync(FOLDER, { recursive: true });
  const settings = {
    'insecure-registries': ['10.0.0.0/8'],
    'image-policy': { 'signed-by': [`${keys}/ci.pub`], for: ['10.*'] },
  };
  writeFileSync(`${FOLDER}/daemon.json`, JSON.stringify(settings));
  writeFileSync(`${FOLDER}/shoald.args`, `--config-file\n${FOLDER}/daemon.json\n`);
  await cluster.up(2, 1);
});
test.after.always(async () => {
  await cluster.down();
  rmSync(keys, { recursive: true, force: true });
});

function runShoal(host: Host, ...args: string[]) {
  const env = { ...process.env, COSIGN_PASSWORD: 'pw', DOCKER_HOST: `unix://${host.socket}` };
  return promisify(execFile)(resolve('deploy/shoal'), args, { env, cwd: keys });
}

const shoal = async (host: Host, ...args: string[]) => (await runShoal(host, ...args)).stdout;

test.serial(
  'an image runs only after it is signed, both as a container and as a service',
  async (t) => {
    const h1 = cluster.host(1);
    const registry = await new FakeRegistry().start(h1.address.replace(/\d+$/, '254'));
    t.teardown(() => registry.stop());
    const chunks: Uint8Array[] = [];
    for await (const chunk of busyboxRootfs()) chunks.push(chunk);
    const tar = Buffer.concat(chunks);
    registry.image('1', [{ tar, gzip: gzipSync(tar, { level: 1 }) }], { Cmd: ['sleep', '600'] });
    const image = `${registry.host}/team/web:1`;
    await cluster.ok(h1, 'pull -q', image);

    const unsigned = await cluster.docker(h1, 'run --rm', image, 'echo', 'ran');
    t.is(unsigned.stdout, '');
    t.regex(unsigned.stderr, /rejected by the image policy of this host: .*ci\.pub/);
    await shoal(h1, 'image', 'generate-key', '--output', 'ci');
    await shoal(h1, 'image', 'generate-key', '--output', 'other');
    await shoal(h1, 'image', 'sign', '--key', 'other.key', image);
    await cluster.ok(h1, 'service create -d --name web', image);
    const reason = await until('the reason of the refusal', async () => {
      const tasks = await cluster.ok(h1, 'service ps --no-trunc --format {{.Error}} web');
      return /rejected by the image policy.*all signatures of the image are from other keys/.exec(
        tasks,
      )?.[0];
    });
    t.truthy(reason);

    t.regex(await shoal(h1, 'image', 'sign', '--key', 'ci.key', image), /web:sha256-\w{64}\.sig/);
    t.regex(await shoal(h1, 'image', 'verify', '--key', 'ci.pub', image), /is signed/);
    t.is(await cluster.ok(h1, 'run --rm', image, 'echo', 'ran'), 'ran');
    t.is((await cluster.running(h1, 'web', 1)).length, 1);
    t.is(await cluster.ok(h1, 'run --rm shoal-web:1 echo', 'free'), 'free');

    // The cluster's policy also applies to workers, and to images that the host's own policy allows.
    const h2 = cluster.host(2);
    await shoal(h1, 'image', 'policy', '--signed-by', 'other.pub');
    await cluster.ok(h1, 'swarm update --task-history-limit 3');
    t.regex(await shoal(h1, 'image', 'policy'), /^all images: must be signed by/);
    const refused = await until('the worker to refuse', async () => {
      const { stderr } = await cluster.docker(h2, 'run --rm shoal-web:1 echo', 'ran');
      return stderr || undefined;
    });
    t.regex(refused, /rejected by the image policy of the cluster: .*no signature found/);
    await cluster.ok(h2, 'pull -q', image);
    t.is(await cluster.ok(h2, 'run --rm', image, 'echo', 'ran'), 'ran');
    // No registry has this image, so the worker gets the signature from the host that created it.
    writeFileSync(`${keys}/own.tar`, tar);
    await cluster.ok(h1, 'import -c', 'CMD ["sleep","600"]', `${keys}/own.tar`, 'own:1');
    await shoal(h1, 'image', 'sign', '--key', 'other.key', 'own:1');
    await cluster.ok(h1, 'service create -d --name own --mode global own:1');
    await cluster.running(h1, 'own', 2);
    await shoal(h1, 'image', 'policy', '--off');
    await until('the worker to let it run', () =>
      cluster.ok(h2, 'run --rm shoal-web:1 echo', 'ran'),
    );
  },
);

test.serial(
  'an image with a known vulnerability is blocked until the database no longer lists it as affected',
  async (t) => {
    const [h1, h2] = [cluster.host(1), cluster.host(2)];
    const app = join(keys, 'app');
    mkdirSync(app);
    writeFileSync(`${app}/package.json`, '{"name":"left-pad","version":"1.2.0"}');
    const copied = 'COPY package.json /app/node_modules/left-pad/';
    writeFileSync(`${app}/Dockerfile`, `FROM shoal-web:1\n${copied}\nCMD ["sleep","600"]\n`);
    for (const host of [h1, h2]) await cluster.ok(host, 'build -q -t app:1', app);
    const db = `${keys}/osv.json`;
    const know = (fixed: string) => {
      const ranges = [{ type: 'ECOSYSTEM', events: [{ introduced: '0' }, { fixed }] }];
      const affected = [{ package: { ecosystem: 'npm', name: 'left-pad' }, ranges }];
      const severity = { severity: 'HIGH' };
      writeFileSync(db, JSON.stringify({ id: 'CVE-1', database_specific: severity, affected }));
    };
    know('1.3.0');
    await shoal(h1, 'image', 'policy', '--vulnerability-db', db, '--severity', 'high');
    const refusal =
      /rejected by the image policy of the cluster: .*has known vulnerabilities: CVE-1 \(high\) in left-pad 1\.2\.0, fixed in 1\.3\.0/;
    for (const host of [h1, h2]) {
      await until(`${host.name} to follow the policy`, async () => {
        const { stderr } = await cluster.docker(host, 'run --rm --pull never app:1 true');
        return refusal.test(stderr) || undefined;
      });
    }
    await cluster.ok(h1, 'service create -d --name app --mode global app:1');
    await until('each host to say why', async () => {
      const tasks = await cluster.ok(
        h1,
        'service ps --no-trunc --format',
        '{{.Node}} {{.Error}}',
        'app',
      );
      const refused = tasks.split('\n').filter((task) => refusal.test(task));
      return new Set(refused.map((task) => task.split(' ')[0])).size === 2 || undefined;
    });
    t.is(await cluster.ok(h2, 'run --rm shoal-web:1 echo', 'ran'), 'ran');

    know('1.1.0');
    t.is((await cluster.running(h1, 'app', 2)).length, 2);
    const { stdout } = await runShoal(h1, 'image', 'policy', '--signed-by', 'ci.pub');
    t.regex(stdout, /must have no vulnerabilities.*\n.*must be signed/);
    await shoal(h1, 'image', 'policy', '--off');
  },
);
