// Restores volumes in place. The leader reads the schedule's target, and this machine reads any other.

import { type NamedBackup, nodeKeyOf } from '../../../shared/backups/names.ts';
import type { NodeJson } from '../../../shared/docker/api/swarm.ts';
import type { VolumeOverviewJson } from '../../../shared/docker/api/volume-overview.ts';
import type {
  StoredBackupJson,
  VolumeContentJson,
} from '../../../shared/docker/api/volume-replacement.ts';
import { formatBinarySize } from '../../../shared/docker/size.ts';
import { messageOf } from '../../../shared/errors.ts';
import { newId } from '../../../shared/ids.ts';
import { systemRandom } from '../../../shared/io/system.ts';
import { REPLICATED_DRIVER } from '../../../shared/model/volume/cluster-mounts.ts';
import { stagedName } from '../../../shared/model/volume/volume-name.ts';
import { readLocations } from '../../../shared/project/resolve/volume-locations.ts';
import type { Engine } from '../../engine/io/engine.ts';
import { OutageError } from '../../follow/io/follow.ts';
import { clearProgress, progressLogger, showBytes, warn } from '../../output/io/output.ts';
import { servicesIn } from '../../project/stack-name.ts';
import { InterruptedError } from '../../terminal/interrupted-error.ts';
import { replaceContent } from '../../volume/io/replace.ts';
import { pathAt } from '../../volume/io/volume-file.ts';
import { findNode } from '../../volume/volume-move.ts';
import { contentText, type VolumeRestore } from '../restore-plan.ts';
import { currentName, stackBackups } from '../stack-backups.ts';
import { readCoverage } from './coverage.ts';
import { restoreVolumeBackup } from './restore.ts';
import { awaitPasswords } from './restored-values.ts';
import { type ReviewOptions, reviewRestore } from './review-restore.ts';

export type ReplaceOptions = ReviewOptions &
  Readonly<{ volume: string | undefined; node: string | undefined }>;

export async function restoreInPlace(
  engine: Engine,
  given: readonly NamedBackup[],
  options: ReplaceOptions,
): Promise<void> {
  const { stack, volume, node, own } = options;
  const [first] = given;
  const records =
    stack === undefined && volume === undefined ? await readLocations(engine, {}) : [];
  const wanted =
    stack !== undefined && first !== undefined
      ? await planStack(engine, first, stack, options)
      : given.map((backup) => ({
          backup,
          Volume: volume ?? currentName(records, backup.volume),
          Node: node,
        }));
  const { restores: planned, stacks } = await reviewRestore(engine, wanted, options, true);
  // The result lists the volumes in the order of the request. Several nodes can have a volume with the same name.
  const describe = (index: number) => {
    const restore = planned[index];
    return restore ? `has ${contentText(restore)}` : 'is restored';
  };
  if (own === undefined) {
    const contents = planned.map(({ backup, Volume, Node }) => ({
      Volume,
      Node,
      Backup: backup.name,
    }));
    await replaceContent(engine, contents, describe);
    return awaitPasswords(engine, stacks);
  }
  const uploads: Upload[] = [];
  try {
    const places = await readPlaces(engine);
    for (const one of planned) uploads.push(await upload(engine, one, own, places));
    await replaceContent(engine, uploads, describe);
    // A replicated volume has received a copy, whereas a local one has taken over its upload.
    await removeUploads(
      engine,
      uploads.filter(({ Volume }) => places.replicated.has(Volume)),
    );
  } catch (error) {
    // The leader can still need the uploads.
    if (!(error instanceof OutageError || error instanceof InterruptedError))
      await removeUploads(engine, uploads);
    throw error;
  }
  await awaitPasswords(engine, stacks);
}

/** With a stack, `node` receives only the volumes whose node is lost. */
async function planStack(
  engine: Engine,
  run: NamedBackup,
  stack: string,
  { node, own }: ReplaceOptions,
): Promise<VolumeRestore[]> {
  const listed = () => engine.get<StoredBackupJson[]>('/cluster/backups');
  const [names, services, { Volumes: rows, HostPaths, Warnings }, locations, nodes] =
    await Promise.all([
      own?.source.list() ?? listed().then((all) => all.map(({ Name }) => Name)),
      servicesIn(engine)(stack),
      readCoverage(engine),
      readLocations(engine, {}),
      engine.get<NodeJson[]>('/nodes'),
    ]);
  if (services.length === 0)
    throw new Error(`stack ${stack} has no services: see "shoal stack ls"`);
  if (HostPaths === undefined) throw new Error(Warnings.join('\n'));
  if (!names.includes(run.name))
    throw new Error(`the target has no ${run.name}: see "shoal backup ls"`);
  const facts = { stack, services: services.map(({ Spec }) => Spec.Name), rows, locations };
  const { backups, kept } = stackBackups(run, names, facts);
  for (const name of kept) warn(`volume ${name} is not backed up, so it keeps its content`);
  for (const { Stack, NameInFile } of HostPaths)
    if (Stack === stack) warn(`host path ${NameInFile} is not backed up, so it keeps its content`);
  return backups.map((backup) => {
    const Volume = currentName(locations, backup.volume);
    const isReplicated = rows.some(({ Name, ID }) => Name === Volume && ID !== '');
    const isLost = !isReplicated && !holderOf({ ...backup, volume: Volume }, locations, nodes);
    return { backup, Volume, Node: isLost ? node : undefined };
  });
}

/** Returns the node that has a volume, unless that node is lost. */
function holderOf(
  { volume, nodeKey }: Pick<NamedBackup, 'volume' | 'nodeKey'>,
  locations: Awaited<ReturnType<typeof readLocations>>,
  nodes: readonly NodeJson[],
): NodeJson | undefined {
  const recorded = locations.flatMap(({ Volume, NodeID }) => (Volume === volume ? NodeID : []));
  const isHolder = ({ ID }: NodeJson) =>
    recorded.length === 1 ? ID === recorded[0] : nodeKeyOf(ID) === nodeKey;
  return nodes.find((one) => isHolder(one) && one.Status.State === 'ready');
}

async function readPlaces(engine: Engine) {
  const [nodes, locations, { Volumes }] = await Promise.all([
    engine.get<NodeJson[]>('/nodes'),
    readLocations(engine, {}),
    engine.get<VolumeOverviewJson>('/cluster/volumes?skipSizes=1'),
  ]);
  const copies = Volumes.filter(({ Driver }) => Driver === REPLICATED_DRIVER);
  return { nodes, locations, replicated: new Map(copies.map(({ Name, Nodes }) => [Name, Nodes])) };
}

type Upload = VolumeContentJson & Readonly<{ Node: string; FromVolume: string }>;

/** Restores a backup into a temporary volume on the node whose volume it replaces. */
async function upload(
  engine: Engine,
  { backup, Volume, Node }: VolumeRestore,
  own: NonNullable<ReplaceOptions['own']>,
  { nodes, locations, replicated }: Awaited<ReturnType<typeof readPlaces>>,
): Promise<Upload> {
  const hasCopy = ({ ID, Status }: NodeJson) =>
    Status.State === 'ready' && replicated.get(Volume)?.some((copy) => copy.ID === ID);
  const holder =
    Node === undefined
      ? (nodes.find(hasCopy) ?? holderOf({ ...backup, volume: Volume }, locations, nodes))
      : findNode(nodes, Node);
  if (holder === undefined)
    throw new Error(`no node that is up has volume ${Volume}: choose one with --node`);
  const FromVolume = stagedName(Volume, newId(systemRandom));
  const to = {
    volume: FromVolume,
    node: holder.ID,
    mustExist: false,
    keepsRecords: true,
    replaces: Volume,
  };
  const [show, log] = [showBytes('read'), progressLogger()];
  await restoreVolumeBackup(engine, { ...own, ...backup }, to, (bytes) => {
    show(bytes);
    log(Volume, `uploading the backup of ${Volume} (${formatBinarySize(bytes, ' ')} read)`);
  });
  clearProgress();
  return { Volume, Node: holder.ID, FromVolume };
}

async function removeUploads(engine: Engine, uploads: readonly Upload[]): Promise<void> {
  for (const { Node, FromVolume } of uploads) {
    await engine.remove(`${pathAt({ ID: Node }, FromVolume)}?force=1`).catch((error: unknown) => {
      warn(`cannot remove the temporary volume ${FromVolume}: ${messageOf(error)}`);
    });
  }
}
