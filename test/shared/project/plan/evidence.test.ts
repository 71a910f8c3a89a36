import test from 'ava';
import { checked, unchecked } from '../../../../shared/checked.ts';
import type { HiddenFilesJson } from '../../../../shared/docker/api/image-files.ts';
import type { Facts } from '../../../../shared/project/plan/facts.ts';
import { type Finding, ofClass } from '../../../../shared/project/plan/findings.ts';
import {
  hiddenDirectoryHints,
  staleVolumeWarnings,
} from '../../../../shared/project/plan/hidden-files.ts';
import { viewOfJson } from '../../../../shared/project/plan/json-view.ts';
import { planChanges } from '../../../../shared/project/plan/plan.ts';
import { blockersOf, questionsOf } from '../../../../shared/project/plan/questions.ts';
import { findingText } from '../../../../shared/project/plan/text.ts';
import {
  type FactReader,
  readContainerFacts,
} from '../../../../shared/project/preview/read-facts.ts';

import { stackOf } from '../../../support/compose.ts';

const FILES = {
  one: { external: true, name: 'shop_one' },
  two: { external: true, name: 'shop_two' },
};
const viewsOf = (service: object, name = 'db') =>
  stackOf({
    services: { [name]: service },
    volumes: { a: {}, b: {} },
    secrets: FILES,
    configs: FILES,
  }).services.map((spec) => viewOfJson(spec));

const PG = { image: 'postgres:17.1', volumes: ['a:/var/lib/postgresql/data'] };
const PG18 = { image: 'postgres:18', volumes: ['a:/var/lib/postgresql'] };
const MARIADB = { image: 'mariadb:11.4', volumes: ['a:/var/lib/mysql'] };
const REDIS = { image: 'redis:7', volumes: ['a:/data'] };
const REDIS8 = { ...REDIS, image: 'redis:8' };
const RABBIT = { image: 'rabbitmq:4', volumes: ['a:/var/lib/rabbitmq'] };
const APP = { image: 'app:1.4' };
const UPLOADS = { ...APP, volumes: ['a:/app/uploads'] };
const env = (service: object, environment: object) => ({ ...service, environment });
const built = (digit: string) => ({
  ...UPLOADS,
  image: `shop-db:${digit.repeat(12)}@sha256:${digit.repeat(64)}`,
});
const script = (source: string) => ({
  ...PG,
  configs: [{ source, target: '/docker-entrypoint-initdb.d/init.sql' }],
});
const password = (source: string) => ({
  ...env(PG, { POSTGRES_PASSWORD_FILE: '/run/secrets/key' }),
  secrets: [{ source, target: 'key' }],
});
const written = (isComplete: boolean, ...paths: string[]): Facts => ({
  writtenFiles: new Map([
    [
      'shop_db',
      {
        directories: paths.map((path) => ({ path, files: 2, sizeBytes: 9 })),
        volumes: [],
        isComplete,
      },
    ],
  ]),
});

// A question mark follows the codes that cause a question, and an exclamation mark those that also stop a script.
// biome-ignore format: one case on each line
const CASES: readonly [title: string, before: object, after: object, expected: string, facts?: Facts][] = [
  ['another PGDATA', PG, env(PG, { PGDATA: '/var/lib/postgresql/data/hunter' }), 'database-relocated?'],
  ['a removed PGDATA', env(PG, { PGDATA: '/var/lib/postgresql/data/hunter' }), PG, 'database-relocated?'],
  ['the default PGDATA', PG, env(PG, { PGDATA: '/var/lib/postgresql/data/' }), ''],
  ['the default PGDATA of version 18', PG18, env(PG18, { PGDATA: '/var/lib/postgresql/18/docker' }), ''],
  ['another PGDATA for a missing volume', PG, env(PG, { PGDATA: '/var/lib/postgresql/data/x' }), '', { storage: new Map([['shop_a', 'missing']]) }],
  ['an update with PGDATA outside the volume', env(PG, { PGDATA: '/hunter' }), env(PG, { PGDATA: '/hunter', TZ: 'UTC' }), 'database-outside-volume!', written(true, '/hunter')],
  ['another --datadir', MARIADB, { ...MARIADB, command: '--datadir=/var/lib/mysql/new' }, 'database-relocated?'],
  ['another password', env(PG, { POSTGRES_PASSWORD: 'a' }), env(PG, { POSTGRES_PASSWORD: 'hunter' }), 'initialization-skipped'],
  ['another password in a secret', password('one'), password('two'), 'initialization-skipped'],
  ['the same password in a secret', env(PG, { POSTGRES_PASSWORD: 'a' }), password('one'), ''],
  ['a password after a failed start', PG, env(PG, { POSTGRES_PASSWORD: 'a' }), '', { stopped: ['shop_db'] }],
  ['the end of trust', env(PG, { POSTGRES_HOST_AUTH_METHOD: 'trust' }), PG, 'initialization-skipped'],
  ["MariaDB's other prefix", env(MARIADB, { MYSQL_USER: 'a' }), env(MARIADB, { MARIADB_USER: 'a' }), ''],
  ['the password of a client', env(UPLOADS, { POSTGRES_PASSWORD: 'a' }), env(UPLOADS, { POSTGRES_PASSWORD: 'b' }), ''],
  ['another init script', script('one'), script('two'), 'initialization-skipped'],
  ['a removed init script', script('one'), PG, ''],
  ['appendonly', REDIS, { ...REDIS, command: 'sh -c "redis-server --appendonly yes"' }, 'snapshot-ignored!'],
  ['appendonly before the first snapshot', REDIS, { ...REDIS, command: '--appendonly yes' }, 'snapshot-ignored!', { storage: new Map([['shop_a', 'unwritten']]) }],
  ['appendonly for a Redis that has never run', REDIS, { ...REDIS, command: '--appendonly yes' }, '', { storage: new Map([['shop_a', 'unwritten']]), stopped: ['shop_db'] }],
  ['the end of appendonly', { ...REDIS, command: '--appendonly yes' }, REDIS, ''],
  ['the end of appendonly without snapshots', { ...REDIS, command: '--appendonly yes --save ""' }, REDIS, 'database-relocated?'],
  ['a host name for RabbitMQ', RABBIT, { ...RABBIT, hostname: 'queue' }, 'database-renamed?'],
  ['the present host name for RabbitMQ', RABBIT, { ...RABBIT, hostname: 'shop-db-1' }, ''],
  ['a major version of a database', { ...PG, image: 'postgres:16' }, PG, 'image-with-data?'],
  ['a major version with another data path', PG, { ...PG, image: 'postgres:18' }, 'image-with-data?,postgres-mount-outdated?'],
  ['a minor version of PostgreSQL', PG, { ...PG, image: 'postgres:17.2' }, ''],
  ['a minor version of MariaDB', MARIADB, { ...MARIADB, image: 'mariadb:11.8' }, 'image-with-data'],
  ['a minor version with uploads', UPLOADS, { ...UPLOADS, image: 'app:1.5' }, ''],
  ['a major version with uploads', UPLOADS, { ...UPLOADS, image: 'app:2.0' }, 'image-with-data'],
  ['a new build with uploads', built('1'), built('b'), ''],
  ['a web port', APP, { ...APP, ports: ['81:3000'] }, ''],
  ['an unusual port', APP, { ...APP, ports: ['32400:32400', '53:53/udp'] }, ''],
  ["a database's port in another image", APP, { ...APP, ports: ['81:1433'] }, 'port-published!'],
  ['another port of a database', REDIS, { ...REDIS, ports: ['7000:7000'] }, 'port-published!'],
  ['a web port that was private', { ...APP, ports: ['127.0.0.1:81:80'] }, { ...APP, ports: ['81:80'] }, 'port-published!'],
  ['a private port that gets another number', { ...APP, ports: ['127.0.0.1:81:80'] }, { ...APP, ports: ['82:80'] }, 'port-published!'],
  ['another number for a port that was also public', { ...APP, ports: ['127.0.0.1:81:80', '82:80'] }, { ...APP, ports: ['83:80'] }, ''],
  ['the port of a database', REDIS, { ...REDIS, ports: ['80:6379'] }, 'port-published!'],
  ['fewer replicas without data', { ...APP, scale: 3 }, APP, 'fewer-replicas'],
  ['an update with written files', APP, env(APP, { A: 'a' }), 'files-deleted!', written(true, '/app/uploads')],
  ['scaling up with written files', APP, { ...APP, scale: 2 }, '', written(true, '/app/uploads')],
  ['a volume for written files', APP, UPLOADS, 'path-covered!', written(true, '/app/uploads')],
  ['a volume where nothing is written', APP, UPLOADS, '', written(true)],
  ['a volume after an incomplete search', APP, UPLOADS, 'path-covered?', written(false)],
  ['a first volume for a database', { image: 'redis:8' }, REDIS8, 'path-covered!', written(true)],
  ['a second volume for a database', PG, { ...PG, volumes: [...PG.volumes, 'b:/dumps'] }, 'path-covered?', written(true)],
  ['an update of a database without a volume', { image: 'redis:8' }, env({ image: 'redis:8' }, { A: 'a' }), 'database-emptied!'],
  ['the repair of a database without a volume', { image: 'redis:8' }, env({ image: 'redis:8' }, { A: 'a' }), '', { stopped: ['shop_db'] }],
  ['a dropped anonymous volume', { ...APP, volumes: ['/data'] }, APP, 'anonymous-volume-dropped!', written(false)],
  ['a dropped anonymous volume without files', { ...APP, volumes: ['/data'] }, APP, '', written(true)],
  ['an update with an exposed port', { ...REDIS, ports: ['6379:6379'] }, env({ ...REDIS, ports: ['6379:6379'] }, { A: 'a' }), ''],
  ['a volume that is no longer mounted', UPLOADS, APP, 'data-unmounted?'],
  ['the bind of a file', APP, { ...APP, volumes: ['/srv/app.conf:/etc/app.conf'] }, ''],
];

for (const [title, before, after, expected, facts] of CASES) {
  test(`the plan for ${title} has ${expected || 'no warning'}`, (t) => {
    const findings = planChanges({ before: viewsOf(before), after: viewsOf(after) }, facts);
    const warnings = ofClass(findings, 'surprising');
    const asked = questionsOf(findings);
    const blockers = blockersOf(findings);
    const markOf = (one: Finding) =>
      blockers.includes(one) ? '!' : asked.includes(one) ? '?' : '';
    t.is(warnings.map((one) => one.code + markOf(one)).join(), expected);
    t.notRegex(JSON.stringify(findings), /hunter/);
  });
}

test('the plan names the host name that a renamed RabbitMQ needs', (t) => {
  const warnings = (service: object) =>
    questionsOf(planChanges({ before: viewsOf(RABBIT), after: viewsOf(service, 'queue') })).map(
      findingText,
    );
  t.regex(warnings(RABBIT).join(), /^shop_queue gets another host name.*"hostname: shop-db-1"$/);
  t.deepEqual(warnings({ ...RABBIT, hostname: 'shop-db-1' }), []);
});

test('the search for written files is incomplete if a node cannot search', async (t) => {
  const task = (ContainerID: string) => ({
    Spec: {},
    DesiredState: 'running',
    Status: {
      State: 'running',
      Timestamp: '1970-01-01T00:00:50Z',
      ReadyAt: '1970-01-01T00:00:07Z',
      ContainerStatus: { ContainerID },
    },
  });
  const Directories = [{ Path: '/up', Files: 1, SizeBytes: 3 }];
  const get = async () => ['new', 'new', 'old'].map(task);
  const tryGet = async (path: string) =>
    path === '/containers/new/written-files?ready=7000'
      ? checked({ Directories, Volumes: [], Complete: true })
      : unchecked('h2 is down');
  const transition = { before: viewsOf(APP), after: viewsOf(env(APP, { A: 'a' })) };
  const facts = await readContainerFacts({ get, tryGet } as FactReader, transition);
  t.regex(
    questionsOf(planChanges(transition, facts)).map(findingText).join(),
    /in \/up \(2 files, 6 B\), and possibly elsewhere\./,
  );
  t.deepEqual(
    planChanges(transition, facts).flatMap((one) =>
      one.code === 'unchecked' ? findingText(one) : [],
    ),
    [
      'cannot check whether this deletes files that shop_db has written outside its volumes: h2 is down',
    ],
  );
});

const hidden = (files: Readonly<Record<string, number>>, more = {}): HiddenFilesJson => ({
  Mounts: [
    {
      Target: '/app',
      HasWorkingDirectory: true,
      Files: Object.entries(files).map(([Path, Version]) => ({ Path, Version })),
      ...more,
    },
  ],
});

test('a volume is stale only for the files that the image has changed', (t) => {
  const warnings = (before: HiddenFilesJson, targets = ['/app']) =>
    staleVolumeWarnings(
      'web',
      targets,
      before,
      hidden({ '/app/seed': 1, '/app/src/main.js': 2 }),
    ).join();
  t.regex(warnings(hidden({ '/app/seed': 1 })), /in \/app \(src\/main.js\)/);
  t.is(warnings(hidden({ '/app/seed': 1 }, { SearchedDepth: 1 })), '');
  t.is(warnings(hidden({}), []), '');
});

test('a hint names the directories that the mount of a working directory hides', (t) => {
  const files = { '/app/node_modules': 0, '/app/main.js': 1 };
  t.regex(hiddenDirectoryHints('web', hidden(files)).join(), /hides \/app\/node_modules of/);
  t.deepEqual(hiddenDirectoryHints('web', hidden(files, { HasWorkingDirectory: false })), []);
});
