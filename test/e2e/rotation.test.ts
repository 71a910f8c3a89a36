// Rotates the passwords of real PostgreSQL and MariaDB, kills the client during a rotation, and restores an older backup.

import { execFile, spawn } from 'node:child_process';
import { mkdir, mkdtemp, readdir, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import test from 'ava';
import type { ReleaseJson } from '../../shared/docker/api/release.ts';
import { BOUNDS, IMAGE, IMAGE_TAR, TestCluster, until } from './support/cluster.ts';

const ROOT = fileURLToPath(new URL('../../', import.meta.url));
const ROOTS = join(dirname(IMAGE_TAR), 'applications');
const LIMIT_MS = 180_000;
const exec = promisify(execFile);
const cluster = new TestCluster('e2e-rota');
const directory = await mkdtemp(join(tmpdir(), 'shoal-rotation-'));

// PostgreSQL gets its password as a secret. MariaDB gets one variable for root and for its user.
const COMPOSE = `name: shop
x-generate: {PG_PASSWORD: base64, MARIA_PASSWORD: password, SESSION_KEY: hex 8}
x-quick: &quick {update_config: {monitor: 1s}}
services:
  pg:
    image: postgres:15
    environment: {POSTGRES_USER: app, POSTGRES_PASSWORD_FILE: /run/secrets/pg}
    secrets: [pg]
    volumes: [pg:/var/lib/postgresql/data]
    healthcheck: {test: pg_isready -h 127.0.0.1, interval: 1s, start_period: 5m}
    deploy: *quick
  maria:
    image: mariadb:10.11
    environment:
      MARIADB_DATABASE: app
      MARIADB_USER: app
      MARIADB_PASSWORD: \${MARIA_PASSWORD}
      MARIADB_ROOT_PASSWORD: \${MARIA_PASSWORD}
    volumes: [maria:/var/lib/mysql]
    healthcheck: {test: 'MYSQL_PWD=$$MARIADB_PASSWORD mariadb -h 127.0.0.1 -u app -e "select 1"', interval: 1s, start_period: 5m}
    deploy: *quick
  web:
    image: ${IMAGE}
    init: true
    command: [sh, -c, 'test ! -e /flags/fail -o "$$URL" = "$$(cat /flags/fail)" && exec sleep 1d']
    environment: {URL: "postgres://app:\${PG_PASSWORD}@pg/app", KEY: "\${SESSION_KEY}"}
    volumes: [flags:/flags]
    depends_on: {pg: {condition: service_healthy}}
    deploy: *quick
volumes: {pg: {}, maria: {}, flags: {}}
secrets: {pg: {environment: PG_PASSWORD}}
`;

const options = () => ({
  cwd: directory,
  env: {
    ...process.env,
    PATH: `${ROOT}deploy:${process.env.PATH}`,
    DOCKER_HOST: `unix://${cluster.host(1).socket}`,
  },
});

/** Runs a script, and returns its output. The output of a failure is the error's message. */
async function ok(script: string): Promise<string> {
  const { stdout } = await exec('sh', ['-ec', `exec 2>&1 </dev/null\n${script}`], {
    ...BOUNDS,
    ...options(),
  }).catch((error: { stdout: string }) => Promise.reject(new Error(error.stdout)));
  return stdout.trim();
}

async function values(): Promise<Record<string, string>> {
  const { body } = await cluster.api(cluster.host(1), 'GET', '/stacks/shop/values');
  return (body as { Variables: Record<string, string> }).Variables;
}

/** Logs in over the network, where PostgreSQL checks the password. */
const logInToPostgres = (password = '') =>
  ok(
    `shoal exec -T -e PGPASSWORD='${password}' pg sh -c 'psql -h $(hostname -i | cut -d" " -f1) -U app -Atc "select 1"'`,
  );
const logInToMaria = (user: string, password = '') =>
  ok(`shoal exec -T -e MYSQL_PWD='${password}' maria mariadb -u ${user} -Ne 'select 1'`);

/** Returns the stored values after checking that the databases and the application have them. */
async function working(): Promise<Record<string, string>> {
  const stored = await values();
  await logInToPostgres(stored.PG_PASSWORD);
  for (const user of ['root', 'app']) await logInToMaria(user, stored.MARIA_PASSWORD);
  await ok(
    `test "$(shoal exec -T web sh -c 'echo $URL')" = 'postgres://app:${stored.PG_PASSWORD}@pg/app'`,
  );
  return stored;
}

test.before(async () => {
  await Promise.all([
    cluster.up(1, 1),
    exec('bash', [`${ROOT}test/applications/images.sh`, ROOTS]),
  ]);
  for (const [image, server, ...more] of [
    ['postgres:15', 'postgres', 'ENV PGDATA=/var/lib/postgresql/data', 'STOPSIGNAL SIGINT'],
    ['mariadb:10.11', 'mariadbd'],
  ] as const) {
    const changes = [
      'ENV PATH=/bin:/usr/bin:/usr/sbin',
      'ENTRYPOINT ["docker-entrypoint.sh"]',
      `CMD ["${server}"]`,
      ...more,
    ];
    const root = `${ROOTS}/${image.split(':')[0]}.tar`;
    await cluster.ok(
      cluster.host(1),
      'import',
      ...changes.flatMap((one) => ['-c', one]),
      root,
      image,
    );
  }
  await writeFile(join(directory, 'compose.yaml'), COMPOSE);
  await ok(`shoal deploy; mkdir backups; echo 'a test passphrase' | shoal secret create key -
    shoal backup schedule '0 3 1 1 *' --to ${directory}/backups --passphrase-secret key --stack shop
    shoal backup now`);
});
test.after.always(async () => {
  await cluster.down();
  await rm(directory, { recursive: true, force: true });
});

test.serial(
  'a rotation changes the password in the database, and the earlier one stops working',
  async (t) => {
    const before = await working();
    let output = '';
    for (const name of Object.keys(before)) output += `${await ok(`shoal env rotate ${name}`)}\n`;
    t.log(output);
    const after = await working();
    t.regex(after.SESSION_KEY ?? '', /^[\da-f]{16}$/);
    for (const [name, value] of Object.entries(after))
      t.true(value !== before[name] && !output.includes(value), name);
    await t.throwsAsync(logInToPostgres(before.PG_PASSWORD), { message: /authentication failed/ });
    await t.throwsAsync(logInToMaria('root', before.MARIA_PASSWORD), { message: /Access denied/ });
    t.regex(await ok('shoal deploy'), /unchanged/);
  },
);

test.serial('the managers complete a rotation whose client is killed', async (t) => {
  const newest = async () => {
    const { body } = await cluster.api(cluster.host(1), 'GET', '/stacks/shop/releases');
    return (body as ReleaseJson[])[0];
  };
  const [before, { Number: last = 0 } = {}] = [await values(), await newest()];
  const client = spawn(`${ROOT}deploy/shoal`, ['env', 'rotate', 'PG_PASSWORD'], {
    ...options(),
    stdio: 'ignore',
  });
  await until('the release', async () => (await newest())?.Number !== last, LIMIT_MS);
  client.kill('SIGKILL');
  await until('its end', async () => (await newest())?.State === 'deployed', LIMIT_MS);
  t.not((await working()).PG_PASSWORD, before.PG_PASSWORD);
});

test.serial('a rotation that the application does not survive is undone', async (t) => {
  const before = await values();
  await ok(`shoal exec -T web sh -c 'echo "$URL" >/flags/fail'`);
  const error = await t.throwsAsync(ok('shoal env rotate PG_PASSWORD'), {
    message: /the rotation was undone/,
  });
  t.log(error.message);
  t.deepEqual(await working(), before);
  await ok('shoal exec -T web rm /flags/fail');
});

test.serial(
  'restored databases get the current passwords, and the plan names the other value',
  async (t) => {
    const before = await values();
    const backup = (await readdir(join(directory, 'backups'))).find((name) =>
      /^shoal-\w+-\w+Z\.backup$/.test(name),
    );
    const output = await ok(`shoal backup restore ${backup} --stack shop --replace`);
    t.log(output);
    t.regex(output, /PG_PASSWORD has changed since the backup, so user app in shop_pg gets/);
    t.regex(output, /have changed since the backup: SESSION_KEY\./);
    t.deepEqual(await working(), before);
  },
);

test.serial('a password that only .env has is rotated in the database', async (t) => {
  await mkdir(join(directory, 'blog'));
  await writeFile(join(directory, 'blog/.env'), 'POSTGRES_USER=app\nPOSTGRES_PASSWORD=change-me\n');
  await writeFile(
    join(directory, 'blog/compose.yaml'),
    `services:
  pg:
    image: postgres:15
    env_file: .env
    volumes: [pg:/var/lib/postgresql/data]
    healthcheck: {test: pg_isready -h 127.0.0.1, interval: 1s, start_period: 5m}
    deploy: {update_config: {monitor: 1s}}
volumes: {pg: {}}
`,
  );
  const output = await ok('cd blog; shoal deploy; shoal env rotate POSTGRES_PASSWORD');
  t.regex(output, /Changed the password of user app in blog_pg/);
  const logIn = (password: string) =>
    ok(
      `cd blog; shoal exec -T pg sh -c 'PGPASSWORD=${password} psql -h $(hostname -i | cut -d" " -f1) -U app -Atc "select 1"'`,
    );
  t.is(await logIn('$POSTGRES_PASSWORD'), '1');
  await t.throwsAsync(logIn('change-me'), { message: /authentication failed/ });
});
