// Upgrades a cluster of the previous release whose volumes have moved, renamed, restored, outdated, left and separate copies.
import { execFile } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import test from 'ava';
import type { VolumeLocationJson } from '../../shared/docker/api/volume-location.ts';
import type { VolumeRowJson } from '../../shared/docker/api/volume-overview.ts';
import { FIRST_FORMAT } from '../../shared/migrations/format.ts';
import { PREVIOUS_COMMIT, releasedVersion } from '../support/released-version.ts';
import { BOUNDS, type Host, IMAGE, TestCluster, until } from './support/cluster.ts';
import { awaitMigration, maintenanceOf } from './support/upgrade-format.ts';

const ROOT = fileURLToPath(new URL('../../', import.meta.url));
const RELEASED = releasedVersion(PREVIOUS_COMMIT);

/** Writes a random value to an empty directory, so that a task that starts without its data has another value. */
const COMMAND = [
  'sh',
  '-c',
  '[ -s /data/id ] || cat /proc/sys/kernel/random/uuid >/data/id; exec serve',
];
const REPLICAS = {
  shop_moved: 1,
  shop_renamed: 1,
  shop_restored: 1,
  shop_separate: 3,
  left: 2,
  path: 1,
};
type Name = keyof typeof REPLICAS;

const cluster = new TestCluster('e2e-upc');
const directory = mkdtempSync(`${tmpdir()}/shoal-copies-`);
const hostPath = `${directory}/files`;
const deployArgs = ['stack', 'deploy', '-c', `${directory}/compose.yaml`, 'shop'];
test.after.always(async () => {
  await cluster.down();
  rmSync(directory, { recursive: true });
});

let copies: readonly string[];
let slots: Awaited<ReturnType<typeof readAllSlots>>;

test.serial('the previous release creates the copies', async (t) => {
  await cluster.up(3, 3, '--root', RELEASED);
  const [h1, h3] = [cluster.host(1), cluster.host(3)];
  // On a busy machine, a restart can take longer than the default three heartbeats.
  await cluster.ok(h1, 'swarm update --dispatcher-heartbeat 5m');
  mkdirSync(hostPath);
  for (const host of cluster.hosts)
    await cluster.exec(host, 'mount', '-t', 'tmpfs', 'files', hostPath);
  const bind = `--mount type=bind,src=${hostPath},dst=/data`;
  await cluster.create(h1, 'path', `-d --constraint node.hostname==h3 ${bind}`, ...COMMAND);
  const spread = '--replicas 2 --replicas-max-per-node 1 --constraint node.hostname!=h3';
  await cluster.create(h1, 'left', `-d ${spread} --mount src=left,dst=/data`, ...COMMAND);
  writeStack('old');
  await releasedClient(h1, ...deployArgs);
  await readAllSlots();

  await cluster.ok(h1, 'service update -d --constraint-rm node.hostname==h3 path');
  const constraints = '--constraint-rm node.hostname!=h3 --constraint-add node.hostname!=h2';
  await cluster.ok(h1, `service update -d ${constraints} left`);
  await until('a replica to leave its copy', async () =>
    (await readSlots('left')).some(({ node }) => node === 'h3'),
  );
  writeStack('new');
  await releasedClient(h1, ...deployArgs, '--keep-data');
  const [moved] = await readSlots('shop_moved');
  await releasedClient(
    h1,
    'volume',
    'move',
    'shop_moved',
    '--to',
    moved?.node === 'h1' ? 'h2' : 'h1',
  );

  const [restored] = await readSlots('shop_restored');
  const source = cluster.hosts.find(({ name }) => name === restored?.node) ?? h1;
  const target = source === h3 ? h1 : h3;
  const archive = ['shop_restored', `${directory}/restored.tar.gz`];
  await releasedClient(source, 'backup', 'create', 'volume', ...archive);
  await releasedClient(target, 'backup', 'restore', 'volume', ...archive);
  await releasedClient(h1, 'volume', 'use', 'shop_restored', target.name);
  await until('the restored copy to be used', async () =>
    (await readSlots('shop_restored')).some(({ node }) => node === target.name),
  );
  await until('the leader to check the copies', async () =>
    (await readLocations(h1)).every(({ PendingCleanups }) => PendingCleanups.length === 0),
  );

  slots = await readAllSlots();
  copies = await readCopies(h1);
  t.log(copies);
  for (const expected of [
    /moved.*outdated/,
    /old.*outdated/,
    /restored.*not current/,
    /left h2 left/,
  ])
    t.regex(copies.join('\n'), expected);
  t.is(new Set(slots.shop_separate.map(({ data }) => data)).size, 3);
});

test.serial(
  'a new leader keeps each slot with its data while an old manager remains',
  async (t) => {
    const [h1, h2, h3] = [cluster.host(1), cluster.host(2), cluster.host(3)];
    for (const host of [h1, h2]) await restart(host, ROOT);
    await until('a leader of the new version', async () => {
      if ((await cluster.leader(h1)).name !== 'h3') return true;
      await restart(h3, RELEASED);
      return false;
    });
    t.deepEqual(await readAllSlots(), slots, 'no task has restarted');
    t.deepEqual(await readCopies(h1), copies);

    for (const name of ['path', 'shop_separate', 'left'] as const)
      t.deepEqual(await replaceTasks(name), dataOf(slots[name]), name);
    // The request and its response pass through the old manager.
    const [moved] = slots.shop_moved;
    t.regex(
      await releasedClient(h3, 'volume', 'move', 'shop_moved', '--to', 'h3'),
      /resumes on h3/,
    );
    t.like(await readSlots('shop_moved'), [{ node: 'h3', data: moved?.data }]);
    await t.throwsAsync(cluster.shoal(h1, 'volume', 'use', hostPath, 'h1'), {
      message: /before all managers are upgraded/,
    });
    t.deepEqual(await readCopies(h3), await readCopies(h1), 'both versions report the same copies');
    t.is((await maintenanceOf(cluster))?.Format, FIRST_FORMAT);
  },
);

test.serial('an old leader continues with the records of a new one', async (t) => {
  const h3 = cluster.host(3);
  [slots, copies] = [await readAllSlots(), await readCopies(h3)];
  for (const host of [cluster.host(1), cluster.host(2)]) {
    await cluster.giveRole(h3, 'demote', host.name);
    await cluster.worker(host);
  }
  t.deepEqual(await replaceTasks('shop_separate'), dataOf(slots.shop_separate));
  slots = { ...slots, shop_separate: await readSlots('shop_separate') };
  t.deepEqual(await readAllSlots(), slots, 'no other task has restarted');
  t.deepEqual(await readCopies(h3), copies);
});

test.serial('the migration accounts for every copy, and restarts no task', async (t) => {
  const [h1, h3] = [cluster.host(1), cluster.host(3)];
  await restart(h3, ROOT);
  await cluster.giveRole(h3, 'promote', 'h1');
  await awaitMigration(cluster);
  await cluster.shoal(h1, ...deployArgs);
  t.deepEqual(await readAllSlots(), slots, 'the unchanged file replaces no task');
  t.deepEqual(await readCopies(h1), copies);

  for (const name of ['shop_separate', 'shop_renamed', 'shop_restored'] as const)
    t.deepEqual(await replaceTasks(name), dataOf(slots[name]), name);
  await cluster.ok(h1, 'service update -d --constraint-add node.hostname!=h3 path');
  await until('the task to wait for its host path', async () => {
    const errors = await cluster.ok(h1, 'service ps --no-trunc --format {{.Error}} path');
    return errors.includes(`host path ${hostPath} is on h3`);
  });
});

function writeStack(renamed: string): void {
  const service = (volume: string) => ({
    image: IMAGE,
    command: COMMAND,
    volumes: [`${volume}:/data`],
  });
  const services = {
    moved: service('moved'),
    renamed: service(renamed),
    restored: service('restored'),
    separate: { ...service('separate'), deploy: { replicas: REPLICAS.shop_separate } },
  };
  const volumes = { moved: {}, [renamed]: {}, restored: {}, separate: {} };
  writeFileSync(`${directory}/compose.yaml`, JSON.stringify({ services, volumes }));
}

async function releasedClient({ socket }: Host, ...args: string[]): Promise<string> {
  const given = ['-H', `unix://${socket}`, ...args];
  return (await promisify(execFile)(`${RELEASED}/deploy/shoal`, given, BOUNDS)).stdout;
}

async function restart(host: Host, root: string): Promise<void> {
  await cluster.local('restart', '--host', host.name, '--root', root);
  await cluster.ready(host, 3);
}

type Slot = Readonly<{ taskId: string; node: string | undefined; data: string }>;

/** Waits until a service's update has ended and all its tasks run, and returns them in the order of their slots. */
function readSlots(name: Name): Promise<Slot[]> {
  const h3 = cluster.host(3);
  return until(`the data of ${name}`, async () => {
    const { body } = await cluster.api(h3, 'GET', `/services/${name}`);
    if ((body as { UpdateStatus?: { State: string } }).UpdateStatus?.State === 'updating')
      return undefined;
    const [tasks, nodes] = [
      await cluster.running(h3, name, REPLICAS[name]),
      await cluster.nodes(h3),
    ];
    const found: Slot[] = [];
    for (const task of tasks.toSorted((a, b) => a.Slot - b.Slot)) {
      const { code, stdout: data } = await cluster.execIn(task, 'cat /data/id');
      if (code !== 0 || data === '') return undefined;
      const node = nodes.find(({ ID }) => ID === task.NodeID)?.Description.Hostname;
      found.push({ taskId: task.ID, node, data });
    }
    return found;
  });
}

async function readAllSlots(): Promise<Record<Name, Slot[]>> {
  const entries: [Name, Slot[]][] = [];
  for (const name of Object.keys(REPLICAS) as Name[]) entries.push([name, await readSlots(name)]);
  return Object.fromEntries(entries) as Record<Name, Slot[]>;
}

function dataOf(found: readonly Slot[]): string[] {
  return found.map(({ node, data }) => `${node} ${data}`);
}

/** Replaces all tasks of a service, and returns the nodes and the data of the new ones. */
async function replaceTasks(name: Name): Promise<string[]> {
  const before = (await readSlots(name)).map(({ taskId }) => taskId);
  await cluster.ok(cluster.host(3), 'service update -d --force', name);
  return until(`the new tasks of ${name}`, async () => {
    const found = await readSlots(name);
    return found.every(({ taskId }) => !before.includes(taskId)) && dataOf(found);
  });
}

async function readLocations(host: Host): Promise<readonly VolumeLocationJson[]> {
  return (await cluster.api(host, 'GET', '/cluster/volume-locations')).body as VolumeLocationJson[];
}

/** Returns a line for each volume on each node, with its state. */
async function readCopies(host: Host): Promise<string[]> {
  const rows = await until('the volumes of all nodes', async () => {
    const { body } = await cluster.api(host, 'GET', '/cluster/volumes?skipSizes=1');
    const { Volumes, Warnings = [] } = body as { Volumes?: VolumeRowJson[]; Warnings?: string[] };
    return Warnings.length === 0 && Volumes;
  });
  // The previous release lists the copy that a replica has left as current.
  const left = (await readLocations(host)).flatMap(({ Volume, LeftOn }) =>
    LeftOn.map((node) => `${Volume} ${node}`),
  );
  return rows
    .map(({ Name, Nodes, Copy }) => [`${Name} ${Nodes[0]?.Hostname}`, Copy])
    .map(([copy = '', state]) => `${copy} ${left.includes(copy) ? 'left behind' : state}`)
    .sort();
}
