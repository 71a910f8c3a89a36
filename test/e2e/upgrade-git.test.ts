// Upgrades a cluster of the previous release whose stacks follow Git and have stored values. One stack is the Django example.
import { cp } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import test from 'ava';
import type { StackValuesJson } from '../../shared/docker/api/stack-values.ts';
import { loadDjangoImages } from '../examples/django/project.ts';
import { Site } from '../examples/django/site.ts';
import { PREVIOUS_COMMIT, releasedVersion } from '../support/released-version.ts';
import { type Host, IMAGE, type TaskView, until } from './support/cluster.ts';
import { GitSite, type Repository } from './support/git-site.ts';
import { awaitMigration } from './support/upgrade-format.ts';

const ROOT = resolve(import.meta.dirname, '../..');
const STACKS = ['django', 'notes'];
const released = releasedVersion(PREVIOUS_COMMIT);
const site = new GitSite('e2e-upgi');
const { cluster } = site;
let django: Repository;
let notes: Repository;
let before: Awaited<ReturnType<typeof snapshot>>;

/** The database reads a committed `.env`, a stored env file, a stored secret, a generated password and a relative bind. */
const NOTES = `x-generate: {PASSWORD: base64}
services:
  db:
    build: db
    env_file: [.env, db.env]
    environment: {PASSWORD: "\${PASSWORD}", TAG: "\${TAG:-default}"}
    secrets: [key]
    volumes: [data:/data, ./init:/init]
    deploy: {update_config: {monitor: 1s}}
volumes: {data: {}}
secrets: {key: {file: key.txt}}
`;

/** Runs the client in a clone, and returns its output. Throws if it fails. */
async function shoal({ clone }: Repository, line: string): Promise<string> {
  const { code, text } = await site.shoalIn(clone, ...line.split(' '));
  if (code !== 0) throw new Error(`shoal ${line} exited with ${code}:\n${text}`);
  return text;
}

/** Returns the stored values, and the container and the variables of each running task. */
async function snapshot() {
  const values = STACKS.map(async (stack) => {
    const { Variables, Files } = await site.get<StackValuesJson>(`/stacks/${stack}/values`);
    return { Variables, Files };
  });
  const tasks = (await site.get<TaskView[]>('/tasks'))
    .filter(({ DesiredState }) => DesiredState === 'running')
    .map(({ ID, Status, Spec }) => [ID, [Status.ContainerStatus?.PID, Spec.ContainerSpec.Env]]);
  return { values: await Promise.all(values), tasks: Object.fromEntries(tasks) };
}

async function upgrade(host: Host): Promise<void> {
  await cluster.local('restart', '--host', host.name, '--root', ROOT);
  await cluster.ready(host, 3);
}

/** Deploys the files of the running commit again, as a new commit without changes. */
async function redeploy(repository: Repository): Promise<void> {
  const hash = await repository.pushIndex('Change nothing');
  const output = await shoal(repository, 'git sync');
  if (!output.includes(`runs commit ${hash}`)) throw new Error(output);
}

const title = () => until('the site', () => new Site(cluster.host(1).address, 'route').title());

test.before(async () => {
  await site.up('--root', released);
  site.clientRoot = released;
  // On a busy machine, a restart can take longer than the default three heartbeats.
  await cluster.ok(site.manager, 'swarm update --dispatcher-heartbeat 5m');
  await loadDjangoImages(cluster, [site.manager]);
  for (const image of [IMAGE, 'python:3.13-slim', 'postgres:17', 'nginx:1.27', 'redis:7'])
    await site.publish(image);
  await site.serveHttps('secret');
  [django, notes] = await Promise.all([site.repository('django'), site.repository('notes')]);
  await cp(join(ROOT, 'examples/django'), django.clone, { recursive: true });
  await django.push('Add the site', { '.gitignore': '.env\n' });
  await notes.push('Add the notes', {
    'compose.yaml': NOTES,
    '.env': 'DB_USER=committed\n',
    'db.env': 'ROLE=primary\n',
    'key.txt': 'a stored key\n',
    'db/Dockerfile': `FROM ${IMAGE}\nRUN cat /proc/sys/kernel/random/uuid >/built\n`,
    'init/schema.sql': 'select 1;\n',
    '.gitignore': 'db.env\nkey.txt\n',
  });
  await shoal(django, 'env import .env');
  await shoal(notes, 'env import db.env key.txt');
  // The previous release gives neither SITE_TITLE nor DB_USER to an `env_file`.
  await shoal(django, 'env set SITE_TITLE=Unreached');
  await shoal(notes, 'env set DB_USER=unreached TAG=stored');
  for (const [repository, name] of [
    [django, 'django'],
    [notes, 'notes'],
  ] as const) {
    const url = `https://${site.server.address}/${name}.git`;
    await shoal(repository, `git follow ${url} --token-file ${site.directory}/token`);
  }
  await title();
  before = await snapshot();
});
test.after.always(() => site.down());

test.serial('a commit restarts nothing while the managers have different versions', async (t) => {
  const leader = await cluster.leader(site.manager);
  await upgrade(leader);
  await upgrade(cluster.hosts.find((host) => host !== leader) as Host);
  for (const repository of [django, notes]) await redeploy(repository);
  t.deepEqual(await snapshot(), before);
});

test.serial('after the upgrade, the stacks have their values and restart nothing', async (t) => {
  for (const host of cluster.hosts) await upgrade(host);
  await awaitMigration(cluster);
  site.clientRoot = undefined;
  for (const repository of [django, notes]) {
    t.regex(await shoal(repository, 'env apply'), /has no pending values/);
    await shoal(repository, 'git pause');
    await shoal(repository, 'git resume');
    await redeploy(repository);
    t.regex(await shoal(repository, 'env apply'), /has no pending values/);
  }
  t.deepEqual(await snapshot(), before);
  t.regex(await shoal(django, 'env'), /^SITE_TITLE .* overridden$/m);
  t.is(await title(), 'Uploads');
});

test.serial('a value that is stored again reaches the env file, and stays', async (t) => {
  const args = ['env', 'set', 'SITE_TITLE=Diary'];
  const { code, text } = await site.shoalAgreeing(django.clone, args, async () => undefined);
  t.is(code, 0, text);
  t.regex(text, /Apply the stored values now\? This updates django_/);
  t.is(await title(), 'Diary');
  await shoal(django, 'env rotate POSTGRES_PASSWORD');
  t.is(await title(), 'Diary');
  const rotated = await snapshot();
  t.notRegex(JSON.stringify(rotated.tasks), /POSTGRES_PASSWORD=change-me/);
  await redeploy(django);
  t.deepEqual(await snapshot(), rotated);
});
