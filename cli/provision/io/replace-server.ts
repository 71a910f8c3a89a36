// `shoal node replace`. The old node is removed last, so a repeated command finds it and skips the finished steps.

import type { NodeJson, ServiceJson, TaskJson } from '../../../shared/docker/api/swarm.ts';
import type { VolumeOverviewJson } from '../../../shared/docker/api/volume-overview.ts';
import type { VolumeReplacementJson } from '../../../shared/docker/api/volume-replacement.ts';
import { messageOf } from '../../../shared/errors.ts';
import { PUBLIC_ADDRESS_LABEL, REPLACES_LABEL } from '../../../shared/labels/names.ts';
import { volumeUse } from '../../../shared/maintenance/volume-use.ts';
import { inheritedLabels } from '../../../shared/model/node/server-labels.ts';
import { expectedTasks } from '../../../shared/model/service/expected-tasks.ts';
import { readLocations } from '../../../shared/project/resolve/volume-locations.ts';
import { reasonFromJson } from '../../../shared/reasons/encoding.ts';
import { printable } from '../../../shared/text/text.ts';
import { loadBackupImages } from '../../backup/io/load-images.ts';
import { restoreInPlace } from '../../backup/io/replace.ts';
import { copyTimeOf } from '../../backup/io/review-restore.ts';
import { requireContext } from '../../engine/io/contexts.ts';
import type { Engine } from '../../engine/io/engine.ts';
import type { SshTarget } from '../../engine/io/ssh.ts';
import { follow } from '../../follow/io/follow.ts';
import { repeat } from '../../follow/io/repeat.ts';
import { hostnameOf } from '../../output/hostname.ts';
import { printLine, printNote } from '../../output/io/output.ts';
import { confirm } from '../../terminal/io/confirm.ts';
import { boundServices, copiesOn, type PlannedData, unagreed } from '../lost-node.ts';
import { findNode, hasNode, quorumProblem } from '../removal.ts';
import { addNodes } from './add.ts';
import { awaitCopies } from './copies.ts';
import type { SetupOptions } from './install.ts';
import { type BackupOptions, Backups, type Loss, readLoss } from './loss.ts';
import { updateNode } from './nodes.ts';
import { checkRemovable, removeNode } from './remove.ts';
import { demote, promote } from './roles.ts';
import { nameOf } from './server.ts';
import { rememberServer } from './stored-addresses.ts';

export type ReplaceOptions = SetupOptions &
  BackupOptions &
  Readonly<{
    /** Whether data is given up without a prompt. */
    isAgreed: boolean;
    allowDowntime: boolean;
    context: string | undefined;
  }>;

/** State that the steps of one command share. */
type Run = Readonly<{
  engine: Engine;
  reference: string;
  target: SshTarget;
  options: ReplaceOptions;
  backups: Backups;
}>;

type ServiceFilter = (service: ServiceJson) => boolean;

/** The limit for moving or copying a node's data. */
const DATA_MS = 6 * 3_600_000;
const START_MS = 300_000;

export async function replaceServer(
  engine: Engine,
  reference: string,
  target: SshTarget,
  options: ReplaceOptions,
  add = addNodes,
): Promise<void> {
  const { context, allowDowntime } = options;
  const run = { engine, reference, target, options, backups: new Backups(engine, options) };
  const nodes = await engine.get<NodeJson[]>('/nodes');
  const successorOf = ({ ID }: NodeJson) =>
    nodes.find((node) => node.ID !== ID && markOf(node)?.startsWith(`${ID}:`));
  // The new node can have the host name or the address of the old one.
  const successors = nodes.map(successorOf);
  const servers = context === undefined ? [] : requireContext(context).tie?.servers;
  const settled = nodes.filter((node) => !successors.includes(node));
  const old = findNode(
    hasNode(settled, reference, servers ?? []) ? settled : nodes,
    reference,
    servers,
  );
  const name = hostnameOf(old);
  const earlier = successorOf(old);
  if (earlier !== undefined && !isUp(earlier))
    throw new Error(
      `${hostnameOf(earlier)}, which is replacing ${name}, is down too. Start it, or if it is gone for good, run "shoal node replace ${earlier.ID} root@SERVER". Then repeat this command with the server that runs`,
    );
  const marks = [earlier, old].flatMap((node) => (node && markOf(node)) ?? []);
  const mark = marks.find((one) => one.startsWith(`${old.ID}:`)) ?? `${old.ID}:${old.Spec.Role}`;
  // The new node continues a replacement that the old one has not finished.
  const unfinished = successors.includes(old) ? markOf(old) : undefined;
  const Role = mark.endsWith(':manager') ? 'manager' : 'worker';
  const problem = isUp(old) ? undefined : quorumProblem(nodes, old);
  if (problem !== undefined) throw new Error(`cannot replace ${name}: ${problem}`);
  const shown = await review(run, old);

  const labels = { ...inheritedLabels(old.Spec.Labels), [REPLACES_LABEL]: mark };
  // Only the host name of the server is known before it joins. It is assumed to have the platform of the old one.
  const check = async (Hostname: string) => {
    if (earlier !== undefined && hostnameOf(earlier) !== Hostname)
      throw new Error(
        `${hostnameOf(earlier)} is already replacing ${name}: repeat the command with that server, or first run "shoal node rm ${earlier.ID}"`,
      );
    const Spec = { ...old.Spec, Role, Labels: labels } as const;
    const heir = { ...old, ID: '', Spec, Description: { ...old.Description, Hostname } };
    return checkConstraints(engine, old, earlier ?? heir, Role, shown);
  };
  const addition = { isManager: false, replace: false, successor: { of: old, labels, check } };
  const [id = ''] = await add(engine, [target], { ...options, ...addition });
  const now = await readNode(engine, old.ID);
  // A node counts as ready for some seconds after its failure, and a lost one can return.
  const loss = isUp(now) === isUp(old) ? shown : await review(run, now);
  await checkConstraints(engine, old, await readNode(engine, id), Role, loss);
  if (loss !== undefined) {
    // The mark preserves the role across the demotion, in case the new server is lost too.
    await updateNode(engine, old.ID, (spec) => ({
      ...spec,
      Availability: 'drain',
      Labels: { [REPLACES_LABEL]: mark, ...spec.Labels },
    }));
    // Until then, the lost manager counts toward the quorum.
    if (now.Spec.Role === 'manager' || now.ManagerStatus) await demote(engine, now);
  }
  // This precedes the restore, because a service's constraints can require a manager.
  if (Role === 'manager') {
    await promote(engine, await readNode(engine, id));
    await rememberServer(context, { target }, await readNode(engine, id));
  }
  const left: string[] = [];
  let delayed: ServiceFilter | undefined;
  if (loss !== undefined) {
    // An earlier run or another command can have restored a volume since the review.
    const current = await recheck(run, old, loss);
    await restore(run, id, current);
    const recovery = await recover(run, old, id, {
      ...current,
      serviceIds: loss.serviceIds,
      copied: [...loss.copied, ...current.copied],
    });
    left.push(...recovery.left);
    delayed = recovery.delayed;
  }
  const isLost = !isUp(await readNode(engine, old.ID));
  if (isLost) await recheck(run, old, loss);
  else if (loss !== undefined)
    printNote(`${name} has returned, so it is removed only if it has no data left.\n`);
  const removal = {
    force: isLost,
    isLossAgreed: isLost,
    allowDowntime,
    withinMs: DATA_MS,
    context,
  };
  const remaining = await removeNode(engine, isLost ? old.ID : ownReference(run, old), removal);
  await updateNode(remaining, id, (spec) => {
    const { [REPLACES_LABEL]: _, ...Labels } = spec.Labels ?? {};
    return { ...spec, Labels: unfinished ? { ...Labels, [REPLACES_LABEL]: unfinished } : Labels };
  });
  if (delayed)
    left.push(...(await awaitServices(remaining, delayed, false)).stopped.map(stoppedText));
  if (old.Spec.Labels?.[PUBLIC_ADDRESS_LABEL] !== undefined)
    printNote(
      `The new node has not taken the public address of ${name}. If "shoal dns ls" lacks its own, run "shoal node label ${id} ${PUBLIC_ADDRESS_LABEL}=ADDRESS".\n`,
    );
  if (left.length > 0)
    throw new Error([`${nameOf(target)} has replaced ${name}, but:`, ...left].join('\n  '));
  printLine(`${nameOf(target)} has replaced ${name}.`);
}

const markOf = ({ Spec }: NodeJson) => Spec.Labels?.[REPLACES_LABEL];

const isUp = ({ Status }: NodeJson) => Status.State === 'ready';

/** Keeps an SSH address that the user has given, because the removal can need it to reach the node's daemon. */
const ownReference = ({ reference }: Run, { ID }: NodeJson) =>
  reference.includes('@') ? reference : ID;

const withLines = (title: string, lines: readonly string[]) =>
  [title, ...lines.map(printable)].join('\n  ');

const linesOf = (data: readonly PlannedData[]) => data.map(({ line }) => line);

function readNode(engine: Engine, id: string): Promise<NodeJson> {
  return repeat(() => engine.get<NodeJson>(`/nodes/${id}`));
}

/** Shows what the replacement gives up, and asks if that is or may be data. Returns undefined if the node is up. */
async function review(run: Run, old: NodeJson): Promise<Loss | undefined> {
  const { engine, reference, target, options, backups } = run;
  const name = hostnameOf(old);
  if (isUp(old)) {
    try {
      await checkRemovable(engine, old, reference, options);
    } catch (error) {
      // The node can have failed a moment ago.
      if (isUp(await readNode(engine, old.ID))) throw error;
      throw new Error(`${name} has just failed: repeat the command`, { cause: error });
    }
    printNote(
      `${name} is up, so its tasks and volumes move to other nodes, and nothing is lost.\n`,
    );
    return undefined;
  }
  const loss = await readLoss(engine, old, backups);
  const isDataAtRisk = loss.data.length > 0 || loss.hasUnknownMounts;
  const lines = [
    ...linesOf(loss.data),
    ...loss.copied.map((volume) => `replicated volume ${volume} gets a new second copy`),
    ...loss.doubts.map((doubt) => `unknown: ${doubt}`),
  ];
  const title = `${name} is down. ${isDataAtRisk ? 'Without it:' : 'No recorded data is lost with it.'}`;
  printNote(`${withLines(title, lines)}\n`);
  refuseUnknown(name, loss);
  // A wrong passphrase or an unreadable file has to stop the command before it changes anything.
  for (const { backup } of loss.data)
    if (backup !== undefined) await copyTimeOf(engine, backup, await backups.own());
  const question = `Replace ${name} with ${nameOf(target)}?`;
  if (isDataAtRisk && !options.isAgreed && !(await confirm(question, '--yes')))
    throw new Error(`${name} was not replaced`);
  return loss;
}

function refuseUnknown(name: string, { data, targetError }: Loss): void {
  const unknown = data.filter(({ outcome }) => outcome === 'unknown');
  if (unknown.length === 0) return;
  const why = targetError ? `the backups cannot be read: ${targetError}` : 'backups are missing';
  const giveUp = unknown.every(({ kind }) => kind === 'recorded')
    ? `run ${unknown.map((one) => `"shoal volume use ${one.name} --empty"`).join(' and ')} first`
    : `run "shoal node rm --force ${name}" and "shoal node add" instead`;
  throw new Error(
    `${name} was not replaced, because ${why}\nCheck that the target is mounted and complete on the leader, or name another copy with --from. If the backups are gone, ${giveUp}`,
  );
}

/** Plans again, and throws unless the user has agreed to the result. `agreed` is undefined if the node was up at the review. */
async function recheck({ engine, backups }: Run, old: NodeJson, agreed: Loss | undefined) {
  const name = hostnameOf(old);
  if (agreed === undefined) throw new Error(`${name} has just failed: repeat the command`);
  const loss = await readLoss(engine, old, backups);
  refuseUnknown(name, loss);
  const changed = linesOf(unagreed(loss, agreed));
  if (changed.length === 0) return loss;
  const title = `${name} was not replaced, because the plan has changed:`;
  throw new Error(`${withLines(title, changed)}\nRepeat the command to review it`);
}

/** Throws if a service could run only on the old node, or if a restored volume's service cannot run on the new one. */
async function checkConstraints(
  engine: Engine,
  old: NodeJson,
  successor: NodeJson,
  Role: 'manager' | 'worker',
  loss: Loss | undefined,
): Promise<void> {
  const [nodes, services] = await Promise.all([
    engine.get<NodeJson[]>('/nodes'),
    engine.get<ServiceJson[]>('/services'),
  ]);
  const heir = { ...successor, Spec: { ...successor.Spec, Role } };
  const others = [heir, ...nodes.filter(({ ID }) => ID !== old.ID && ID !== heir.ID)];
  const restored = loss?.data.flatMap(({ backup, users }) => (backup ? users : [])) ?? [];
  const bound = services.flatMap((service) =>
    boundServices([service], old, restored.includes(service.Spec.Name) ? [heir] : others),
  );
  if (bound.length > 0)
    throw new Error(
      `the constraints of ${bound.join(', ')} allow ${hostnameOf(old)}, but not ${hostnameOf(heir)}: change them, and repeat the command`,
    );
}

async function restore({ engine, backups }: Run, nodeId: string, loss: Loss): Promise<void> {
  const planned = loss.data.filter(({ backup }) => backup);
  if (planned.length === 0) return;
  // A volume without a record stays in the plan after its restore.
  const done = (await engine.get<VolumeReplacementJson[]>('/cluster/volume-replacements'))
    .flatMap(({ Phase, Volumes }) => (Phase === 'done' ? Volumes : []))
    .flatMap(({ Volume, NodeID }) => (NodeID === nodeId ? Volume : []));
  const due = planned.filter(({ name, kind }) => kind === 'recorded' || !done.includes(name));
  // The user has confirmed the replacement, and each backup returns to its own volume.
  const consent = { yes: true, 'allow-shared-volumes': true };
  const own = await backups.own();
  const to = { stack: undefined, volume: undefined, node: nodeId, own, consent };
  // The volumes that services wait for come first, so that no other one delays them.
  for (const isAwaited of [true, false]) {
    const some = due.flatMap(({ backup, users }) =>
      backup && users.length > 0 === isAwaited ? backup : [],
    );
    if (some.length > 0) await restoreInPlace(engine, some, to);
  }
}

/**
 * Waits for the services of a lost node and for the new copies. `left` has a line for each thing that the user has to do.
 * `delayed` selects the services whose partition policy keeps their tasks on the node until it is removed.
 */
async function recover(run: Run, old: NodeJson, nodeId: string, loss: Loss) {
  const { engine } = run;
  const single = loss.data.flatMap(({ kind, name }) => (kind === 'copy' ? name : []));
  const waiting = [
    ...(await readLocations(engine, { node: old.ID })).flatMap(({ Services, PerNode }) =>
      PerNode ? [] : Services,
    ),
    ...loss.data.flatMap(({ kind, users }) => (kind === 'path' ? users : [])),
  ];
  const canStart: ServiceFilter = ({ ID, Spec }) =>
    loss.serviceIds.includes(ID) &&
    !waiting.includes(Spec.Name) &&
    !Spec.TaskTemplate.ContainerSpec?.Mounts?.some(({ Source = '' }) => single.includes(Source));
  const kept = (await engine.get<TaskJson[]>('/tasks', { node: [old.ID] }))
    .filter(({ DesiredState }) => DesiredState === 'running')
    .map(({ ServiceID }) => ServiceID);
  const isAwaited: ServiceFilter = (one) => canStart(one) && !kept.includes(one.ID);
  const delayed: ServiceFilter = (one) => canStart(one) && kept.includes(one.ID);
  let { stopped, lacksImage } = await awaitServices(engine, isAwaited, true);
  const imageErrors: string[] = [];
  try {
    if (lacksImage && (await restoreImages(run, stopped)))
      ({ stopped } = await awaitServices(engine, isAwaited, false));
  } catch (error) {
    imageErrors.push(`no node has an image of ${stopped.join(', ')}: ${messageOf(error)}`);
  }
  // The copies that an interrupted command has moved to the new node can still be synchronizing.
  const { Volumes } = await engine.get<VolumeOverviewJson>('/cluster/volumes?skipSizes=1');
  const names = [...loss.copied, ...copiesOn(Volumes, nodeId).map(({ Name }) => Name)];
  const left = [
    ...loss.data.flatMap((one) => nextStepOf(one, nodeId, old.ID)),
    ...imageErrors,
    ...stopped.map(stoppedText),
    ...(await awaitCopies(engine, { nodeId: old.ID, names, except: single }, DATA_MS)),
  ];
  return { left, delayed };
}

const stoppedText = (name: string) =>
  `service ${name} does not run: see "shoal service explain ${name}"`;

/** Returns false if the target has no backup of the cluster. */
async function restoreImages({ engine, backups }: Run, services: readonly string[]) {
  const [state] = (await backups.list()).filter(({ volume }) => volume === '');
  if (state === undefined) return false;
  printNote(`no node has an image of ${services.join(', ')}: restoring it from ${state.name}\n`);
  const { source, passphrase } = await backups.open();
  await loadBackupImages(engine, source, state, passphrase);
  return true;
}

function nextStepOf(data: PlannedData, nodeId: string, oldId: string): string[] {
  const { name, outcome, kind, users, unrestored, namesake } = data;
  if (unrestored)
    return [
      `volume ${name} has continued without its data. To return to its backup, run "shoal backup restore ${unrestored.name} --replace"`,
    ];
  if (kind === 'copy')
    return [
      `replicated volume ${name} has no current copy. Restore a backup with "shoal backup restore --replace", or see "shoal volume inspect ${name}"`,
    ];
  if (users.length === 0) return [];
  const empty = `"shoal volume use ${name} --empty"`;
  if (kind === 'path')
    return [
      `${users.join(', ')} waits for the host path ${name}. Restore its files on the new server, or create it empty there. Then run ${volumeUse(name, `${nodeId} --from ${oldId}`)}`,
    ];
  if (namesake)
    return [
      `volume ${name} has no backup of its own. To use the last backup with that name, run "shoal backup restore ${namesake.name} --replace --node ${nodeId}". To start without data, run ${empty}`,
    ];
  if (outcome === 'no-backup')
    return [`volume ${name} has no backup. To start without its data, run ${empty}`];
  if (outcome !== 'group') return [];
  return [
    `volume ${name} belongs to a member of a group. Replace that member in the database's own membership, and run ${empty}`,
  ];
}

/** Returns the services that lack tasks after a while, or as soon as one lacks its image, if `endsOnImage`. */
function awaitServices(engine: Engine, isAwaited: ServiceFilter, endsOnImage: boolean) {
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
