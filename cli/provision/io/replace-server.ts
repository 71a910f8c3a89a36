// `shoal node replace`. The old node is removed last, so a repeated command finds it and skips the finished steps.

import { type NamedBackup, parseBackupName } from '../../../shared/backups/names.ts';
import type { BackupJson } from '../../../shared/docker/api/backup.ts';
import type { NodeJson, ServiceJson, TaskJson } from '../../../shared/docker/api/swarm.ts';
import type { VolumeOverviewJson } from '../../../shared/docker/api/volume-overview.ts';
import type { StoredBackupJson } from '../../../shared/docker/api/volume-replacement.ts';
import { PUBLIC_ADDRESS_LABEL, REPLACES_LABEL } from '../../../shared/labels/names.ts';
import { inheritedLabels } from '../../../shared/model/node/server-labels.ts';
import { expectedTasks } from '../../../shared/model/service/expected-tasks.ts';
import { readLocations } from '../../../shared/project/stack/volume-locations.ts';
import { reasonFromJson } from '../../../shared/reasons/encoding.ts';
import { printable } from '../../../shared/text/text.ts';
import type { BackupSource } from '../../backup/io/backup-source.ts';
import { readCoverage } from '../../backup/io/coverage.ts';
import { loadBackupImages } from '../../backup/io/load-images.ts';
import { restoreInPlace } from '../../backup/io/replace.ts';
import { requireContext } from '../../engine/io/contexts.ts';
import type { Engine } from '../../engine/io/engine.ts';
import type { SshTarget } from '../../engine/io/ssh.ts';
import { follow } from '../../follow/io/follow.ts';
import { repeat } from '../../follow/io/repeat.ts';
import { hostnameOf } from '../../output/hostname.ts';
import { printLine, printNote } from '../../output/io/output.ts';
import { confirm } from '../../terminal/io/confirm.ts';
import { explainOldVersion } from '../../volume/io/replace.ts';
import { boundServices, copiesOn, type Loss, lossOf } from '../lost-node.ts';
import { findNode, quorumProblem, stayingBinds, stayingVolumes } from '../removal.ts';
import { addNodes } from './add.ts';
import { awaitCopies } from './copies.ts';
import type { SetupOptions } from './install.ts';
import { updateNode } from './nodes.ts';
import { removeNode } from './remove.ts';
import { demote, promote } from './roles.ts';
import { nameOf } from './server.ts';
import { rememberServer } from './stored-addresses.ts';

export type ReplaceOptions = SetupOptions &
  Readonly<{
    /** Whether data is given up without a prompt. */
    isAgreed: boolean;
    allowDowntime: boolean;
    context: string | undefined;
    /** Opens the backups on this machine. It is needed only if no node has an image. */
    backups(): Promise<BackupSource & { passphrase(): Promise<Readonly<{ value: string }>> }>;
  }>;

/** The limit for moving or copying a node's data. */
const DATA_MS = 6 * 3_600_000;
const START_MS = 300_000;

export async function replaceServer(
  engine: Engine,
  reference: string,
  target: SshTarget,
  options: ReplaceOptions,
): Promise<void> {
  const { context, allowDowntime } = options;
  const nodes = await engine.get<NodeJson[]>('/nodes');
  const successorOf = ({ ID }: NodeJson) =>
    nodes.find(({ Spec }) => Spec.Labels?.[REPLACES_LABEL]?.startsWith(`${ID}:`));
  // The new node can have the host name or the address of the old one.
  const successors = nodes.map(successorOf);
  const servers = context === undefined ? [] : requireContext(context).tie?.servers;
  const old = findNode(
    nodes.filter((node) => !successors.includes(node)),
    reference,
    servers,
  );
  const name = hostnameOf(old);
  const mark = successorOf(old)?.Spec.Labels?.[REPLACES_LABEL] ?? `${old.ID}:${old.Spec.Role}`;
  const problem = isUp(old) ? undefined : quorumProblem(nodes, old);
  if (problem !== undefined) throw new Error(`cannot replace ${name}: ${problem}`);
  const shown = await review(engine, old, target, options.isAgreed);

  const labels = { ...inheritedLabels(old.Spec.Labels), [REPLACES_LABEL]: mark };
  const addition = { isManager: false, replace: false, successor: { of: old, labels } };
  const [id = ''] = await addNodes(engine, [target], { ...options, ...addition });
  await checkConstraints(engine, old);
  const now = await readNode(engine, old.ID);
  // A node counts as ready for some seconds after its failure, and a lost one can return.
  const loss =
    isUp(now) === isUp(old) ? shown : await review(engine, now, target, options.isAgreed);
  if (loss !== undefined) {
    await updateNode(engine, old.ID, (spec) => ({ ...spec, Availability: 'drain' }));
    await restore(engine, now, id);
    // Until then, the lost manager counts toward the quorum.
    if (now.Spec.Role === 'manager' || now.ManagerStatus) await demote(engine, now);
  }
  if (mark.endsWith(':manager')) {
    await promote(engine, await readNode(engine, id));
    await rememberServer(context, { target }, await readNode(engine, id));
  }
  const left = loss === undefined ? [] : await recover(engine, old, loss, options);
  if (loss !== undefined && isUp(await readNode(engine, old.ID)))
    throw new Error(
      `${name} has returned, and can have newer data than the backups. Compare the copies in "shoal volume ls", and then repeat the command`,
    );
  const removal = { force: loss !== undefined, allowDowntime, withinMs: DATA_MS, context };
  const remaining = await removeNode(engine, old.ID, removal);
  await updateNode(remaining, id, (spec) => {
    const { [REPLACES_LABEL]: _, ...Labels } = spec.Labels ?? {};
    return { ...spec, Labels };
  });
  if (old.Spec.Labels?.[PUBLIC_ADDRESS_LABEL] !== undefined)
    printNote(
      `The new node has not taken the public address of ${name}. If "shoal dns ls" lacks its own, run "shoal node label ${id} ${PUBLIC_ADDRESS_LABEL}=ADDRESS".\n`,
    );
  if (left.length > 0)
    throw new Error([`${nameOf(target)} has replaced ${name}, but:`, ...left].join('\n  '));
  printLine(`${nameOf(target)} has replaced ${name}.`);
}

const isUp = ({ Status }: NodeJson) => Status.State === 'ready';

function readNode(engine: Engine, id: string): Promise<NodeJson> {
  return repeat(() => engine.get<NodeJson>(`/nodes/${id}`));
}

/** Shows what the replacement gives up, and asks if that is data. Returns undefined if the node is up. */
async function review(engine: Engine, old: NodeJson, target: SshTarget, isAgreed: boolean) {
  const name = hostnameOf(old);
  if (isUp(old)) {
    await checkMovable(engine, old);
    printNote(
      `${name} is up, so its tasks and volumes move to other nodes, and nothing is lost.\n`,
    );
    return undefined;
  }
  const loss = await readLoss(engine, old);
  const title = `${name} is down. ${loss.isDataLost ? 'Without it:' : 'No recorded data is lost with it.'}`;
  printNote(`${[title, ...loss.lines.map(printable)].join('\n  ')}\n`);
  if (loss.unknown.length > 0)
    throw new Error(
      `${name} was not replaced, because backups are missing. Check that the target is mounted and complete on the leader. If they are gone, run "shoal volume use ${loss.unknown[0]} --empty" for each such volume first`,
    );
  const question = `Replace ${name} with ${nameOf(target)}?`;
  if (loss.isDataLost && !isAgreed && !(await confirm(question, '--yes')))
    throw new Error(`${name} was not replaced`);
  return loss;
}

/** Refuses a running node whose data no drain moves, before a server is added. `removeNode` repeats this with its containers. */
async function checkMovable(engine: Engine, node: NodeJson): Promise<void> {
  const [overview, locations, tasks] = await Promise.all([
    engine.get<VolumeOverviewJson>('/cluster/volumes'),
    readLocations(engine, { node: node.ID }),
    engine.get<TaskJson[]>('/tasks', { node: [node.ID] }),
  ]);
  // The new server can take the copies of replicated volumes. A node that has just failed is reviewed again later.
  const Volumes = overview.Volumes.filter(({ ID }) => ID === '');
  const staying = [
    ...stayingVolumes(node, { Volumes, Warnings: [] }, locations, []),
    ...stayingBinds(tasks, []),
  ];
  if (staying.length === 0) return;
  const name = hostnameOf(node);
  const remedy = `Move, back up or remove this data. To give it up, run "shoal node add" and "shoal node rm --force ${name}" instead`;
  throw new Error(
    `${[`cannot replace ${name}, because the cluster would lose data:`, ...staying.map(printable)].join('\n  ')}\n${remedy}`,
  );
}

async function readLoss(engine: Engine, node: NodeJson) {
  const [{ Volumes: rows, HostPaths, Warnings }, locations, stored, tasks, services] =
    await Promise.all([
      readCoverage(engine),
      readLocations(engine, {}),
      storedBackups(engine),
      engine.get<TaskJson[]>('/tasks', { node: [node.ID] }),
      engine.get<ServiceJson[]>('/services?status=true'),
    ]);
  if (HostPaths === undefined) throw new Error(Warnings.join('\n'));
  const copies = copiesOn(rows, node.ID).filter(({ Health }) => Health !== 'waiting');
  return {
    ...lossOf({ node, rows, locations, stored, tasks, services }),
    copied: copies.map(({ Name }) => Name),
    serviceIds: tasks.map(({ ServiceID }) => ServiceID),
  };
}

async function storedBackups(engine: Engine): Promise<NamedBackup[]> {
  const { Target } = await engine.get<BackupJson>('/cluster/backup-schedule');
  if (Target === '') return [];
  const listed = await engine.get<StoredBackupJson[]>('/cluster/backups').catch(explainOldVersion);
  return listed.flatMap(({ Name }) => parseBackupName(Name) ?? []);
}

async function checkConstraints(engine: Engine, old: NodeJson): Promise<void> {
  const [nodes, services] = await Promise.all([
    engine.get<NodeJson[]>('/nodes'),
    engine.get<ServiceJson[]>('/services'),
  ]);
  const others = nodes
    .filter(({ ID }) => ID !== old.ID)
    .map((node) => {
      const isHeir = node.Spec.Labels?.[REPLACES_LABEL] === `${old.ID}:manager`;
      return isHeir ? { ...node, Spec: { ...node.Spec, Role: 'manager' as const } } : node;
    });
  const bound = boundServices(services, old, others);
  if (bound.length > 0)
    throw new Error(
      `the constraints of ${bound.join(', ')} allow only ${hostnameOf(old)}: change them, and repeat the command`,
    );
}

/** Reads the records again, because another command can have restored a volume since the review. */
async function restore(engine: Engine, old: NodeJson, nodeId: string): Promise<void> {
  const { restores } = await readLoss(engine, old);
  // The user has confirmed the replacement, and each backup returns to its own volume.
  const consent = { yes: true, 'allow-shared-volumes': true };
  const to = { stack: undefined, volume: undefined, node: nodeId, own: undefined, consent };
  if (restores.length > 0) await restoreInPlace(engine, restores, to);
}

/** Waits for the services of a lost node and for the new copies. Returns a line for each thing that the user has to do. */
async function recover(
  engine: Engine,
  old: NodeJson,
  loss: Loss & Readonly<{ copied: readonly string[]; serviceIds: readonly (string | undefined)[] }>,
  { backups }: ReplaceOptions,
): Promise<string[]> {
  const waiting = (await readLocations(engine, { node: old.ID })).flatMap(
    ({ Services }) => Services,
  );
  const isAwaited = ({ ID, Spec }: ServiceJson) =>
    loss.serviceIds.includes(ID) && !waiting.includes(Spec.Name);
  let { stopped, lacksImage } = await awaitServices(engine, isAwaited, true);
  const [state] = lacksImage ? (await storedBackups(engine)).filter(({ volume }) => !volume) : [];
  if (state !== undefined) {
    printNote(`no node has an image of ${stopped.join(', ')}: restoring it from ${state.name}\n`);
    const source = await backups();
    await loadBackupImages(engine, source, state, (await source.passphrase()).value);
    ({ stopped } = await awaitServices(engine, isAwaited, false));
  }
  return [
    ...loss.unrestored.map(
      (volume) =>
        `volume ${volume} has no backup. To start without its data, run "shoal volume use ${volume} --empty"`,
    ),
    ...loss.leftToGroup.map(
      (volume) =>
        `volume ${volume} belongs to a member of a group. Replace that member in the database's own membership, and run "shoal volume use ${volume} --empty"`,
    ),
    ...stopped.map((name) => `service ${name} does not run: see "shoal service explain ${name}"`),
    ...(await awaitCopies(engine, { nodeId: old.ID, names: loss.copied }, DATA_MS)),
  ];
}

/** Returns the services that lack tasks after a while, or as soon as one lacks its image, if `endsOnImage`. */
function awaitServices(
  engine: Engine,
  isAwaited: (service: ServiceJson) => boolean,
  endsOnImage: boolean,
) {
  const endMs = performance.now() + START_MS;
  const operation = { subject: 'the services', check: 'shoal status', intervalMs: 1_000 };
  return follow(operation, async () => {
    const services = (await engine.get<ServiceJson[]>('/services?status=true'))
      .filter(isAwaited)
      .filter((one) => (one.ServiceStatus?.RunningTasks ?? 0) < expectedTasks(one));
    const service = services.map(({ ID }) => ID);
    const tasks = service.length === 0 ? [] : await engine.get<TaskJson[]>('/tasks', { service });
    const lacksImage = tasks.some(
      ({ Status }) => reasonFromJson(Status.Reason)?.code === 'image-missing',
    );
    const isOver = service.length === 0 || (endsOnImage && lacksImage) || performance.now() > endMs;
    return isOver ? { stopped: services.map(({ Spec }) => Spec.Name), lacksImage } : undefined;
  });
}
