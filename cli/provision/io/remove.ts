import type { InfoJson } from '../../../shared/docker/api/engine.ts';
import type { NodeJson, TaskJson } from '../../../shared/docker/api/swarm.ts';
import type { VolumeLocationJson } from '../../../shared/docker/api/volume-location.ts';
import type { VolumeOverviewJson } from '../../../shared/docker/api/volume-overview.ts';
import { messageOf } from '../../../shared/errors.ts';
import { SSH_ADDRESS_LABEL } from '../../../shared/labels/names.ts';
import { requireContext, writeContext } from '../../engine/io/contexts.ts';
import { Engine } from '../../engine/io/engine.ts';
import { printLine, printNote, warn } from '../../output/io/output.ts';
import { waitForDrain } from '../../service/io/wait-for-tasks.ts';
import { waitForVolumes } from '../../volume/io/follow-moves.ts';
import { readLocations } from '../../volume/io/locations.ts';
import { findNode, quorumProblem, stayingVolumes } from '../removal.ts';
import { updateNode, waitFor, warnAboutQuorum } from './nodes.ts';

const DEMOTION_TIMEOUT_MS = 120_000;
/** The states of a task that has a node, but possibly not yet its image. */
const PREPARING = ['assigned', 'accepted', 'preparing'];

export type RemoveOptions = Readonly<{
  force: boolean;
  /** The drain's deadline. */
  withinMs: number;
  /** The context in use. It provides the other managers, and loses the address of the removed one. */
  context: string | undefined;
}>;

/** Drains a node, waits until its data has moved, demotes it, and removes it. Continues the work of an interrupted call. */
export async function removeNode(
  connected: Engine,
  reference: string,
  { force, withinMs, context }: RemoveOptions,
): Promise<void> {
  const nodes = await connected.get<NodeJson[]>('/nodes');
  const node = findNode(nodes, reference);
  const { ID, Description, Status } = node;
  const name = Description.Hostname || ID;
  const problem = quorumProblem(nodes, node);
  if (problem !== undefined) throw new Error(`cannot remove ${name}: ${problem}`);
  const isUp = Status.State === 'ready';
  if (!isUp && !force) {
    throw new Error(
      `cannot remove ${name}: it is down, so its data cannot move. Start it, or power it off permanently and use --force`,
    );
  }
  const { engine, addresses } = await otherManager(connected, nodes, node, context);

  if (isUp) {
    // Check before the drain too, because it would restart some tasks without their volumes.
    if (!force) await checkVolumes(engine, node, await readLocations(engine, { node: ID }), force);
    await drain(engine, node, withinMs);
    await checkVolumes(engine, node, [], force);
  }
  if (context !== undefined) {
    const listed = requireContext(context).managers;
    const others = listed.filter((address) => !addresses.includes(address));
    if (others.length < listed.length && others.length > 0) await writeContext(context, others);
  }
  const wasManager = node.Spec.Role === 'manager' || node.ManagerStatus !== undefined;
  if (wasManager) await demote(engine, node);
  // The managers require `force` for a running node. The node then deletes its membership, and keeps its volumes.
  await engine.remove(`/nodes/${ID}?force=1`);
  printLine(`${name} was removed from the cluster.`);
  if (wasManager) await warnAboutQuorum(engine);
}

/** Returns a connection to a manager other than `node`, and the known addresses of `node`. */
async function otherManager(
  connected: Engine,
  nodes: readonly NodeJson[],
  node: NodeJson,
  context: string | undefined,
): Promise<{ engine: Engine; addresses: readonly string[] }> {
  const addresses = [node.Spec.Labels?.[SSH_ADDRESS_LABEL] ?? ''];
  const { Swarm } = await connected.get<InfoJson>('/info');
  if (Swarm.NodeID !== node.ID) return { engine: connected, addresses };
  for (const address of context === undefined ? [] : requireContext(context).managers) {
    if (addresses.includes(address)) continue;
    const engine = new Engine(address);
    const info = await engine.get<InfoJson>('/info').catch((error) => warn(messageOf(error)));
    const id = info?.Swarm.NodeID;
    if (id === node.ID) addresses.push(address);
    else if (nodes.some(({ ID, ManagerStatus }) => ID === id && ManagerStatus))
      return { engine, addresses };
  }
  throw new Error(
    `cannot remove ${node.Description.Hostname} through its own daemon: use --host to connect to another manager`,
  );
}

async function checkVolumes(
  engine: Engine,
  node: NodeJson,
  moving: readonly VolumeLocationJson[],
  force: boolean,
): Promise<void> {
  const overview = await engine.get<VolumeOverviewJson>('/cluster/volumes');
  const staying = stayingVolumes(node, overview, moving).map((line) => `\n  ${line}`);
  if (staying.length === 0) return;
  const name = node.Description.Hostname;
  if (!force) {
    throw new Error(
      `cannot remove ${name}, because data would stay on it:${staying.join('')}\nMove, back up or remove these volumes, or use --force to leave them on the server`,
    );
  }
  warn(`this data stays on ${name}:${staying.join('')}`);
}

async function drain(
  engine: Engine,
  { ID, Description }: NodeJson,
  withinMs: number,
): Promise<void> {
  printNote(`draining ${Description.Hostname}\n`);
  const own = await engine.get<TaskJson[]>('/tasks', { node: [ID] });
  const services = new Set(own.map(({ ServiceID }) => ServiceID));
  const DrainUntil = Math.round(Date.now() + withinMs);
  await updateNode(engine, ID, (spec) => ({
    ...spec,
    Availability: 'drain',
    DrainUntil,
    KeepVolumes: false,
  }));
  await waitForVolumes(engine, ID, withinMs);
  if ((await engine.get<NodeJson>(`/nodes/${ID}`)).Spec.Availability !== 'drain') {
    throw new Error(`the drain of ${Description.Hostname} was cancelled`);
  }
  await waitForDrain(engine, ID, withinMs);
  // Until the node has marked the source of a move as outdated, that copy looks like data that stays.
  await waitFor('the node to mark its outdated volumes', withinMs, async () => {
    const locations = await readLocations(engine, {});
    return !locations.some(({ PendingCleanups }) => PendingCleanups.includes(ID));
  });
  // An image that is in no registry can exist only on this node.
  await waitFor('the replacement tasks to get their images', withinMs, async () => {
    const tasks = await engine.get<TaskJson[]>('/tasks', { 'desired-state': ['running', 'ready'] });
    return !tasks.some(
      ({ ServiceID, Status }) => services.has(ServiceID) && PREPARING.includes(Status.State),
    );
  });
}

async function demote(engine: Engine, { ID, Description }: NodeJson): Promise<void> {
  printNote(`demoting ${Description.Hostname}\n`);
  await updateNode(engine, ID, (spec) => ({ ...spec, Role: 'worker' }));
  await waitFor('the demotion', DEMOTION_TIMEOUT_MS, async () => {
    const { ManagerStatus } = await engine.get<NodeJson>(`/nodes/${ID}`);
    return ManagerStatus === undefined;
  });
}
