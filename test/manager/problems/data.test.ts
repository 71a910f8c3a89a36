// Checks the problems about the copies of data, and that the commands in their remedies end them.
import test from 'ava';
import { changeVolumeLocation } from '../../../manager/api/control/volumes/volume-locations.ts';
import { lastScheduledBackup } from '../../../manager/model/volumes/last-backups.ts';
import { lacksDestination } from '../../../manager/model/volumes/locations/need.ts';
import { oneCopyLimit } from '../../../manager/model/volumes/locations/service-copies.ts';
import { setOfLocation } from '../../../manager/model/volumes/locations/volume-set.ts';
import { hasWrittenData } from '../../../manager/model/volumes/task-data.ts';
import { dataLeftBehind } from '../../../manager/problems/data.ts';
import type { Facts, Finding } from '../../../manager/problems/finding.ts';
import { dataUnavailable, pendingDataRemedy } from '../../../manager/problems/lost-data.ts';
import { copiesSeparate } from '../../../manager/problems/separate-copies.ts';
import { drainCheck } from '../../../manager/scheduling/rebalancer/reboot-fit.ts';
import { createAction } from '../../../manager/store/tables.ts';
import { backupName, dataKeyOf, volumeStem } from '../../../shared/backups/names.ts';
import {
  NodeAvailability,
  NodeState,
  TaskState,
  type VolumeLocation,
} from '../../../shared/gen/shoal/v1/objects.ts';
import { systemRandom } from '../../../shared/io/system.ts';
import {
  IMAGE_VOLUME_LABEL,
  LIFECYCLE_LABEL,
  PLACE_COPIES_LABEL,
  STACK_LABEL,
} from '../../../shared/labels/names.ts';
import { bindVolumeName } from '../../../shared/model/volume/derived-volumes.ts';
import { copyOf, formerCopy } from '../../support/copies.ts';
import { clusterFixture, serviceFixture, taskOf } from '../../support/objects.ts';
import { partialFake } from '../../support/partial-fake.ts';
import { choicesOf } from '../../support/remedies.ts';
import { storeFixture } from '../../support/store.ts';
import { hosts, type NodeFields, replicas } from '../safety/support.ts';

type World = Readonly<{
  /** The name of a volume, or a host path. */
  source: string;
  /** The node of each replica's task. An empty string stands for a task that waits. */
  tasks: readonly string[];
  copies: readonly VolumeLocation[];
  labels?: Record<string, string>;
  nodes?: Record<string, NodeFields>;
  backups?: readonly string[];
}>;

const PROJECT = { [STACK_LABEL]: 'shop', [LIFECYCLE_LABEL]: 'compose' };
const DOWN = { h1: { status: { state: NodeState.DOWN } } };
const DRAINED = { h1: { spec: { availability: NodeAvailability.DRAIN } } };
const [PATH, OF_IMAGE, BIND] = ['/srv/my files', 'of-image', bindVolumeName('shop', './files')];

/** Returns a copy for each node, with the slots from 1. */
const copiesOn = (source: string, ...nodes: string[]) =>
  nodes.map((node, at) => copyOf(source, node, { web: [at + 1] }));
const backupOf = (copy: VolumeLocation, node: string, atMs: number) =>
  backupName(volumeStem('c', copy.volume, { ID: node, Hostname: node }, dataKeyOf(copy)), atMs);

async function worldOf({ source, tasks, copies, labels = PROJECT, nodes, backups }: World) {
  const volume = { labels: source === OF_IMAGE ? { [IMAGE_VOLUME_LABEL]: '' } : {} };
  const mounts = [{ type: source === PATH ? 'bind' : 'volume', source, target: '/data', volume }];
  const service = serviceFixture({
    spec: { name: 'web', labels, ...replicas(tasks.length), task: { container: { mounts } } },
  });
  const task = tasks.map((nodeId, at) => {
    const state = nodeId === '' ? TaskState.PENDING : TaskState.RUNNING;
    return taskOf(service, { nodeId, slot: at + 1, status: { state } });
  });
  const fixture = await storeFixture({
    cluster: [
      clusterFixture({
        ...(backups && { spec: { backupSchedule: { target: '/backups' } } }),
        backupStatus: { lastOfVolumes: [...(backups ?? [])] },
      }),
    ],
    node: hosts(nodes),
    service: [service],
    task,
    location: [...copies],
  });
  const { store } = fixture;
  const facts = partialFake<Facts>({ view: store, nowMs: 0, active: () => undefined });
  const finding = (): Finding =>
    [
      dataUnavailable(facts, service, task),
      dataLeftBehind(store, service),
      copiesSeparate(store, service),
    ].find(({ cause }) => cause) ?? {};
  /** Applies the arguments of `shoal volume use`. */
  const use = ([, , volume = '', node = '', , fromNode = '']: readonly string[]) =>
    changeVolumeLocation(
      { ...fixture, random: systemRandom },
      { action: node === '--empty' ? 'empty' : 'use', volume, node, fromNode },
    );
  return { ...fixture, service, task, finding, use };
}

const waiting = (source: string, more: Partial<World> = {}): World => ({
  ...{ source, tasks: [''], copies: copiesOn(source, 'h1'), nodes: DOWN },
  ...more,
});
const separate = (source: string, more: Partial<World> = {}) =>
  waiting(source, { tasks: ['', 'h2'], copies: copiesOn(source, 'h1', 'h2'), labels: {}, ...more });
const running = (source: string, more: Partial<World> = {}): World => ({
  ...{ source, tasks: ['h1', 'h2', 'h3'], copies: copiesOn(source, 'h1', 'h2', 'h3') },
  ...more,
});
const failedOver = (source: string, nodes: World['nodes'] = {}): World => {
  const copy = copyOf(source, 'h2', { web: [1] });
  return { source, tasks: ['h2'], copies: [copy, formerCopy(copy, 'h1')], nodes };
};
const reporting = (id: string, description: object) => ({
  [id]: { description: { hostname: id, ...description } },
});
const EMPTY = { contents: { storage: [{ kind: 'volume', name: 'media', content: 'empty' }] } };
const WRITTEN = { written: { volumes: [{ name: BIND }] } };
const BACKUPS = { backups: [backupOf(copyOf('media', 'h1', {}), 'h1', 0)] };

// biome-ignore format: one row per line
const PROBLEMS: readonly (readonly [title: string, world: World, text: RegExp])[] = [
  ['a named volume of a project', waiting('media'), /media --empty" to start without the data, because no backups are scheduled$/],
  ["a named volume of Docker's client", waiting('media', { labels: {} }), /"docker service update --label-add shoal.place-volume=prefer web"$/],
  ["an image's volume", waiting(OF_IMAGE), /such as a cache, deploy with "shoal.place-volume: ignore"/],
  ['a host path on a lost node', waiting(PATH), /^host path .* which is down: .*copy the files in \/srv\/my files to h2 /],
  ['a host path on a drained node', waiting(PATH, { nodes: DRAINED }), /^host path .* which is drained: run "shoal node activate h1", or copy /],
  ['a separate copy', separate('media'), /--empty --from h1" .*--label-add shoal.place-copies=per-node web"$/],
  ['a separate host path', separate(PATH), /files' h3 --from h1"/],
  ['a separate copy with a backup', separate('media', BACKUPS), /--replace --node h3"/],
  ['a separate copy with a backup that no node can take', { ...running('media', { labels: {}, nodes: DOWN, ...BACKUPS }), tasks: ['', 'h2', 'h3'] }, /--from h1" to continue with the copy of another node, or add a node/],
  ['several copies of a project', running('media'), /on h1, h2, h3, .* run "shoal volume use media h1"\. .*"x-copies: per-node" on the volume$/],
  ['several host paths of a project', running(PATH), /"shoal.place-copies: per-node" in the service's deploy.labels$/],
  ['several written copies of a bind', running(BIND, { nodes: { ...reporting('h2', WRITTEN), ...reporting('h3', WRITTEN) } }), /on h2, h3, .* h2 --from h3"/],
  ['data that was left behind', failedOver('media'), /h1" to return to that data, or .* h2" to keep the new data$/],
  ['a host path that was left behind', failedOver(PATH), /^started without the data of host path /],
  ['an empty replacement', failedOver('media', reporting('h2', EMPTY)), /h2" to continue without that data$/],
];

for (const [title, world, text] of PROBLEMS) {
  test(`each choice ends the problem of ${title}`, async (t) => {
    const { cause, remedy = '' } = (await worldOf(world)).finding();
    t.regex(`${cause}: ${remedy}`, text);
    const isUse = ([group, command]: readonly string[]) => group === 'volume' && command === 'use';
    for (const commands of choicesOf(remedy).filter((one) => one.some(isUse))) {
      const { use, finding } = await worldOf(world);
      for (const words of commands.filter(isUse)) await use(words);
      t.is(finding().cause, undefined, commands.join(' and '));
    }
  });
}

// biome-ignore format: one row per line
const GOOD: readonly (readonly [title: string, world: World])[] = [
  ['a host path on a node that keeps its volumes', waiting(PATH, { nodes: { h1: { spec: { ...DRAINED.h1.spec, keepVolumes: true } } } })],
  ["separate copies of Docker's client", running('media', { labels: {} })],
  ['separate copies that were chosen', running('media', { labels: { ...PROJECT, [PLACE_COPIES_LABEL]: 'per-node' } })],
  ['copies of a bind of which one is written', running(BIND, { nodes: reporting('h2', WRITTEN) })],
  ['an empty copy that was left behind', failedOver('media', reporting('h1', EMPTY))],
];

for (const [title, world] of GOOD)
  test(`no problem is reported for ${title}`, async (t) =>
    t.deepEqual((await worldOf(world)).finding(), {}));

test('a replica that does not fit beside the one copy gets the remedy for spreading', async (t) => {
  const copies = [copyOf('media', 'h1', { web: [1, 2] })];
  const { store, service, task } = await worldOf({ source: 'media', tasks: ['h1', ''], copies });
  t.regex(
    task.map((one) => pendingDataRemedy(store, service, one)).at(-1) ?? '',
    /^all replicas of web run on the node that has volume media\. To spread/,
  );
  for (const world of [waiting('media'), running('media'), separate('media')]) {
    const other = await worldOf(world);
    t.is(oneCopyLimit(other.store, other.service), undefined);
  }
});

test('a drain names a host path, and a separate copy for which no node is left', async (t) => {
  const { store } = await worldOf(waiting(PATH, { tasks: ['h1'], nodes: {} }));
  t.regex(
    hosts().flatMap((node) => drainCheck(store, 0)(node).stops)[0]?.cause ?? '',
    /waits for host path \/srv\/my files/,
  );
  const lacks = async (...tasks: string[]) => {
    const copies = copiesOn('media', ...tasks);
    const { store } = await worldOf({ source: 'media', tasks, copies, labels: {} });
    return copies.every((copy) => lacksDestination(store, setOfLocation(store, copy)));
  };
  t.deepEqual([await lacks('h1', 'h2'), await lacks('h1', 'h2', 'h3')], [false, true]);
});

test('a task with a host path waits for a reboot, unless the path is on a file server', async (t) => {
  const waits = async (paths: string[]) => {
    const nodes = reporting('h1', { fileServers: { paths } });
    const { store, service, task } = await worldOf(waiting(PATH, { tasks: ['h1'], nodes }));
    return task.every((one) => hasWrittenData(service, one, store.get('node', 'h1')));
  };
  t.deepEqual([await waits([]), await waits(['/srv'])], [true, false]);
});

test('the last backup is never that of a replacement which was given up', async (t) => {
  const copy = copyOf('media', 'h2', { web: [1] });
  const probe = await worldOf({ source: 'media', tasks: ['h2'], copies: [copy] });
  const startMs = probe.clock.now();
  const backups = [backupOf(copy, 'h1', startMs), backupOf(copy, 'h2', startMs + 20_000)];
  const world = await worldOf({ source: 'media', tasks: ['h2'], copies: [copy], backups });
  const lastOn = (nodeId: string) =>
    lastScheduledBackup(world.store, { volume: 'media', nodeId })?.name;
  await world.clock.advance(10_000);
  await world.writer.write([createAction('location', formerCopy(copy, 'h1'))]);
  await world.clock.advance(20_000);
  t.is(lastOn('h2'), backups[1]);
  await world.use(['volume', 'use', 'media', 'h1']);
  t.is(lastOn('h1'), backups[0]);
});

test('separate copies are only advice unless Shoal has spread the replicas of a bind', async (t) => {
  const nodes = { ...reporting('h2', WRITTEN), ...reporting('h3', WRITTEN) };
  t.is((await worldOf(running('media'))).finding().severity, 'info');
  const { cause, severity } = (await worldOf(running(BIND, { nodes }))).finding();
  t.deepEqual([cause !== undefined, severity], [true, undefined]);
});

test('the copies of a bind are separate if different services have written to them', async (t) => {
  const nodes = { ...reporting('h1', WRITTEN), ...reporting('h2', WRITTEN) };
  const copies = [copyOf(BIND, 'h1', { web: [1] }), copyOf(BIND, 'h2', { worker: [1] })];
  const { service, writer, finding, use } = await worldOf({
    source: BIND,
    tasks: ['h1'],
    copies,
    nodes,
  });
  const worker = serviceFixture({ spec: { ...service.spec, name: 'worker', ...replicas(2) } });
  await writer.write([createAction('service', { ...worker, meta: undefined })]);
  const { cause = '', remedy = '' } = finding();
  t.regex(cause, /on h1, h2,/);
  for (const words of choicesOf(remedy)[0] ?? []) await use(words);
  t.deepEqual(finding(), {});
});
