import { nodeKeyOf } from '../../../shared/backups/names.ts';
import { isMuchSmaller } from '../../../shared/backups/shrinkage.ts';
import { humanSize } from '../../../shared/docker/size.ts';
import { leftCopiesAmong } from '../../../shared/model/volume/copy-records.ts';
import { printable } from '../../../shared/text/text.ts';
import { table } from '../../terminal/table.ts';
import type { BackupImages } from '../images.ts';
import { timeText } from './point-in-time.ts';
import { chooseReplacements, type LostHost, managerCount, type Pair } from './replacements.ts';
import { type LostCluster, serviceName } from './state.ts';
import { type Collision, collisionsOf } from './volume-placement.ts';
import {
  externalVolumesOf,
  hostPathsOf,
  type PlannedVolume,
  type StoredBackup,
  type VolumePlan,
  volumeTitle,
} from './volume-plan.ts';

export type Plan = VolumePlan &
  Readonly<{
    backup: StoredBackup;
    state: LostCluster;
    lost: readonly LostHost[];
    /** The number of new nodes. */
    nodes: number;
    /** Empty if the new nodes have not joined yet. */
    pairs: readonly Pair[];
    images: BackupImages;
    /** Why an image is not available, by its name. */
    missingImages: ReadonlyMap<string, string>;
    /** The names of the volumes that the user has excluded. */
    skipped: readonly string[];
    isDrill: boolean;
  }>;

const DRILL = `This is a drill. The cluster contacts no event sinks, log servers, certificate authorities or storage systems, and its
tasks have no outbound network. Services that need CSI, plugin or network volumes, or the host's network, do not start.`;
const FOR_REAL = `The nodes of the backup are removed, and their CSI volumes are detached from them. Make sure that those hosts are off.
To practice while they are running, use --drill.`;

export function planText(plan: Plan): string {
  const { backup, state, volumes, unused } = plan;
  const collisions = collisionsOf(volumes, expectedPairs(plan));
  const omitted = volumes.filter(
    (one) => plan.skipped.includes(one.name) || collisions.some(({ volume }) => volume === one),
  );
  const volumeRows = volumes.map((volume) => [
    volumeTitle(state, volume),
    omitted.includes(volume) ? 'NOT RESTORED' : sourceText(volume, plan.isDrill),
    volume.services.join(', ') || '-',
  ]);
  const warnings = [
    ...collisions.map((one) => collisionText(state, one)),
    ...warningsOf({ ...plan, volumes: volumes.filter((one) => !omitted.includes(one)) }),
  ].map((text) => `Warning: ${printable(text)}\n`);
  return [
    `Cluster ${backup.clusterId} as of ${timeText(backup.atMs)}, with ${state.services.length} services\n`,
    nodesText(plan),
    volumes.length > 0 ? table(['VOLUME', 'RESTORED FROM', 'SERVICES'], volumeRows) : '',
    imagesText(plan),
    unused
      .map(({ name }) => `Not restored, because it is not in use: ${printable(name)}\n`)
      .join(''),
    warnings.join(''),
    `${plan.isDrill ? DRILL : FOR_REAL}\n`,
  ]
    .filter((part) => part !== '')
    .join('\n');
}

/** Returns the replacements if they are known. A single host replaces all nodes, even before it has a node id. */
export function expectedPairs({ pairs, lost, nodes }: Plan): readonly Pair[] {
  if (pairs.length > 0 || nodes > 1) return pairs;
  return chooseReplacements(lost, [{ id: '', name: 'this host' }], new Map());
}

export function pairsText(pairs: readonly Pair[]): string {
  return table(
    ['LOST NODE', 'ROLE', 'REPLACED BY'],
    pairs.map(({ lost, next }) => [lost.name, lost.wasManager ? 'manager' : 'worker', next.name]),
  );
}

export function collisionText(state: LostCluster, { volume, rival, host }: Collision): string {
  const [newest] = volume.backups;
  const remedy =
    newest && `. To get its files, run "shoal backup restore ${newest.name} --volume NEW_NAME"`;
  return `volume ${volumeTitle(state, volume)} is not restored, because ${host.name} gets ${volumeTitle(state, rival)}${remedy ?? ''}`;
}

function nodesText({ pairs, lost, nodes }: Plan): string {
  if (pairs.length > 0) return pairsText(pairs);
  const names = printable(lost.map(({ name }) => name).join(', '));
  return nodes === 1
    ? `This host replaces ${names}.\n`
    : `This host and ${nodes - 1} more replace ${names}. The command prints how to join them, and waits.\n`;
}

function sourceText({ kind, backups: [newest] }: PlannedVolume, isDrill: boolean): string {
  if (kind === 'kept') return isDrill ? 'left out of the drill' : 'kept in its storage system';
  if (newest === undefined) return 'NO BACKUP';
  const size = newest.bytes === undefined ? '' : `, ${humanSize(newest.bytes)}`;
  return `${timeText(newest.atMs)}${newest.node && ` on ${newest.node}`}${size}`;
}

function imagesText({ state, images, missingImages }: Plan): string {
  const usersOf = (image: string) =>
    state.services
      .filter(({ spec }) => spec?.task?.container?.image === image)
      .map(serviceName)
      .join(', ') || '-';
  const rows = [
    ...images.entries
      .filter(({ kind }) => kind === 'image')
      .map(({ name }) => [shortImage(name), 'the backup', usersOf(name)]),
    ...[...missingImages.keys()].map((image) => [shortImage(image), 'MISSING', usersOf(image)]),
  ];
  return rows.length === 0 ? '' : table(['IMAGE', 'RESTORED FROM', 'SERVICES'], rows);
}

export function shortImage(image: string): string {
  return image.replace(/(sha256:[0-9a-f]{12})[0-9a-f]+$/, '$1');
}

function warningsOf(plan: Plan): string[] {
  const { backup, state, volumes, lost, nodes, missingImages } = plan;
  const warnings = [...plan.images.warnings];
  const [before, after] = [managerCount(lost, lost.length), managerCount(lost, nodes)];
  if (after < before)
    warnings.push(`the cluster had ${before} managers, and will have ${after} until you add nodes`);
  for (const volume of volumes.filter(({ kind }) => kind !== 'kept')) {
    const title = `volume ${volumeTitle(state, volume)}`;
    const [newest, ...earlier] = volume.backups;
    if (newest === undefined) {
      const users = volume.services.map((name) => `--release ${name}`).join(' ');
      warnings.push(
        `${title} has no backup${users && `. To start without its data, add ${users}`}`,
      );
      continue;
    }
    if (newest.atMs < backup.atMs)
      warnings.push(`the backup of ${title} is older than that of the cluster`);
    const rival = plan.unused.find((one) => one.volume === volume.name && one.atMs > newest.atMs);
    if (rival !== undefined)
      warnings.push(
        `${title} is not restored from the newer ${rival.name}, which can be of another volume with that name`,
      );
    const left = leftBehind(state, volume);
    if (left !== undefined && left.nodeKey !== newest.nodeKey) {
      warnings.push(
        `the backup of ${title} lacks the data that a failover left on ${left.node}. To restore that data instead, add --at ${timeText(left.atMs)}`,
      );
    }
    const larger = earlier.find(({ bytes = 0 }) => isMuchSmaller(newest.bytes ?? bytes, bytes));
    if (larger !== undefined) {
      warnings.push(
        `the backup of ${title} is much smaller than an earlier one. To use that one, add --at ${timeText(larger.atMs)}`,
      );
    }
  }
  for (const [image, reason] of missingImages)
    warnings.push(`the services of image ${shortImage(image)} stay held: ${reason}`);
  for (const service of state.services) {
    const name = serviceName(service);
    warnings.push(...mixedTimes(name, volumes));
    for (const path of hostPathsOf(service))
      warnings.push(
        `no backup has the host path ${path}. Service ${name} stays held until a node has it`,
      );
    for (const volume of externalVolumesOf(service))
      warnings.push(`volume ${volume} of service ${name} has its own storage, and is not restored`);
  }
  if (state.cluster?.spec?.autolockManagers)
    warnings.push('autolock stays on, with the unlock key from the time of the backup');
  return warnings;
}

/** Returns the newest backup from a node on which a failover has left the volume's data. */
function leftBehind(
  { locations, formerCopies }: LostCluster,
  { name, nodeId, backups }: PlannedVolume,
): StoredBackup | undefined {
  const record = locations.find((one) => one.volume === name && one.nodeId === nodeId);
  const nodeKeys = record
    ? leftCopiesAmong(formerCopies, record).map((one) => nodeKeyOf(one.nodeId))
    : [];
  return backups.find(({ nodeKey }) => nodeKeys.includes(nodeKey));
}

/** A database whose data and log are from different times can be corrupt. */
function mixedTimes(service: string, volumes: readonly PlannedVolume[]): string[] {
  const own = volumes.filter(
    ({ kind, services, backups }) =>
      kind !== 'kept' && services.includes(service) && backups.length > 0,
  );
  // Local volumes on different nodes belong to different tasks.
  const nodeIds = new Set(own.map(({ nodeId }) => nodeId).filter(Boolean));
  const warnings = (nodeIds.size === 0 ? [''] : [...nodeIds]).flatMap((id) => {
    const ofTask = own.filter(({ nodeId }) => nodeId === id || nodeId === '');
    if (new Set(ofTask.map(({ backups }) => backups[0]?.atMs)).size < 2) return [];
    const common = ofTask[0]?.backups.find(({ atMs }) =>
      ofTask.every(({ backups }) => backups.some((one) => one.atMs === atMs)),
    );
    const remedy = common
      ? `. To use backups of the same time, add --at ${timeText(common.atMs)}`
      : '';
    return [`the volumes of service ${service} are restored from different times${remedy}`];
  });
  return [...new Set(warnings)];
}
