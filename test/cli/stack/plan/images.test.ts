// Tests which images and replica counts a deployment leaves alone, with the real control plane.

import { execFile } from 'node:child_process';
import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import test from 'ava';
import { ShoalError } from '../../../../shared/errors.ts';
import { CLI } from '../../../support/cli.ts';
import { type Docker, EngineHost } from '../../../support/engine-host.ts';
import { BUILT_ID } from '../../../support/fake-builder.ts';
import { imageFixture } from '../../../support/fake-host.ts';

let host: EngineHost;
/** The digit that fills the digest of every tag. The registry refuses all requests if it is undefined. */
let build: string | undefined;
const digestOf = (digit: string) => `sha256:${digit.repeat(64)}`;

test.before(async () => {
  host = await EngineHost.start();
  const current = () => {
    if (build === undefined) throw new ShoalError('unavailable', 'toomanyrequests');
    return digestOf(build);
  };
  host.images.resolve = async () => ({
    digest: current(),
    mediaType: '',
    sizeBytes: 1,
    platforms: [],
  });
  host.images.declaredVolumes = async (name) =>
    current() && name.startsWith('postgres') ? ['/data'] : [];
});
test.after.always(() => host?.close());

function shoal(...args: string[]): Promise<Docker> {
  const env = {
    ...process.env,
    DOCKER_HOST: `unix://${host.socketPath}`,
    DOCKER_CONFIG: host.folder,
  };
  return new Promise((resolve) => {
    execFile(process.execPath, [CLI, ...args], { cwd: host.folder, env }, (error, stdout, stderr) =>
      resolve({ code: Number(error?.code ?? 0), stdout, stderr }),
    );
  });
}

async function deploy(stack: string, services: Record<string, object>, ...flags: string[]) {
  // The played tasks never report that they are ready, so each further step of an update would take 30 s.
  const settings = { deploy: { update_config: { monitor: '1ms', parallelism: 0 } } };
  const all = Object.entries(services).map(([key, service]) => [key, { ...settings, ...service }]);
  const file = { services: Object.fromEntries(all), volumes: { rows: {} } };
  await writeFile(join(host.folder, 'compose.yaml'), JSON.stringify(file));
  return shoal('stack', 'deploy', ...flags, stack);
}

const specOf = (name: string) => host.store.byName('service', name)?.spec;
const digestsOf = (...names: string[]) =>
  names.map((name) => specOf(name)?.task?.container?.image.split('@')[1]);

test.serial('an edit keeps the image of a database and the live number of replicas', async (t) => {
  const [db, web] = [{ image: 'mysql', volumes: ['rows:/data'] }, { image: 'acme/site' }];
  build = 'a';
  await deploy('shop', { db, web, old: web });
  await shoal('service', 'scale', 'shop_web=3');
  build = 'b';
  const { stderr } = await deploy('shop', { db, web });
  t.deepEqual(digestsOf('shop_db', 'shop_web'), ['a', 'b'].map(digestOf));
  t.like(specOf('shop_web')?.mode, { value: { replicas: 3 } });
  t.regex(
    stderr,
    /^shop_db keeps its image, although a newer mysql:latest exists.*--pull always$/m,
  );
  t.regex(stderr, /^Keep shop_old, which is no longer in the Compose files/m);

  t.like(await deploy('shop', { db, web }, '--resolve-image', 'always'), { code: 0 });
  t.deepEqual(digestsOf('shop_db'), [digestOf('b')]);
  t.like(await deploy('shop', { db, web }, '--pull', 'sometimes'), { code: 2 });
});

test.serial('the time of a pull is recorded without an update of its own', async (t) => {
  const web = { image: 'acme/site', pull_policy: 'daily' };
  build = 'a';
  await deploy('daily', { web });
  const created = specOf('daily_web');
  build = 'b';
  t.regex((await deploy('daily', { web })).stderr, /daily_web keeps its image.*the pull policy/);
  t.deepEqual(specOf('daily_web'), created);
  await deploy('daily', { web: { ...web, pull_policy: 'every_0s' } });
  t.deepEqual(digestsOf('daily_web'), [digestOf('b')]);
  const pulledAt = (spec = specOf('daily_web')) => spec?.labels['stack.image-pulled-at'] ?? '';
  t.true(pulledAt() > pulledAt(created));
});

test.serial(
  'the volume of an image that could not be read is added only with consent',
  async (t) => {
    const db = { image: 'postgres:17' };
    build = undefined;
    t.is((await deploy('limited', { db })).code, 0);
    const created = specOf('limited_db');
    build = 'a';
    t.is((await deploy('limited', { db })).code, 0);
    t.deepEqual(specOf('limited_db'), created, 'the same image leaves the volume to its node');
    const refused = await deploy('limited', { db: { image: 'postgres:17.2' } });
    t.is(refused.code, 1);
    t.regex(refused.stderr, /^Destructive: limited_db loses its data at \/data/m);
    t.deepEqual(specOf('limited_db'), created);
  },
);

test.serial(
  'a failing registry refuses a pull or new tasks, and otherwise leaves the image unchecked',
  async (t) => {
    const web = (COMMIT: string) => ({ web: { image: 'acme/site', environment: { COMMIT } } });
    build = 'a';
    await deploy('outage', web('1'));
    const created = specOf('outage_web');
    build = undefined;
    for (const refused of [
      await deploy('outage', web('1'), '--pull', 'always'),
      await deploy('outage', web('2')),
    ]) {
      t.is(refused.code, 1);
      t.regex(
        refused.stderr,
        /cannot apply image acme\/site\S* of outage_web: .*toomanyrequests.*--pull missing.*\nNothing was changed/,
      );
    }
    t.like(await shoal('stack', 'diff', 'outage'), { code: 1 });
    t.deepEqual(specOf('outage_web'), created);

    const { code, stderr } = await deploy('outage', { ...web('1'), cache: { image: 'cache' } });
    t.is(code, 0);
    t.regex(
      stderr,
      /^Warning: cannot check whether outage_web gets the newest image of its tag: /m,
    );
    t.regex(
      (await shoal('stack', 'history', 'outage')).stdout,
      /^2 .* deployed, not fully checked .*\n\nVerdict of release 2:\n {2}Not checked: image acme\/site\S* of outage_web \(.*toomanyrequests/m,
    );
    t.regex(
      (await shoal('status', '--project-name', 'outage')).stdout,
      /^Release 2: deployed, not fully checked\n {2}Not checked: image/m,
    );
    t.like(await deploy('outage', web('3'), '--pull', 'missing'), { code: 0 });
  },
);

test.serial(
  '--build replaces an existing image, and later deployments keep building',
  async (t) => {
    await mkdir(join(host.folder, 'app'));
    await writeFile(join(host.folder, 'app', 'Dockerfile'), 'FROM scratch\n');
    const built = imageFixture({ id: BUILT_ID, tags: ['acme/site:abababababab'] });
    host.images.images.set(built.id, built);
    const web = { image: 'acme/site:1', build: 'app' };
    const imageOf = () => specOf('built_web')?.task?.container?.image ?? '';
    build = 'a';
    t.regex((await deploy('built', { web })).stderr, /web uses its image and is not built/);
    t.regex(imageOf(), /^acme\/site:1@/);
    for (const flags of [['--build'], []]) {
      const { code, stderr } = await deploy('built', { web }, ...flags);
      t.is(code, 0, stderr);
      t.regex(imageOf(), /^acme\/site:[0-9a-f]{12}\b/);
    }
  },
);
