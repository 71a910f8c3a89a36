// Runs the remedies about data and the quorum on real hosts, with real PostgreSQL: the guide for databases, a restore in
// place during a power cut, and the loss of a node and of the majority.

import { execFile } from 'node:child_process';
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import test, { type ExecutionContext } from 'ava';
import { DashboardServer } from '../../cli/dashboard/io/dashboard-server.ts';
import { Engine } from '../../cli/engine/io/engine.ts';
import type { VolumeReplacementJson } from '../../shared/docker/api/volume-replacement.ts';
import { BROWSER_WITHIN_MS, openBrowser } from '../support/browser.ts';
import { choicesOf, remedyIn } from '../support/remedies.ts';
import { opened, row } from '../web/jobs/job.ts';
import { BOUNDS, IMAGE, IMAGE_TAR, TestCluster, until } from './support/cluster.ts';
import { createDisk } from './support/disks.ts';
import { followGuide } from './support/guide.ts';

const ROOT = fileURLToPath(new URL('../../', import.meta.url));
const LIMIT_MS = 180_000;
const exec = promisify(execFile);
const cluster = new TestCluster('e2e-rest');
const directory = await mkdtemp(join(tmpdir(), 'shoal-restore-'));

/** Runs a script in which `shoal` talks to h1. Its standard error is part of `stdout`. */
async function run(script: string) {
  const env = {
    ...process.env,
    PATH: `${ROOT}deploy:${process.env.PATH}`,
    DOCKER_HOST: `unix://${cluster.host(1).socket}`,
  };
  const { code, stdout } = await exec('sh', ['-ec', `exec 2>&1 </dev/null\n${script}`], {
    ...BOUNDS,
    cwd: directory,
    env,
  }).then(
    (output) => ({ code: 0, ...output }),
    (error: { code: number; stdout: string }) => error,
  );
  return { code, stdout: stdout.trim() };
}

async function ok(script: string): Promise<string> {
  const { code, stdout } = await run(script);
  if (code !== 0) throw new Error(`${script} exited with ${code}:\n${stdout}`);
  return stdout;
}

const status = async () => (await run('shoal status')).stdout;

/** Waits for a problem, runs the first alternative of its remedy that needs no new server, and waits for its end. */
async function followRemedy(t: ExecutionContext, kind: string, name = ''): Promise<string> {
  const choiceOf = (text = '') =>
    choicesOf(text).find((one) => !one.flat().includes('root@SERVER'));
  const remedy = await until(
    kind,
    async () => {
      const text = remedyIn(await status(), kind, name);
      return choiceOf(text) && text;
    },
    LIMIT_MS,
  );
  t.log(`${kind} ${remedy}`);
  for (const words of choiceOf(remedy) ?? []) t.log(await ok(`shoal '${words.join("' '")}'`));
  await until(`the end of ${kind}`, async () => !remedyIn(await status(), kind, name), LIMIT_MS);
  return remedy;
}

test.before(async () => {
  const rootfsOf = (version: string) => IMAGE_TAR.replace(/[^/]*$/, `postgres-${version}.tar`);
  await createDisk(cluster, 'h2', 2048);
  await cluster.up(4, 3);
  const h1 = cluster.host(1);
  await cluster.ok(h1, 'swarm update --dispatcher-heartbeat 3s');
  // The hosts share this machine's file system, so hide the project from them.
  await mkdir(join(directory, 'shop'));
  for (const host of cluster.hosts)
    await cluster.exec(host, 'mount', '-t', 'tmpfs', 'none', join(directory, 'shop'));
  await cluster.ok(h1, `tag ${IMAGE} nginx:1.27`);
  for (const version of ['15', '17']) {
    await exec('bash', [`${ROOT}test/e2e/support/postgres-image.sh`, version, rootfsOf(version)]);
    const changes = [
      `ENV PATH=/bin:/usr/lib/postgresql/${version}/bin PGDATA=/var/lib/postgresql/data TZ=UTC`,
      'VOLUME /var/lib/postgresql/data',
      'STOPSIGNAL SIGINT',
      'CMD ["start-postgres"]',
    ].flatMap((change) => ['-c', change]);
    await cluster.ok(h1, 'import', ...changes, rootfsOf(version), `postgres:${version}`);
  }
});
test.after.always(async () => {
  await cluster.down();
  await rm(directory, { recursive: true, force: true });
});

const psql = (service: string, query: string) =>
  `shoal exec -T ${service} psql -h 127.0.0.1 -U postgres -Atc "${query}"`;

test.serial('the guide restores a table, and upgrades PostgreSQL 15 to 17', async (t) => {
  const rows = 'select string_agg(item, chr(44) order by id) from orders';
  const steps = {
    'shoal deploy --prune': {
      before: `sed -i '/^  db:/,+4d; s/HOST: db\\b/HOST: db17/; s/pgdata: {}, //' compose.yaml`,
    },
    'shoal deploy --yes': { before: `test "$(${psql('db', rows)})" = tea,jam` },
    'shoal deploy': { before: 'echo DB_PASSWORD=example > .env' },
    'run-now': {
      before: psql(
        'db',
        "create table orders (id serial primary key, item text); insert into orders (item) values ('tea'), ('jam')",
      ),
    },
    '-t orders': { before: psql('db', "update orders set item = 'lost'") },
  };
  await followGuide(
    { name: 'databases', replace: [[/## MariaDB.*/gs, '']], steps },
    { laptop: { directory, run }, name: 'guide', replace: [], log: t.log },
  );
  t.is(await ok(`cd guide; ${psql('db17', rows)}`), 'tea,jam');
  t.regex(await ok(`cd guide; ${psql('db17', 'show server_version')}`), /^17\./);
  await ok('shoal stack rm guide');
});

// The web server ignores SIGTERM, so that the test can cut the power while the tasks stop.
const SHOP = `services:
  db:
    image: postgres:15
    environment: {POSTGRES_PASSWORD: example}
    healthcheck: {test: pg_isready -h 127.0.0.1 -U postgres, interval: 1s}
    deploy: &placed
      labels: {shoal.place-volume: follow}
      placement: {constraints: [node.labels.data==yes]}
      update_config: {monitor: 1s}
  web:
    image: ${IMAGE}
    command: sh -c "trap '' TERM; exec sleep 1d"
    stop_grace_period: 2s
    volumes: [./uploads:/uploads, cache:/cache]
    deploy: *placed
volumes: {cache: {}}
`;

const inShop = (script: string) => ok(`cd shop\n${script}`);
const write = (day: string) =>
  inShop(`${psql('db', `create table if not exists days (day text); insert into days values ('${day}')`)}
    shoal exec -T web sh -c 'touch /uploads/${day} /cache/${day}; sync'`);
/** Returns the days that the database, the bind and the named volume have. */
const content = () =>
  until(
    'the content of the stack',
    () =>
      inShop(`${psql('db', 'select string_agg(day, chr(32) order by day) from days')}
        shoal exec -T web sh -c 'echo $(ls /uploads) / $(ls /cache)'`),
    LIMIT_MS,
  );
const MONDAY = 'monday\nmonday / monday';
const TUESDAY = 'monday tuesday\nmonday tuesday / monday tuesday';

test.serial('one command returns a stack to a backup, also if the power fails', async (t) => {
  await mkdir(join(directory, 'shop/uploads'), { recursive: true });
  await writeFile(join(directory, 'shop/compose.yaml'), SHOP);
  await cluster.ok(cluster.host(1), 'node update --label-add data=yes h2');
  await inShop('shoal deploy');
  await write('monday');
  await ok(`mkdir backups; echo 'a test passphrase' | shoal secret create key -
    shoal backup schedule '0 3 1 1 *' --to ${directory}/backups --passphrase-secret key --stack shop
    shoal backup now`);
  await write('tuesday');
  const [backup] = /shoal-\w+-\w+Z\.backup/.exec(await ok('ls backups')) ?? [];
  const restoring = ok(`shoal backup restore ${backup} --stack shop --replace`);
  const stopping = until('the tasks to be stopped', async () => {
    const { body } = await cluster.api(cluster.host(1), 'GET', '/cluster/volume-replacements');
    return (body as VolumeReplacementJson[]).some(({ Phase }) => Phase === 'stopping');
  });
  await Promise.race([restoring, stopping]);
  await cluster.local('power-cut', '--host', 'h2');
  await cluster.local('start', '--host', 'h2');
  const restored = await restoring;
  t.log(restored);
  t.regex(
    restored,
    /Volume shop_cache gets the content of \d.*The tasks of shop_db, shop_web stop/s,
  );
  t.is(await content(), MONDAY);

  const [[revert = []] = []] = choicesOf(restored.slice(restored.indexOf('To undo')));
  await ok(`shoal ${revert.join(' ')}`);
  t.is(await content(), TUESDAY);
});

test.serial('one volume is restored through the client, and emptied', async (t) => {
  const [backup] = /shoal-volume-\w+-shop_cache@\S+/.exec(await ok('ls backups')) ?? [];
  const refusal = await run(
    `SHOAL_PASSPHRASE='a test passphrase' shoal backup restore ${backup} --node h2`,
  );
  t.regex(refusal.stdout, /--replace/);
  await ok(`shoal backup restore ${backup} --node h2 --replace --from ${directory}/backups --passphrase-file /dev/fd/3 3<<END
a test passphrase
END`);
  t.is(await content(), 'monday tuesday\nmonday tuesday / monday');
  t.regex(await ok('shoal volume empty shop_cache'), /is empty/);
  t.is(await content(), 'monday tuesday\nmonday tuesday /');
});

test.serial("a restore overwrites another stack's volume only with the flag", async (t) => {
  const [backup] = /shoal-volume-\w+-shop_cache@\S+/.exec(await ok('ls backups')) ?? [];
  await mkdir(join(directory, 'copy'));
  await writeFile(
    join(directory, 'copy/compose.yaml'),
    `services:
  web: {image: ${IMAGE}, command: sleep 1d, init: true, volumes: [cache:/cache], deploy: {update_config: {monitor: 1s}}}
volumes: {cache: {}}
`,
  );
  await ok('cd copy; shoal deploy');
  const restore = `shoal backup restore ${backup} --replace --volume copy_cache`;
  t.regex((await run(restore)).stdout, /has the data of copy_web.*Nothing was changed/s);
  await ok(`${restore} --allow-shared-volumes`);
  t.is(
    await until('the restored file', () => ok('cd copy; shoal exec -T web ls /cache')),
    'monday',
  );
  await ok('shoal stack rm copy');
});

test.serial('the dashboard lists the backups of a volume, and restores one', async (t) => {
  const server = await DashboardServer.open(new Engine(`unix://${cluster.host(1).socket}`));
  t.teardown(() => server.close());
  const browser = await openBrowser();
  t.teardown(() => browser.close());
  const page = await browser.newPage();
  page.setDefaultTimeout(BROWSER_WITHIN_MS);
  await page.goto(server.url);
  await page.getByRole('link', { name: 'Backups' }).click();
  const volume = row(page, 'backups of volumes', 'shop_cache').filter({ hasNotText: 'outdated' });
  await volume.getByRole('button', { name: 'Backups…' }).click();
  await opened(page, /^Backups of shop_cache on h\d$/)
    .getByRole('button', { name: 'Restore…' })
    .click();
  await opened(page, /^Restore shop_cache on h\d$/)
    .getByRole('button', { name: 'Restore' })
    .click();
  await page.getByRole('status').getByText('Restored shop_cache').waitFor();
  t.is(await content(), 'monday tuesday\nmonday tuesday / monday');
});

test.serial('a site that fails every request is critical after its third visitor', async (t) => {
  const h1 = cluster.host(1);
  await mkdir(join(directory, 'site'));
  const page = String.raw`printf '#!/bin/sh\n[ -e /tmp/works ] || echo Status: 500\necho\n'`;
  await writeFile(
    join(directory, 'site/compose.yaml'),
    `services:
  app:
    image: ${IMAGE}
    command: [sh, -c, ${JSON.stringify(`mkdir -p /tmp/cgi-bin; ${page} >/tmp/cgi-bin/index.cgi; chmod +x /tmp/cgi-bin/*; exec httpd -f -p 8000 -h /tmp`)}]
    init: true
    x-http: {host: site.test, port: 8000, redirect: false}
    deploy: {update_config: {monitor: 1s}}
`,
  );
  t.regex(await ok('cd site; shoal deploy'), /site\.test\S* does not work: .*500/);
  await until('the warning', async () => /route-visit-failed/.test(await status()), LIMIT_MS);
  t.notRegex(await status(), /route-down/, 'the probes of a deployment are no visitors');
  const visit = async () =>
    (
      await cluster.exec(
        h1,
        'curl',
        '-s',
        '-w',
        '%{http_code}',
        '-H',
        'Host: site.test',
        h1.address,
      )
    ).stdout;
  for (let visitor = 0; visitor < 3; visitor++) t.is(await visit(), '500');
  await until('the problem', async () => /CRITICAL.*route-down/.test(await status()), LIMIT_MS);
  await ok('cd site; shoal exec -T app touch /tmp/works');
  await until(
    'a probe to end it',
    async () => !/route-(down|visit)/.test(await status()),
    LIMIT_MS,
  );
  await ok('shoal stack rm site');
});

test.serial('the remedies for a lost manager and its data work', async (t) => {
  const h1 = cluster.host(1);
  const flags =
    '--constraint node.labels.data==yes --mount src=legacy,dst=/data --label shoal.place-volume=prefer';
  await cluster.create(h1, 'legacy', flags, 'sh', '-c', 'date >/data/id; exec serve');
  await cluster.ok(h1, 'node update --label-add data=yes h3');
  await cluster.local('kill', '--host', 'h2');
  t.regex(
    await followRemedy(t, 'data-unavailable', 'shop_db'),
    /start h2 again.* --replace --node h3" .* taken .* before the loss/,
  );
  await followRemedy(t, 'data-unavailable', 'shop_web');
  await followRemedy(t, 'quorum-at-risk');
  const current = await until('the remedies to follow the removal', async () => {
    const text = await status();
    return /data-left-behind/.test(text) && !/start h2| h2"/.test(text) && text;
  });
  t.notRegex(current, /node-down/);
  await followRemedy(t, 'data-left-behind');
  t.is(await content(), MONDAY);
});

test.serial('the remedy for a lost majority works', async (t) => {
  for (const host of ['h3', 'h4']) await cluster.local('kill', '--host', host);
  t.regex(await followRemedy(t, 'no-quorum'), /h[34] or h[34]\. .*--force-new-cluster" on h1/);
  t.is(await cluster.ok(cluster.host(1), 'node ls --format {{.Hostname}}'), 'h1');
});
