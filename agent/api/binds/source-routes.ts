import { SOCKET_CALLER } from '../../../shared/access/caller.ts';
import { can } from '../../../shared/access/can.ts';
import { Limiter } from '../../../shared/async/limiter.ts';
import type { Clock } from '../../../shared/clock.ts';
import {
  type BindSourcesJson,
  MAX_BIND_SOURCES,
  NODE_SOURCES_PATH,
  type NodeSourcesJson,
  type SourceState,
} from '../../../shared/docker/api/bind-sources.ts';
import { messageOf } from '../../../shared/errors.ts';
import type { Node } from '../../../shared/gen/shoal/v1/objects.ts';
import { parseJson } from '../../../shared/json/fields.ts';
import { isString, recordOf } from '../../../shared/json/shape.ts';
import { isDown } from '../../../shared/model/node/down.ts';
import { isOnFileServer } from '../../../shared/model/volume/file-servers.ts';
import { isVolumeName } from '../../../shared/model/volume/volume-name.ts';
import { usableFeatures } from '../../../shared/version-gates/support.ts';
import { bodyOf, checkResponse, locationOf } from '../../../shared/volumes/node-report.ts';
import type { ControlAccess } from '../engine/control-access.ts';
import { usesHosts } from '../engine/permissions.ts';
import { withDeadline } from '../engine/routes/common.ts';
import { type Call, HttpError, json, type Reply } from '../http/http.ts';
import type { Route } from '../http/router.ts';
import { type TaskHosts, toRelayedCall } from '../relay/relayed-routes.ts';

const NODE_TIMEOUT_MS = 10_000;
const CONCURRENT_NODES = 128;

/** An empty directory has the state `empty` only for a caller that asks for it, because 0.7.0 does not have that state. */
export type ProbedState = SourceState | 'empty';
export type ProbedStates = Readonly<Record<string, ProbedState>>;

type Probe = Readonly<{
  states(sources: readonly string[], findsEmpty: boolean): Promise<ProbedStates>;
}>;

export type BindSourceDeps = Readonly<{
  access: Pick<ControlAccess, 'control'>;
  probe: Probe;
  hosts: TaskHosts;
  /** Returns the id of this node. */
  nodeId: () => string;
  clock: Clock;
}>;

/** Returns the route that clients call on a manager to find out which nodes have a path or a volume. */
export function bindSourceRoutes(deps: BindSourceDeps): Route[] {
  return [['GET /cluster/bind-sources', (call) => clusterSources(deps, call)]];
}

/** Returns the route that managers call on this node. The manager has already authorized the user. */
export function nodeBindSourceRoutes(probe: Probe): Route[] {
  const states = (call: Call) => probe.states(sourcesOf(call), call.query.has('empty'));
  return [[`GET ${NODE_SOURCES_PATH}`, async (call) => json(await states(call))]];
}

async function clusterSources(deps: BindSourceDeps, call: Call): Promise<Reply> {
  const isUnlimited = usesHosts(call.caller);
  const isOwnVolume = (name: string) =>
    isVolumeName(name) && can(call.caller, 'use', { kind: 'volume', name, labels: {} });
  const sources = sourcesOf(call).filter((source) => isUnlimited || isOwnVolume(source));
  const { objects: nodes } = await deps.access.control(call.caller).list('node', {}, call.signal);
  const Features = usableFeatures(nodes);
  if (!isUnlimited && sources.length === 0) return json({ Features } satisfies BindSourcesJson);
  const limiter = new Limiter(CONCURRENT_NODES);
  // A failed join leaves a node that has never connected. It has no data of the cluster, and would block deployments.
  const joined = nodes.filter(({ description }) => description !== undefined);
  const Nodes = await Promise.all(
    joined.map((node) => limiter.run(() => nodeSources(deps, call, node, sources), call.signal)),
  );
  if (isUnlimited) return json({ Features, Nodes } satisfies BindSourcesJson);
  const existing = sources.filter((name) =>
    Nodes.some(({ Sources }) => Sources[name] === 'present' || Sources[name] === 'written'),
  );
  const RecordedVolumes = await recordedVolumes(deps, existing, call.signal);
  return json({ Features, VolumeNodes: Nodes, RecordedVolumes } satisfies BindSourcesJson);
}

/** Returns the volumes that have a location record. The records require the hosts permission, so this node reads them itself. */
async function recordedVolumes(
  { access }: BindSourceDeps,
  volumes: readonly string[],
  signal: AbortSignal,
): Promise<string[]> {
  const found = await Promise.all(
    volumes.map((volume) =>
      access.control(SOCKET_CALLER).listVolumeLocations({ volume, nodeId: '' }, signal),
    ),
  );
  return volumes.filter((_, index) => found[index]?.locations.length);
}

async function nodeSources(
  deps: BindSourceDeps,
  call: Call,
  node: Node,
  sources: readonly string[],
): Promise<NodeSourcesJson> {
  const location = locationOf(node);
  const base = { ID: node.id, Hostname: location.nodeName, Sources: {} };
  if (sources.length === 0) return base;
  if (node.id === deps.nodeId())
    return { ...base, ...statesJson(node, await deps.probe.states(sources, true)) };
  if (isDown(node)) return { ...base, Problem: 'it is down', Down: true };
  try {
    const states = await withDeadline(deps.clock, NODE_TIMEOUT_MS, call.signal, async (signal) => {
      const query = new URLSearchParams(sources.map((one): [string, string] => ['source', one]));
      query.set('empty', '1');
      const relayed = toRelayedCall({ ...call, query, signal }, '', NODE_SOURCES_PATH, undefined);
      const reply = await deps.hosts.send(location, relayed);
      if (reply.kind !== 'stream') throw new Error('its response is empty');
      await checkResponse(reply);
      return parseJson(await bodyOf(reply));
    });
    if (!recordOf(isString)(states)) throw new Error('its response is malformed');
    return { ...base, ...statesJson(node, states as ProbedStates) };
  } catch (error) {
    return { ...base, Problem: messageOf(error) };
  }
}

function statesJson(node: Node, states: ProbedStates): Omit<NodeSourcesJson, 'ID' | 'Hostname'> {
  const entries = Object.entries(states);
  const EmptyPaths = entries.flatMap(([path, state]) => (state === 'empty' ? path : []));
  const FileServerPaths = Object.keys(states).filter((path) => isOnFileServer(node, path));
  return {
    Sources: Object.fromEntries(
      entries.map(([source, state]) => [source, state === 'empty' ? 'present' : state]),
    ),
    ...(EmptyPaths.length > 0 && { EmptyPaths }),
    ...(FileServerPaths.length > 0 && { FileServerPaths }),
  };
}

function sourcesOf({ query }: Call): string[] {
  const sources = query.getAll('source');
  const isValid = (source: string) =>
    source.startsWith('/') ? !source.includes('\0') : isVolumeName(source);
  if (sources.length <= MAX_BIND_SOURCES && sources.every(isValid)) return sources;
  const expected = `at most ${MAX_BIND_SOURCES} absolute paths or volume names`;
  throw new HttpError(400, `invalid parameter "source": expected ${expected}`);
}
