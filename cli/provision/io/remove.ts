import type { ContainerJson } from '../../../shared/docker/api/container.ts';
import type { InfoJson } from '../../../shared/docker/api/engine.ts';
import type { ReplicationNodeJson } from '../../../shared/docker/api/replication.ts';
import type { NodeJson, ServiceJson, TaskJson } from '../../../shared/docker/api/swarm.ts';
import type { VolumeLocationJson } from '../../../shared/docker/api/volume-location.ts';
import type { VolumeOverviewJson } from '../../../shared/docker/api/volume-overview.ts';
import { messageOf } from '../../../shared/errors.ts';
import { readLocations } from '../../../shared/project/resolve/volume-locations.ts';
import { addressesOfNode, OtherClusterError, withoutNode } from '../../engine/cluster-tie.ts';
import { requireContext } from '../../engine/io/contexts.ts';
import type { Engine } from '../../engine/io/engine.ts';
import { resolveTarget } from '../../engine/io/resolve-target.ts';
import { parseSshTarget, sshAddress } from '../../engine/io/ssh.ts';
import { follow } from '../../follow/io/follow.ts';
import { hostnameOf } from '../../output/hostname.ts';
import { printLine, printNote, reasonPrinter, warn } from '../../output/io/output.ts';
import { announceRemoval } from '../../output/io/removal.ts';
import { waitForDrain } from '../../service/io/wait-for-tasks.ts';
import type { DatedTask } from '../../service/replacements.ts';
import { waitForVolumes } from '../../volume/io/follow-moves.ts';
import { copiesOn } from '../lost-node.ts';
import {
  addressesToTry,
  findNode,
  formerEntry,
  hasNode,
  quorumProblem,
  slotsToReplace,
  stayingBinds,
  stayingVolumes,
  waitingReplacements,
  writtenPaths,
} from '../removal.ts';
import { sharedTarget } from '../shared-target.ts';
import { removalLoss } from '../staying-data.ts';
import { awaitCopies } from './copies.ts';
import { updateNode, waitFor } from './nodes.ts';
import { previewRemoval, warnAboutMemory } from './preview.ts';
import { demote, warnAboutQuorum } from './roles.ts';
import { updateContext } from './stored-addresses.ts';

/** A replacement that has waited for this long is reported, because the wait can last until the drain's deadline. */
const QUIET_MS = 5_000;
const LOST_POLL_MS = 1_000;
/** How long the leader waits for a node's list of its data. A forced removal is often that of a node that has just failed. */
const [INVENTORY_MS, FORCED_INVENTORY_MS] = [20_000, 5_000];

export type RemoveOptions = Readonly<{
  force: boolean;
  /** Whether the user has already agreed to the loss of the node's data, so that no warning repeats it. */
  isLossAgreed?: boolean;
  allowDowntime: boolean;
  /** The drain's deadline. */
  withinMs: number;
  /** The context in use. It provides the other managers, and loses the address of the removed one. */
  context: string | undefined;
}>;

/** Drains a node, waits until its data has moved, demotes it, and removes it. Continues the work of an interrupted call. Returns a connection to a remaining manager. */
export async function removeNode(
  connected: Engine,
  reference: string,
  options: RemoveOptions,
): Promise<Engine> {
  const { force, context } = options;
  const nodes = await connected.get<NodeJson[]>('/nodes');
  const { managers: listed = [], tie } = context === undefined ? {} : requireContext(context);
  const servers = tie?.servers ?? [];
  const alias = hasNode(nodes, reference, servers) ? undefined : await resolveAlias(reference);
  const former = formerEntry(nodes, alias?.shared ?? reference, servers);
  const node = (force && former) || findNode(nodes, reference, servers, alias?.shared);
  const own = addressesOfNode(tie, node.ID);
  const { ID, Status } = node;
  const name = node === former ? `${hostnameOf(node)} (the former entry ${ID})` : hostnameOf(node);
  const problem = quorumProblem(nodes, node);
  if (problem !== undefined) throw new Error(`cannot remove ${name}: ${problem}`);
  const isUp = Status.State === 'ready';
  if (!isUp && !force) {
    const target = reference === ID ? ID : name;
    throw new Error(
      `cannot remove ${name}: it is down, so its data cannot move. Start it, or power it off permanently. Then run "shoal node replace ${target} root@SERVER" to restore its data on a new server, or ${forceCommand(target)} to continue without that data`,
    );
  }
  announceRemoval(connected, `node ${name}`);
  const { engine, addresses } = await otherManager(connected, nodes, node, listed, own);

  const candidates = addressesToTry(node, alias?.given ?? reference, listed, own);
  const empty = (signal?: AbortSignal) =>
    emptyNode({ engine, connected, candidates }, node, options, signal);
  if (isUp && !force) await empty();
  else if (!isUp || !(await unlessLost(engine, ID, empty))) {
    if (!options.isLossAgreed) await warnAboutLoss(engine, node);
  }
  await updateContext(context, (state) => withoutNode(state, ID, addresses));
  const wasManager = node.Spec.Role === 'manager' || node.ManagerStatus !== undefined;
  if (wasManager) await demote(engine, node);
  // The managers require `force` for a running node. The node then deletes its membership, and keeps its volumes.
  await engine.remove(`/nodes/${ID}?force=1`);
  printLine(`${name} was removed from the cluster.`);
  if (wasManager) await warnAboutQuorum(engine);
  return engine;
}

/** `connected` is the user's connection, and `candidates` are the addresses at which the node's own daemon might respond. */
type Access = Readonly<{ engine: Engine; connected: Engine; candidates: readonly string[] }>;

/**
 * Throws if the removal of a running node would lose data. Changes nothing. The node's replicated volumes do not count, because
 * the caller adds a server for their copies.
 */
export async function checkRemovable(
  engine: Engine,
  node: NodeJson,
  reference: string,
  { context }: Pick<RemoveOptions, 'context'>,
): Promise<void> {
  const { managers = [], tie } = context === undefined ? {} : requireContext(context);
  const { Swarm } = await engine.get<InfoJson>('/info');
  if (context === undefined && Swarm.NodeID === node.ID) throw ownDaemonError(node);
  const candidates = addressesToTry(node, reference, managers, addressesOfNode(tie, node.ID));
  const access = { engine, connected: engine, candidates };
  await checkBeforeDrain(access, node, { force: false }, () => true);
}

/**
 * Checks the data of a node, because a drain restarts some tasks without their volumes and deletes anonymous ones. Returns a
 * function that lists the further data that is left after the drain.
 */
async function checkBeforeDrain(
  { engine, connected, candidates }: Access,
  node: NodeJson,
  { force }: Pick<RemoveOptions, 'force'>,
  isReplaceable: (replicatedVolume: string) => boolean,
): Promise<() => Promise<string[]>> {
  const preview = await previewRemoval(engine, node.ID, force ? FORCED_INVENTORY_MS : INVENTORY_MS);
  const inventory = preview.loss?.Inventory;
  if (inventory !== undefined) {
    const facts = { hostname: hostnameOf(node), isReplaceable };
    const locations = await readLocations(engine, {});
    const { refusals, warnings } = removalLoss(inventory, { ...facts, locations });
    checkData(facts.hostname, refusals, force);
    warnings.forEach(warn);
    return async () => {
      const after = await previewRemoval(
        engine,
        node.ID,
        force ? FORCED_INVENTORY_MS : INVENTORY_MS,
      );
      const left = after.loss?.Inventory ?? {
        Items: [],
        Unknown: 'the leader has not listed the data',
      };
      return removalLoss(left, { ...facts, locations: [] }).refusals.filter(
        (line) => !refusals.includes(line),
      );
    };
  }
  // The user lacks the permission for a preview, or the node has not reported its data yet.
  const tasks = preview.loss ? [] : await engine.get<TaskJson[]>('/tasks', { node: [node.ID] });
  const containers = await containersOf(connected, node, candidates, force);
  const volumes = async (moving: readonly VolumeLocationJson[]) => {
    const overview = await engine.get<VolumeOverviewJson>('/cluster/volumes');
    const Volumes = overview.Volumes.filter((row) => row.ID === '' || !isReplaceable(row.Name));
    return stayingVolumes(node, { ...overview, Volumes }, moving, containers);
  };
  const before = [
    ...(await volumes(await readLocations(engine, { node: node.ID }))),
    ...stayingBinds(writtenPaths(preview.loss, tasks), containers),
  ];
  checkData(hostnameOf(node), before, force);
  return async () => (await volumes([])).filter((line) => !before.includes(line));
}

/** Moves the tasks and the data off a node. */
async function emptyNode(
  access: Access,
  node: NodeJson,
  options: RemoveOptions,
  signal: AbortSignal | undefined,
): Promise<void> {
  const [{ engine }, { force, withinMs }] = [access, options];
  const replaceable = await replaceableCopies(engine, node.ID);
  const readLeft = await checkBeforeDrain(access, node, options, (name) =>
    replaceable.includes(name),
  );
  await warnAboutMemory(engine, { Kind: 'removal', Nodes: [node.ID] });
  // The moves of a drain that has already started are blockers too, and can be waiting for `allowDowntime`.
  if (node.Spec.Availability !== 'drain') await waitForBlockers(engine, node, withinMs, signal);
  await drain(engine, node, options, signal);
  await waitForBlockers(engine, node, withinMs, signal);
  const copies = { nodeId: node.ID, names: replaceable };
  const lacking = replaceable.length > 0 ? await awaitCopies(engine, copies, withinMs, signal) : [];
  checkData(hostnameOf(node), [...(await readLeft()), ...lacking], force);
}

/** Returns the replicated volumes whose copy on a node a drain moves, because another node can take it. */
async function replaceableCopies(engine: Engine, nodeId: string): Promise<string[]> {
  const { Volumes } = await engine.get<VolumeOverviewJson>('/cluster/volumes?skipSizes=1');
  const copies = copiesOn(Volumes, nodeId);
  if (copies.length === 0) return [];
  const nodes = await engine.get<ReplicationNodeJson[]>('/cluster/replication');
  return copies
    .filter(({ Nodes }) =>
      nodes.some(({ ID, Problem }) => Problem === '' && !Nodes.some((copy) => copy.ID === ID)),
    )
    .map(({ Name }) => Name);
}

/** Returns false as soon as the node is down. A node counts as ready for a while after its failure, and after an election. */
async function unlessLost(
  engine: Engine,
  nodeId: string,
  work: (signal: AbortSignal) => Promise<void>,
): Promise<boolean> {
  const [lost, ended] = [new AbortController(), new AbortController()];
  const operation = { subject: 'the node', check: 'shoal node ls', signal: ended.signal };
  const watching = follow({ ...operation, intervalMs: LOST_POLL_MS, isSilent: true }, async () => {
    const { Status } = await engine.get<NodeJson>(`/nodes/${nodeId}`);
    return Status.State === 'down' || undefined;
  }).then(() => lost.abort());
  // Without the node's state, only the work decides.
  const [result] = await Promise.allSettled([
    work(lost.signal).finally(() => ended.abort()),
    watching,
  ]);
  if (result.status === 'rejected' && !lost.signal.aborted) throw result.reason;
  return result.status === 'fulfilled';
}

async function warnAboutLoss(engine: Engine, node: NodeJson): Promise<void> {
  const held = await readLocations(engine, { node: node.ID });
  // A forced removal must not depend on the answer.
  const preview = await previewRemoval(engine, node.ID).catch((error) => warn(messageOf(error)));
  const loss = preview?.loss;
  const data = loss?.Data ?? held.map(({ Volume }) => ({ Kind: 'volume', Name: Volume }));
  const lines = data.map(({ Kind, Name }) => {
    if (Kind === 'path') return `host path ${Name}`;
    if (Kind === 'copy') return `the only current copy of replicated volume ${Name}`;
    const users = held.flatMap(({ Volume, Services }) => (Volume === Name ? Services : []));
    return users.length > 0 ? `volume ${Name} of ${users.join(', ')}` : `volume ${Name}`;
  });
  if (lines.length > 0)
    warn(
      `the cluster gives up the data on ${hostnameOf(node)}:${indented(lines)}\n"shoal status" shows how to restore what a service waits for`,
    );
}

/** Returns a reference as an SSH address, both as it is written and as `node add` would store it. */
async function resolveAlias(reference: string) {
  try {
    const target = parseSshTarget(reference);
    const shared = sharedTarget(await resolveTarget(target), undefined);
    return { given: sshAddress(target), shared: sshAddress(shared) };
  } catch {
    // The reference is not an SSH address, or ssh is not installed. The caller reports that no node matches.
    return undefined;
  }
}

/** Returns a connection to a manager other than `node`, and the addresses of `node`, starting with the `known` ones. */
async function otherManager(
  connected: Engine,
  nodes: readonly NodeJson[],
  node: NodeJson,
  listed: readonly string[],
  known: readonly string[],
): Promise<{ engine: Engine; addresses: readonly string[] }> {
  const addresses = [...known];
  const { Swarm } = await connected.get<InfoJson>('/info');
  if (Swarm.NodeID !== node.ID) return { engine: connected, addresses };
  const others = (first: string) =>
    listed.filter((one) => one !== first && !addresses.includes(one));
  for (const address of listed) {
    if (addresses.includes(address)) continue;
    const engine = connected.withAddress(address);
    const info = await engine.get<InfoJson>('/info').catch((error) => warn(messageOf(error)));
    const id = info?.Swarm.NodeID;
    if (id === node.ID) addresses.push(address);
    else if (nodes.some(({ ID, ManagerStatus }) => ID === id && ManagerStatus))
      return { engine: connected.withAddress(address, others(address)), addresses };
  }
  throw ownDaemonError(node);
}

function ownDaemonError(node: NodeJson): Error {
  return new Error(
    `cannot remove ${hostnameOf(node)} through its own daemon: use --host to connect to another manager`,
  );
}

/**
 * Lists a node's containers. The managers have no record of standalone containers, so this needs the node's own daemon.
 * Unless `force` is set, it throws if that is neither the connected daemon nor at one of the `candidates`.
 */
async function containersOf(
  connected: Engine,
  node: NodeJson,
  candidates: readonly string[],
  force: boolean,
): Promise<ContainerJson[]> {
  const errors: string[] = [];
  for (const address of [connected.url, ...candidates]) {
    // A failover between the two requests would list the containers of another node.
    const engine = connected.withAddress(address);
    try {
      const { Swarm } = await engine.get<InfoJson>('/info');
      if (Swarm.NodeID === node.ID)
        return await engine.get<ContainerJson[]>('/containers/json?all=1');
      if (!Swarm.ControlAvailable) errors.push(`${address} is no longer this node`);
    } catch (error) {
      const isForeign = error instanceof OtherClusterError;
      errors.push(isForeign ? `${address} belongs to another cluster` : messageOf(error));
    }
  }
  const name = hostnameOf(node);
  const reasons = indented(errors.length > 0 ? errors : ['the node has no known SSH address']);
  if (!force) {
    throw new Error(
      `cannot remove ${name}, because its standalone containers cannot be checked for data:${reasons}\nSpecify the node as USER@${node.Status.Addr}, or check the server yourself and run ${forceCommand(name)}`,
    );
  }
  warn(`check the standalone containers on ${name} before you delete the server:${reasons}`);
  return [];
}

/** `node replace` prints the same errors, and has no --force. */
const forceCommand = (name: string) => `"shoal node rm --force ${name}"`;

const indented = (lines: readonly string[]) => lines.map((line) => `\n  ${line}`).join('');

function checkData(name: string, staying: readonly string[], force: boolean): void {
  if (staying.length === 0) return;
  if (!force) {
    throw new Error(
      `cannot remove ${name}, because the cluster would lose data:${indented(staying)}\nMove or remove this data, or run ${forceCommand(name)} to continue without it`,
    );
  }
  warn(`this data does not move off ${name}:${indented(staying)}`);
}

/** Waits until nothing delays the removal of a node, and prints what does. Throws if something still does after `withinMs`. */
async function waitForBlockers(
  engine: Engine,
  node: NodeJson,
  withinMs: number,
  signal: AbortSignal | undefined,
): Promise<void> {
  const showReasons = reasonPrinter();
  const endMs = performance.now() + withinMs;
  await waitFor(`the blockers of ${hostnameOf(node)}`, withinMs, async () => {
    signal?.throwIfAborted();
    const { obstacle } = await previewRemoval(engine, node.ID);
    if (obstacle === '') return true;
    if (performance.now() >= endMs)
      throw new Error(`cannot remove ${hostnameOf(node)} yet: ${obstacle}`);
    showReasons([`waiting: ${obstacle}`]);
    return false;
  });
}

async function drain(
  engine: Engine,
  node: NodeJson,
  { withinMs, force, allowDowntime }: RemoveOptions,
  signal: AbortSignal | undefined,
): Promise<void> {
  const { ID } = node;
  printNote(`draining ${hostnameOf(node)}\n`);
  const slots = slotsToReplace(ID, await engine.get<DatedTask[]>('/tasks'));
  const refuseUnlessForced = (problem: string) => {
    if (force) return warn(problem);
    throw new Error(
      `cannot remove ${hostnameOf(node)}, because ${problem}\nThe node stays drained. Fix the cause and repeat the command, or run ${forceCommand(hostnameOf(node))}`,
    );
  };
  const DrainUntil = Math.round(Date.now() + withinMs);
  await updateNode(engine, ID, (spec) => ({
    ...spec,
    Availability: 'drain',
    DrainUntil,
    KeepVolumes: false,
    ...(allowDowntime && { AllowDowntime: true }),
  }));
  const blocked = await waitForVolumes(engine, ID, withinMs, signal);
  if ((await engine.get<NodeJson>(`/nodes/${ID}`)).Spec.Availability !== 'drain') {
    throw new Error(`the drain of ${hostnameOf(node)} was cancelled`);
  }
  // `force` abandons only data that cannot move. This data can, as soon as downtime is allowed.
  if (blocked?.needsDowntime)
    throw new Error(
      `cannot remove ${hostnameOf(node)}, because ${blocked.text}\nThe node stays drained`,
    );
  // The tasks of a volume that cannot move stay on the node until it is removed.
  if (blocked === undefined) await waitForDrain(engine, ID, withinMs, signal);
  else refuseUnlessForced(blocked.text);
  // Until the node has marked the source of a move as outdated, that copy looks like data that stays.
  await waitFor('the node to mark its outdated volumes', withinMs, async () => {
    signal?.throwIfAborted();
    const locations = await readLocations(engine, {});
    return !locations.some(({ PendingCleanups }) => PendingCleanups.includes(ID));
  });
  const waiting = await waitForReplacements(engine, slots, withinMs);
  if (waiting.length > 0)
    refuseUnlessForced(`these replacements have not started:${indented(waiting)}`);
}

/**
 * Waits until the tasks in `slots` have a node and their image, which might exist only on the drained node. Returns a line
 * for each task that is still waiting after `withinMs`.
 */
async function waitForReplacements(
  engine: Engine,
  slots: ReadonlySet<string>,
  withinMs: number,
): Promise<readonly string[]> {
  const services = await engine.get<ServiceJson[]>('/services');
  const names = new Map(services.map(({ ID, Spec }) => [ID, Spec.Name]));
  const startMs = performance.now();
  const shown = new Set<string>();
  let waiting: readonly string[] = [];
  await waitFor('the replacement tasks', withinMs, async () => {
    const tasks = await engine.get<TaskJson[]>('/tasks', { 'desired-state': ['running', 'ready'] });
    waiting = waitingReplacements(slots, tasks, names);
    const waitedMs = performance.now() - startMs;
    for (const line of waitedMs < QUIET_MS ? [] : waiting) {
      if (!shown.has(line)) printNote(`${line}\n`);
      shown.add(line);
    }
    return waiting.length === 0 || waitedMs >= withinMs;
  });
  return waiting;
}
