// Real etcd, declared as three services of one availability group, on a cluster with the default heartbeat.
import { execFile } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import { join, resolve } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { promisify } from 'node:util';
import test, { type ExecutionContext } from 'ava';
import { DEFAULT_HEARTBEAT_MS } from '../../manager/model/nodes/heartbeat.ts';
import type { ServiceJson } from '../../shared/docker/api/swarm.ts';
import { SHOAL_VERSION } from '../../shared/version.ts';
import { type Host, TestCluster, until } from './support/cluster.ts';
import { PackagedHosts } from './support/packaged-hosts.ts';

const ROOT = resolve(import.meta.dirname, '../..');
const IMAGE = 'e2e-etcd:1';
const MEMBERS = [1, 2, 3];
const SAMPLE_MS = 200;
const CONNECT_LIMIT_MS = 2_000;
const WRITE_LIMIT_MS = 5_000;

const cluster = new TestCluster('e2e-grp');
const hosts = new PackagedHosts(cluster);
const acknowledged: string[] = [];
let writes = 0;

const portOf = (member: number) => 23_790 + member;
const serviceOf = (member: number) => `kv_etcd-${member}`;
const endpoints = (member: number) =>
  cluster.hosts.map(({ address }) => ({ host: address, port: portOf(member) }));

async function shoal(...args: string[]): Promise<string> {
  const { code, text } = await hosts.shoal(args);
  if (code !== 0) throw new Error(`shoal ${args.join(' ')}: ${text}`);
  return text;
}

function deploy(version: number, group?: string): Promise<string> {
  const service = (member: number) => ({
    image: IMAGE,
    command: ['start-etcd'],
    hostname: `etcd-${member}`,
    environment: { VERSION: String(version) },
    healthcheck: {
      test: ['CMD', 'etcd-health'],
      timeout: '3s',
      start_period: '10m',
      start_interval: '1s',
    },
    ports: [{ target: 2379, published: portOf(member), mode: 'host' }],
    volumes: [`data-${member}:/data`],
    deploy: { endpoint_mode: 'dnsrr', update_config: { monitor: '1s' } },
    'x-availability-group': group,
  });
  const file = {
    services: Object.fromEntries(MEMBERS.map((member) => [`etcd-${member}`, service(member)])),
    volumes: Object.fromEntries(MEMBERS.map((member) => [`data-${member}`, {}])),
  };
  writeFileSync(join(hosts.directory, 'kv.yaml'), JSON.stringify(file));
  return shoal('stack', 'deploy', '--yes', '--resolve-image', 'never', '-c', 'kv.yaml', 'kv');
}

/** Returns the running task of each member. */
async function tasks(from = cluster.host(1)) {
  const found = await Promise.all(MEMBERS.map((one) => cluster.running(from, serviceOf(one), 1)));
  return found.flat();
}
const taskIds = async () => (await tasks()).map(({ ID }) => ID);

function accepts(endpoint: Readonly<{ host: string; port: number }>): Promise<void> {
  return new Promise((done, fail) => {
    const socket = connect({ ...endpoint, signal: AbortSignal.timeout(CONNECT_LIMIT_MS) });
    socket.on('error', fail).on('connect', () => {
      socket.destroy();
      done();
    });
  });
}

async function listeningMembers(): Promise<number> {
  const results = await Promise.allSettled(
    MEMBERS.map((member) => Promise.any(endpoints(member).map(accepts))),
  );
  return results.filter(({ status }) => status === 'fulfilled').length;
}

/** Sends a request to a member, on whichever host it runs. */
function etcd(member: number, call: string, body: object) {
  const request = { method: 'POST', body: JSON.stringify(body) };
  return Promise.any(
    endpoints(member).map(async ({ host, port }) => {
      const signal = AbortSignal.timeout(WRITE_LIMIT_MS);
      const response = await fetch(`http://${host}:${port}/v3/kv/${call}`, { ...request, signal });
      if (!response.ok) throw new Error(await response.text());
      return (await response.json()) as { kvs?: { key: string }[] };
    }),
  );
}

async function write(): Promise<void> {
  const key = btoa(`key-${writes++}`);
  const [result] = await Promise.allSettled([
    Promise.any(MEMBERS.map((member) => etcd(member, 'put', { key }))),
  ]);
  if (result.status === 'fulfilled') acknowledged.push(key);
}

/** Checks that `work` stops members, but never two at once, and that every member then has all acknowledged writes. */
async function keepsQuorum(t: ExecutionContext, work: () => Promise<unknown>): Promise<void> {
  const [writesBefore, acknowledgedBefore] = [writes, acknowledged.length];
  let [fewest, isOver] = [MEMBERS.length, false];
  const repeat = async (step: () => Promise<unknown>) => {
    for (; !isOver; await delay(SAMPLE_MS)) await step();
  };
  await Promise.all([
    work().finally(() => {
      isOver = true;
    }),
    repeat(write),
    repeat(async () => {
      fewest = Math.min(fewest, await listeningMembers());
    }),
  ]);
  const count = acknowledged.length - acknowledgedBefore;
  t.log(`etcd acknowledged ${count} of ${writes - writesBefore} writes`);
  t.is(fewest, 2);
  t.true(count > 0);
  for (const member of MEMBERS) {
    const all = { key: btoa('\0'), range_end: btoa('\0') };
    const { kvs = [] } = await until(`etcd-${member} to answer`, () => etcd(member, 'range', all));
    const keys = new Set(kvs.map(({ key }) => key));
    t.deepEqual(
      acknowledged.filter((key) => !keys.has(key)),
      [],
    );
  }
}

async function updateStatus(from: Host, member: number) {
  const { body } = await cluster.api(from, 'GET', `/services/${serviceOf(member)}`);
  return (body as ServiceJson).UpdateStatus;
}

test.before(async () => {
  const archive = join(hosts.directory, 'etcd.tar');
  await Promise.all([
    hosts.up(3, 3, ROOT, SHOAL_VERSION),
    promisify(execFile)('bash', [`${ROOT}/test/e2e/support/etcd-image.sh`, archive]),
  ]);
  await Promise.all(cluster.hosts.map((host) => cluster.ok(host, 'import', archive, IMAGE)));
});
test.after.always(() => hosts.down());

test.serial(
  'the members find each other on three nodes, and the key replaces no task',
  async (t) => {
    await deploy(1, 'etcd');
    const before = await tasks();
    t.is(new Set(before.map(({ NodeID }) => NodeID)).size, 3);
    t.regex(await deploy(1), /kv_etcd-1, kv_etcd-2 and kv_etcd-3 .*x-availability-group: etcd/);
    t.notRegex(await deploy(1, 'etcd'), /x-availability-group:/);
    t.deepEqual(
      await taskIds(),
      before.map(({ ID }) => ID),
    );
  },
);

test.serial('etcd keeps its quorum through a deployment', async (t) => {
  const before = await taskIds();
  await keepsQuorum(t, () => deploy(2, 'etcd'));
  t.false((await taskIds()).some((id) => before.includes(id)));
});

test.serial('no member stops once the node of another has been silent for 2 s', async (t) => {
  const leader = await cluster.leader(cluster.host(1));
  const { body } = await cluster.api(leader, 'GET', '/swarm');
  t.like(body, { Spec: { Dispatcher: { HeartbeatPeriod: DEFAULT_HEARTBEAT_MS * 1e6 } } });
  const [running, nodes] = await Promise.all([tasks(), cluster.nodes(leader)]);
  const hostnames = running.map(
    ({ NodeID }) => nodes.find(({ ID }) => ID === NodeID)?.Description.Hostname ?? '',
  );
  const member = hostnames.indexOf(leader.name) + 1;
  const silent = hostnames.find((name) => name !== leader.name) ?? '';
  const path = `/services/${serviceOf(member)}`;
  const { Spec, Version } = (await cluster.api(leader, 'GET', path)).body as ServiceJson;
  const forced = { ...Spec, TaskTemplate: { ...Spec.TaskTemplate, ForceUpdate: 1 } };
  await keepsQuorum(t, async () => {
    await cluster.local('partition', '--host', silent);
    await delay(DEFAULT_HEARTBEAT_MS + 1_000);
    const updated = await cluster.api(
      leader,
      'POST',
      `${path}/update?version=${Version.Index}`,
      forced,
    );
    t.is(updated.status, 200, updated.text);
    await until('the update to wait', async () =>
      /would have 1 of 3/.test((await updateStatus(leader, member))?.Message ?? ''),
    );
    t.is((await cluster.tasks(leader, serviceOf(member)))[0]?.ID, running[member - 1]?.ID);
    await cluster.local('heal', '--host', silent);
    await until(
      'the update to complete',
      async () => (await updateStatus(leader, member))?.State === 'completed',
    );
  });
});

test.serial('etcd keeps its quorum through the reboots of all nodes', async (t) => {
  await keepsQuorum(t, async () => {
    const reboot = () => shoal('cluster', 'reboot', '--force', '--lb-delay', '0s');
    t.regex(await hosts.withReboots(reboot), /rebooted 3 nodes/);
  });
});

test.serial('etcd keeps its quorum through two drains at once', async (t) => {
  await keepsQuorum(t, async () => {
    await Promise.all(['h2', 'h3'].map((name) => shoal('node', 'drain', name, '--wait')));
    t.is(new Set((await tasks()).map(({ NodeID }) => NodeID)).size, 1);
  });
});
