// Tests the commands for stack releases, with the real control plane.
import { execFile } from 'node:child_process';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import test from 'ava';
import { CLI } from '../../support/cli.ts';
import { type Docker, EngineHost } from '../../support/engine-host.ts';

let host: EngineHost;
test.before(async () => {
  host = await EngineHost.start();
});
test.after.always(() => host?.close());

function stack(...args: string[]): Promise<Docker> {
  const env = {
    ...process.env,
    DOCKER_HOST: `unix://${host.socketPath}`,
    DOCKER_CONFIG: host.folder,
    XDG_CACHE_HOME: join(host.folder, 'cache'),
  };
  return new Promise((resolve) => {
    execFile(
      process.execPath,
      [CLI, 'stack', ...args],
      { cwd: host.folder, env },
      (error, stdout, stderr) => resolve({ code: Number(error?.code ?? 0), stdout, stderr }),
    );
  });
}

/** The fake hosts reject the tasks of an image whose name starts with `missing`. */
async function deploy(db: string, web: string, ...args: string[]): Promise<Docker> {
  const deploy = 'deploy: {update_config: {monitor: 1ms}, rollback_config: {monitor: 1ms}}';
  const file = `services:
  web: {image: "${web}", depends_on: {db: {condition: service_started}}, ${deploy}}
  db: {image: "${db}", ${deploy}}`;
  await writeFile(join(host.folder, 'compose.yaml'), file);
  return stack('deploy', '--resolve-image', 'never', ...args);
}

const images = (name: string) =>
  ['db', 'web'].map(
    (key) => host.store.byName('service', `${name}_${key}`)?.spec?.task?.container?.image,
  );

test.serial(
  'a failed deployment is rolled back, and a stack can be compared with a release and rolled back',
  async (t) => {
    await deploy('db:1', 'web:1', '--note', 'first commit', 'shop');
    const first = images('shop');
    const stored = [...host.store.all('releaseSpec')].flatMap(({ source }) => source ?? []);
    t.regex(stored[0]?.files['compose.yaml'] ?? '', /depends_on/);
    t.regex(
      (await deploy('db:1', 'web:2', 'shop')).stdout,
      /^Updating service shop_web\nDeployed release 2 of stack shop on cluster unix:\S+ in \w+\n {2}No public address.*\n$/,
    );
    t.regex(
      (await deploy('db:1', 'web:2', 'shop')).stdout,
      /^Stack shop is ready on cluster \S+, unchanged since release 2\n {2}No public address.*\n$/,
    );
    const failed = await deploy('db:3', 'missing', 'shop');
    t.is(failed.code, 1);
    t.regex(failed.stdout, /shop_web\nRolling back to release 2 as release 4\n(Updating .*\n){2}$/);
    t.regex(
      failed.stderr,
      /shop_web: the update was stopped.*\n(.*\n)*.*release 3 failed on cluster .*, and stack shop was rolled back\n$/,
    );
    t.deepEqual(images('shop'), ['db:1', 'web:2']);

    await host.docker(['service', 'update', '-d', '--label-add', 'by=hand', 'shop_db']);
    const { stdout } = await stack('history', 'shop');
    t.regex(stdout, /\n1 .* root +deployed +db, web +first commit\n/);
    t.regex(stdout, /\n4 .* deployed, modified +automatic rollback to 2 *\n/);
    t.regex(
      stdout,
      /\nRelease 3 failed: shop_web: .*\nVerdict of release 3:\n {2}Not applied: image db:3 of shop_db; image missing:latest of shop_web \(the release is rolled back\)\nChanged after release 4: shop_db\n$/,
    );
    const diff = await stack('diff', '--release', '1', 'shop');
    t.regex(
      diff.stdout,
      /- +by: hand\n(.*\n)*- +image: web:2\n\+ +image: web:1@sha256:\w+\n(.*\n)*update service shop_web\n$/,
    );
    t.regex((await stack('rollback', 'shop')).stdout, /^Rolling back to release 4 as release 5\n/);
    const second = await stack('rollback', '--verbose', 'shop');
    t.is(second.code, 0);
    t.regex(
      second.stderr,
      /^Plan for stack shop on .*\nUpdate shop_web: image web:2 -> web:1\S*\nLosing h1 .*\nAlso unknown: .* has not reported its data.*\n {2}-> .*\n$/,
    );
    t.deepEqual(images('shop'), first);
    t.like(await stack('diff', '--release', '1', 'shop'), { stdout: 'No changes.\n' });
  },
);

test.serial('only a new stack can expire, and removing a stack removes its history', async (t) => {
  const refused = await deploy('db:1', 'web:9', '--expires', '72h', 'shop');
  t.like(refused, { code: 1, stdout: '' });
  t.regex(refused.stderr, /stack shop is permanent/);
  t.regex(
    (await deploy('db:1', 'web:1', '--expires', '72h', 'pr')).stdout,
    /Stack pr expires in 3 days/,
  );
  t.regex((await deploy('db:1', 'web:1', 'pr')).stderr, /deploy with --expires never/);
  const permanent = await deploy('db:1', 'web:1', '--expires', 'never', 'pr');
  t.is(permanent.code, 0);
  t.regex(permanent.stderr, /^Plan for stack pr .*\n$/);
  t.like(await stack('rm', 'shop', 'pr'), { code: 0 });
  t.is(host.store.count('release'), 0);
});

test.serial('a small change prints only itself, and advice returns when it changes', async (t) => {
  const apply = async (variable: string, mounts: string, ...args: string[]) => {
    const fast = 'deploy: {update_config: {monitor: 1ms}}';
    const file = `services:
  web: {image: web, environment: [${variable}], volumes: [/cache, ${mounts}], ${fast}}
  cache: {image: cache, domainname: example.org, ${fast}}
volumes: {files: {}}`;
    await writeFile(join(host.folder, 'compose.yaml'), `${'\n'.repeat(variable.length)}${file}`);
    const { stdout, stderr } = await stack('deploy', '--resolve-image', 'never', ...args, 'calm');
    // The fake hosts have no registry.
    return stderr.replace(/^shoal: image .* could not be accessed .*\n/gm, '') + stdout;
  };
  const standing = [
    /domainname has no effect/,

    /^Losing h1/m,
    /^anonymous volume/m,
  ];
  const first = await apply('A=1', '');
  for (const line of standing) t.regex(first, line);
  t.notRegex(first, /^(Create|anonymous) .*(Task\.Slot|sha256)/m);
  const second = await apply('A=22', '');
  t.regex(
    second,
    /^Plan .*\nUpdate calm_web: variable A\nUpdating service calm_web\nDeployed .*\n(.*\n)?$/,
  );
  const verbose = await apply('A=3', '', '--verbose');
  for (const line of [...standing, /Task\.Slot/]) t.regex(verbose, line);
  t.regex(await apply('A=3', 'files:/files'), /^Losing h1 .*calm_files/m);
  await stack('rm', 'calm');
});

test.serial('a renaming needs --prune, and a release can be cancelled', async (t) => {
  const rename = async (key: string, ...args: string[]) => {
    // The long monitor period keeps the release in progress.
    const service = '{image: db, volumes: ["data:/data"], deploy: {update_config: {monitor: 1h}}}';
    const file = `services: {${key}: ${service}}\nvolumes: {data: {}}`;
    await writeFile(join(host.folder, 'compose.yaml'), file);
    return stack('deploy', '--resolve-image', 'never', '-d', ...args, 'renamed');
  };
  t.like(await rename('db', '--allow-downtime'), { code: 0 });
  t.true(host.store.get('release', 'renamed/1')?.allowDowntime);
  t.regex((await rename('postgres')).stderr, /deploy with --prune .*\nNothing was changed/);
  t.regex(
    (await stack('cancel', 'renamed')).stdout,
    /^Cancelled release 1\nApplied: create renamed_db\n/,
  );
  t.regex((await stack('history', 'renamed')).stdout, /Release 1 was cancelled by /);
  await stack('rm', 'renamed');
});

test.serial(
  'a repeated deployment continues a paused update, and keeps its rollback target',
  async (t) => {
    const deployWeb = async (image: string) => {
      const web = `{image: "${image}", deploy: {replicas: 2, update_config: {monitor: 1ms}}}`;
      await writeFile(join(host.folder, 'compose.yaml'), `services: {web: ${web}}`);
      return stack('deploy', '--resolve-image', 'never', '--no-atomic', 'again');
    };
    await deployWeb('web:1');
    await deployWeb('missing');
    const updateOf = () => host.store.byName('service', 'again_web');
    const first = updateOf()?.updateStatus?.message;
    const { stdout, stderr } = await deployWeb('missing');
    t.is(stdout, 'Updating service again_web\n');
    t.regex(stderr, /release 3 failed .* or run "shoal stack rollback again"/);
    t.not(updateOf()?.updateStatus?.message, first, 'another task has failed');
    t.regex(updateOf()?.previousSpec?.task?.container?.image ?? '', /^web:1/);
    await stack('rm', 'again');
  },
);

test.serial('a failed first deployment stays, unless --atomic is given', async (t) => {
  t.regex((await deploy('db:1', 'missing', 'first')).stderr, /Fix the cause and deploy again\./);
  t.deepEqual(images('first'), ['db:1', 'missing:latest']);
  t.regex((await deploy('db:1', 'missing', '--atomic', 'other')).stderr, /was rolled back/);
  t.deepEqual(images('other'), [undefined, undefined]);
  await stack('rm', 'first', 'other');
});

test.serial('the command names the changes that a rollback has kept', async (t) => {
  const apply = async (password: string, image: string) => {
    const fast = 'deploy: {update_config: {monitor: 1ms}, rollback_config: {monitor: 1ms}}';
    const file = `services: {web: {image: "${image}", environment: [PASSWORD=${password}], ${fast}}}`;
    await writeFile(join(host.folder, 'compose.yaml'), file);
    return stack('deploy', '--resolve-image', 'never', 'kept');
  };
  await apply('leaked', 'web:1');
  const { code, stderr } = await apply('rotated', 'missing');
  t.is(code, 1);
  t.regex(stderr, /stack kept was rolled back, except for variable PASSWORD of kept_web\n$/);
  await stack('rm', 'kept');
});

test.serial('an unchanged deployment runs jobs again in order, without a release', async (t) => {
  const job = 'deploy: {mode: replicated-job}';
  const file = `services:
  a-seed: {image: finishing, depends_on: {migrate: {condition: service_completed_successfully}}, ${job}}
  migrate: {image: finishing, ${job}}`;
  await writeFile(join(host.folder, 'compose.yaml'), file);
  const run = () => stack('deploy', '--resolve-image', 'never', 'jobs');
  t.like(await run(), { code: 0 });
  t.regex(
    (await run()).stdout,
    /^Updating service jobs_migrate\nUpdating service jobs_a-seed\nStack jobs is ready .*, unchanged since release 1\n/,
  );
  await stack('rm', 'jobs');
});
