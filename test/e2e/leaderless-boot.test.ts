// Reboots a manager and a worker while the cluster has no quorum. Both start their tasks and routes from their own disks.
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test from 'ava';
import { type Host, IMAGE, STATE, TestCluster, until } from './support/cluster.ts';

const SHOAL = join(import.meta.dirname, '../../deploy/shoal');
const SECRET = 'never-on-a-disk';
/** The password of `ann` is `secret`. */
const HASH = '$1$shoal$L17zjLu9c4mcCP6.w/IBu.';
const service = (node: string, files: string, own: object) => ({
  image: IMAGE,
  entrypoint: [
    'sh',
    '-c',
    `echo run >>/runs; cat ${files} /runs >/www/page; exec httpd -f -p 8080 -h /www`,
  ],
  restart: 'always',
  stop_grace_period: '0s',
  deploy: { placement: { constraints: [`node.hostname==${node}`] } },
  ...own,
});
const PROJECT = {
  'compose.yaml': JSON.stringify({
    services: {
      site: service('h1', '/run/secrets/key /shipped', {
        secrets: ['key'],
        volumes: ['./shipped:/shipped:ro'],
        'x-http': { host: 'site.test', port: 8080, 'basic-auth': 'users' },
      }),
      plain: service('h3', '/conf /shipped', {
        configs: ['conf'],
        volumes: ['./writable:/shipped'],
        ports: ['8081:8080'],
        'x-http': { host: 'plain.test', port: 8080, redirect: false },
      }),
      keyed: service('h3', '/run/secrets/key', { secrets: ['key'], ports: ['8082:8080'] }),
    },
    secrets: { key: { file: './key' }, users: { file: './users' } },
    configs: { conf: { file: './conf' } },
  }),
  key: `${SECRET}\n`,
  users: `ann:${HASH}\n`,
  conf: 'conf\n',
  shipped: 'shipped\n',
  writable: 'writable\n',
};

const cluster = new TestCluster('e2e-boot');
const project = mkdtempSync(join(tmpdir(), 'shoal-boot-'));

test.before(async () => {
  for (const [name, data] of Object.entries(PROJECT)) writeFileSync(join(project, name), data);
  await cluster.up(3, 2);
  await cluster.ok(cluster.host(1), 'swarm update --dispatcher-heartbeat 5s');
  // The hosts share this machine's file system, so hide the project from them.
  for (const host of cluster.hosts)
    await cluster.exec(host, 'mount', '-t', 'tmpfs', 'none', project);
});
test.after.always(async () => {
  await cluster.down();
  rmSync(project, { recursive: true });
});

/** Returns the words of the response's body, followed by its status. */
async function get(host: Host, url: string, ...flags: string[]): Promise<string> {
  const route = ['--noproxy', '*', '--connect-to', `::${host.address}:`];
  const curl = ['curl', '-sk', '-m', '5', '-w', ' %{http_code}', ...route, ...flags, url];
  return (await cluster.exec(host, ...curl)).stdout.trim().split(/\s+/).join(' ');
}

const serves = (host: Host, url: string, page: string, ...flags: string[]) =>
  until(`${host.name} to serve ${url}`, async () => {
    const response = await get(host, url, ...flags);
    if (response !== `${page} 200`) throw new Error(response);
    return true;
  });

test('a manager and a worker serve again after a reboot without a quorum', async (t) => {
  const [manager, lost, worker] = [cluster.host(1), cluster.host(2), cluster.host(3)];
  const [site, login] = ['https://site.test/page', '-uann:secret'];
  const file = join(project, 'compose.yaml');
  await cluster.shoal(manager, 'stack', 'deploy', '--resolve-image=never', '-c', file, 'app');
  await serves(worker, site, `${SECRET} shipped run`, login);

  for (const { name } of [lost, manager, worker]) await cluster.local('kill', '--host', name);
  await Promise.all([manager, worker].map(({ name }) => cluster.local('start', '--host', name)));
  await serves(manager, site, `${SECRET} shipped run run`, login);
  t.regex(await get(manager, site), / 401$/);
  await serves(worker, 'http://plain.test/page', 'conf writable run run');
  await serves(worker, 'http://plain.test:8081/page', 'conf writable run run');
  t.is(await get(worker, 'http://plain.test:8082/page'), '000', 'a task without its secret');
  t.is(await get(worker, site, login), '000', 'a route without its certificate');
  t.regex(await get(worker, 'http://site.test/page', login), /\b308$/);
  const readiness = (host: Host) => cluster.api(host, 'GET', '/readyz');
  // The manager regards itself as isolated until the rebooted worker has answered its probes.
  await serves(manager, 'http://plain.test/page', 'conf writable run run');
  await until('the manager to be ready', async () => {
    const { status, text } = await readiness(manager);
    if (status !== 200) throw new Error(text);
    return true;
  });
  t.regex((await readiness(worker)).text, /routes of this node wait for a leader/);
  const status = await cluster.exec(worker, SHOAL, '--host', `unix://${worker.socket}`, 'status');
  t.is(status.code, 5);
  t.regex(status.stdout, /^app_keyed\.1 +waiting .*secret.*\napp_plain\.1 +running /m);
  t.regex(status.stdout, /^h1 +unknown +unknown .*^Warning: routes of app_site wait/ms);
  for (const host of [manager, worker]) {
    const saved = readFileSync(join(STATE, cluster.name, host.name, 'state/tasks/assignments.bin'));
    t.true(saved.includes('plain.test'));
    for (const text of [SECRET, HASH, 'PRIVATE KEY']) t.false(saved.includes(text), text);
  }

  await cluster.local('start', '--host', lost.name);
  await serves(worker, 'http://plain.test:8082/page', `${SECRET} run run`);
  await serves(worker, site, `${SECRET} shipped run run`, login);
  await serves(lost, 'http://plain.test/page', 'conf writable run run');
  for (const name of ['site', 'plain', 'keyed']) await cluster.running(manager, `app_${name}`, 1);
});
