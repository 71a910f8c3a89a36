import { addAbortSignal } from 'node:stream';
import type { NodeJson, ServiceJson, TaskJson } from '../../../shared/docker/api/swarm.ts';
import { readLocations } from '../../../shared/project/resolve/volume-locations.ts';
import type { Engine } from '../../engine/io/engine.ts';
import { follow, OutageError } from '../../follow/io/follow.ts';
import { isOutage } from '../../follow/io/repeat.ts';
import { transfer } from '../../follow/io/transfer.ts';
import { hostnameOf } from '../../output/hostname.ts';
import { reasonPrinter } from '../../output/io/output.ts';
import {
  checkMove,
  chooseRecord,
  chooseSource,
  findNode,
  idleServices,
  servicesUsing,
  standaloneUsers,
  type VolumeQueryResult,
  type VolumeStateJson,
} from '../volume-move.ts';
import { type Route, whileHeld } from './hold.ts';
import { recordCopy } from './locations.ts';
import { moveRecorded } from './managed-move.ts';
import { countBytes, hasUploadedFiles, pathAt, TAR } from './volume-file.ts';

/** Time to wait for tasks to stop. Their stop grace period can be long. */
const STOP_TIMEOUT_MS = 300_000;
/** Number of nodes that are queried concurrently to find the volume. */
const QUERY_CONCURRENCY = 16;

export type Move = Readonly<{
  volume: string;
  to: string;
  from: string | undefined;
  removeSource: boolean;
  allowDowntime?: boolean | undefined;
}>;
export type Moved = Readonly<{
  from: string;
  to: string;
  /** Names of the volumes that moved, which include the other volumes of the same tasks. */
  volumes: readonly string[];
  /** Names of the services that resume on the destination node. */
  services: readonly string[];
  /** Names of the services that mount the volume but have no tasks. They can later start on any node. */
  idle: readonly string[];
}>;

/**
 * Copies a volume to another node and restarts the tasks that use it there. If the move fails or `signal` aborts, the
 * tasks resume on the source node and no data is left on the destination. The leader moves a volume that it has a record
 * of, and this client copies any other volume.
 */
export async function moveVolume(
  engine: Engine,
  { volume, to: toName, from: fromName, removeSource, allowDowntime = false }: Move,
  progress: (bytes: number) => void,
  signal: AbortSignal,
): Promise<Moved> {
  const nodes = await engine.get<NodeJson[]>('/nodes');
  const to = findNode(nodes, toName);
  const record = chooseRecord(await readLocations(engine, { volume }), nodes, fromName);
  if (record !== undefined) {
    for (const name of record.Services) {
      await checkPlacement(engine, await engine.get<ServiceJson>(`/services/${name}`), to);
    }
    const sources = await moveRecorded(engine, record, to, allowDowntime, signal);
    for (const { NodeID, Volume } of removeSource ? sources : []) {
      await engine.remove(`${pathAt({ ID: NodeID }, Volume)}?moved=1`);
    }
    return {
      from: record.NodeName,
      to: hostnameOf(to),
      volumes: sources.map(({ Volume }) => Volume),
      services: record.Services,
      idle: [],
    };
  }
  const from = await sourceOf(engine, nodes, volume, to, fromName);
  checkMove(volume, from, await queryVolume(engine, volume, to));
  const tasks = await engine.get<TaskJson[]>('/tasks');
  const others = from.state ? standaloneUsers(from.state, tasks) : [];
  if (others.length > 0) {
    throw new Error(
      `volume ${volume} is in use by standalone containers on ${hostnameOf(from.node)}: stop them first: ${others.join(', ')}`,
    );
  }
  const services = await Promise.all(
    servicesUsing(volume, from.node.ID, tasks).map((id) =>
      engine.get<ServiceJson>(`/services/${id}`),
    ),
  );
  for (const service of services) await checkPlacement(engine, service, to);
  const route = { volume, from: from.node, to, allowDowntime };
  await whileHeld(engine, route, services, signal, async (held) => {
    await untilUnused(engine, route, held);
    await copy(engine, route, from.state?.Labels ?? {}, progress, held);
    await verifyConsistent(engine, route, held);
  });
  if (removeSource) await engine.remove(`${pathAt(from.node, volume)}?moved=1`);
  const all = await engine.get<ServiceJson[]>('/services');
  if (services.length === 0) await recordCopy(engine, volume, hostnameOf(to));
  return {
    from: hostnameOf(from.node),
    to: hostnameOf(to),
    volumes: [volume],
    services: services.map(({ Spec }) => Spec.Name),
    idle: idleServices(volume, all),
  };
}

async function sourceOf(
  engine: Engine,
  nodes: readonly NodeJson[],
  volume: string,
  to: NodeJson,
  name: string | undefined,
): Promise<VolumeQueryResult> {
  if (name !== undefined) {
    const from = findNode(nodes, name);
    if (from === to) throw new Error(`--from and --to are the same node: ${name}`);
    return queryVolume(engine, volume, from);
  }
  const results: VolumeQueryResult[] = [];
  const others = nodes.filter((node) => node !== to);
  for (let at = 0; at < others.length; at += QUERY_CONCURRENCY) {
    const some = others.slice(at, at + QUERY_CONCURRENCY);
    results.push(...(await Promise.all(some.map((node) => queryVolume(engine, volume, node)))));
  }
  return chooseSource(volume, results);
}

export async function queryVolume(
  engine: Engine,
  volume: string,
  node: NodeJson,
): Promise<VolumeQueryResult> {
  if (node.Status.State !== 'ready') return { node, error: `the node is ${node.Status.State}` };
  try {
    return { node, state: await engine.get<VolumeStateJson>(`${pathAt(node, volume)}/state`) };
  } catch (error) {
    if (isOutage(error) || error instanceof OutageError) throw error;
    return { node, error: error instanceof Error ? error.message : String(error) };
  }
}

type Explained = Readonly<{ Nodes: readonly Readonly<{ NodeID: string; Refusal?: string }>[] }>;

/**
 * Throws if the destination node cannot run tasks of the service. They would start on another node, without their data.
 */
async function checkPlacement(
  engine: Engine,
  { ID, Spec }: ServiceJson,
  to: NodeJson,
): Promise<void> {
  const { Nodes } = await engine.get<Explained>(`/services/${ID}/explain`);
  const refusal = Nodes.find(({ NodeID }) => NodeID === to.ID)?.Refusal;
  if (refusal === undefined) return;
  throw new Error(`node ${hostnameOf(to)} cannot run tasks of service ${Spec.Name}: ${refusal}`);
}

async function untilUnused(engine: Engine, route: Route, signal: AbortSignal): Promise<void> {
  const end = performance.now() + STOP_TIMEOUT_MS;
  const showReasons = reasonPrinter();
  const operation = { subject: 'the tasks to stop', check: 'shoal service ls', signal };
  await follow(operation, async () => {
    const { state, error } = await queryVolume(engine, route.volume, route.from);
    if (error !== undefined) throw new Error(`node ${hostnameOf(route.from)}: ${error}`);
    const running = state?.Users.filter(({ Running }) => Running).map(({ Name }) => Name) ?? [];
    if (running.length === 0) return true;
    showReasons(running.map((name) => `stopping ${name}`));
    if (performance.now() > end)
      throw new Error(`timed out waiting for ${running.join(', ')} to stop`);
    return undefined;
  });
}

/**
 * Verifies that the volume's copy on the destination node is consistent. Removes the copy and throws if a container
 * started to use the source volume in the meantime, or if the move was aborted at the last moment.
 */
async function verifyConsistent(engine: Engine, route: Route, signal: AbortSignal): Promise<void> {
  const { volume, from, to } = route;
  const { state, error } = await queryVolume(engine, volume, from);
  const users = state?.Users.filter(({ Running }) => Running).map(({ Name }) => Name) ?? [];
  if (error === undefined && users.length === 0 && !signal.aborted) return;
  await engine.remove(pathAt(to, volume));
  signal.throwIfAborted();
  const why =
    error ?? `${users.join(', ')} started using the volume on ${hostnameOf(from)} during the copy`;
  throw new Error(`volume ${volume} was not moved: ${why}`);
}

async function copy(
  engine: Engine,
  route: Route,
  labels: VolumeStateJson['Labels'],
  progress: (bytes: number) => void,
  signal: AbortSignal,
): Promise<void> {
  const { volume, from, to } = route;
  const query = new URLSearchParams(
    Object.entries(labels).map(([key, value]): [string, string] => ['label', `${key}=${value}`]),
  );
  const send = async () => {
    const files = await engine.stream(`${pathAt(from, volume)}/archive`);
    addAbortSignal(signal, files);
    try {
      const path = `${pathAt(to, volume)}/archive?${query}`;
      await engine.send(path, countBytes(files, progress), TAR);
    } catch (error) {
      files.destroy();
      signal.throwIfAborted();
      throw error;
    }
  };
  const hasArrived = () => hasUploadedFiles(engine, pathAt(to, volume));
  await transfer({ subject: `the copy of volume ${volume}`, send, hasArrived, signal });
}
