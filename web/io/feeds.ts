import type { ContainerJson } from '../../shared/docker/api/container.ts';
import type { EventJson, NetworkJson } from '../../shared/docker/api/engine.ts';
import type { AutoscalingJson, NodeLoadJson } from '../../shared/docker/api/extensions.ts';
import type { LocalTasksJson } from '../../shared/docker/api/local-tasks.ts';
import type { OperationJson } from '../../shared/docker/api/operations.ts';
import type { ProblemsJson } from '../../shared/docker/api/problems.ts';
import type { FileJson, NodeJson, ServiceJson } from '../../shared/docker/api/swarm.ts';
import { routesOf } from '../../shared/model/http/routes.ts';
import { type EventRow, eventRow } from '../events.ts';
import { type Cluster, clusterOf } from '../model.ts';
import { containerRows, fileRows, networkRows, type ObjectRow } from '../objects.ts';
import { filtersQuery, get, jsonLines, stream } from './api.ts';
import { pause, poll, untilVisible } from './poll.ts';
import { fetchTaskSummary } from './tasks.ts';

export type Overview = Readonly<{
  /** The most recently fetched cluster state, or undefined before the first fetch. */
  cluster: Cluster | undefined;
  scaled: readonly AutoscalingJson[];
  /** The reason why the displayed cluster state is stale, or empty if it is current. */
  problem: string;
  /** What the host observes by itself. Set only while it cannot reach a leader. */
  local?: LocalTasksJson | undefined;
}>;

const RETRY_MS = 2_000;
const MAX_EVENTS = 500;
const PAST_EVENTS_S = 3_600;

/** Wakes the polling loops, so that a change made in the dashboard shows immediately. */
export const changes = new EventTarget();
export function refresh(): void {
  changes.dispatchEvent(new Event('wake'));
}

export function watchCluster(onUpdate: (overview: Overview) => void, signal: AbortSignal): void {
  let now: Overview = { cluster: undefined, scaled: [], problem: '' };
  let known: KnownNodes | undefined;
  const summaryAndNodes = async () => {
    // The summary is read first, so that the nodes are at least as new as its version of them.
    const summary = await fetchTaskSummary(signal);
    const version = summary.NodesVersion;
    const isSame = version === known?.version;
    return { summary, version, nodes: await fetchNodes(isSame ? known?.nodes : undefined, signal) };
  };
  const servicesAndPort = async () => {
    const services = await get<ServiceJson[]>('services?status=true', signal);
    const hasRoutes = services.some(({ Spec }) => routesOf(Spec.Labels ?? {}).length > 0);
    const ingress = hasRoutes
      ? await get<{ HTTPSPort: number }>('cluster/ingress', signal)
      : undefined;
    return { services, httpsPort: ingress?.HTTPSPort };
  };
  const round = async () => {
    try {
      const [
        { services, httpsPort },
        { summary, version, nodes },
        scaling,
        loads,
        listed,
        operations,
      ] = await Promise.all([
        servicesAndPort(),
        summaryAndNodes(),
        get<AutoscalingJson[]>('autoscale', signal),
        get<NodeLoadJson[]>('cluster/load', signal),
        get<ProblemsJson>('problems', signal),
        get<OperationJson[]>('cluster/operations', signal),
      ]);
      known = { version, nodes };
      now = {
        cluster: clusterOf(services, nodes, summary, {
          loads,
          problems: listed.Problems,
          operations,
          httpsPort,
        }),
        scaled: scaling.filter(({ Settings }) => Settings !== undefined),
        problem: '',
      };
    } catch (error) {
      known = undefined; // The next response may come from a restored cluster, whose versions are unrelated.
      now = { ...now, problem: messageOf(error) };
      // The next request can take until its timeout if the host is down.
      if (!signal.aborted) onUpdate(now);
      const local = await get<LocalTasksJson>('local-tasks', signal).catch(() => undefined);
      now = { ...now, local: local?.DisconnectedAt === undefined ? undefined : local };
    }
    if (!signal.aborted) onUpdate(now);
  };
  poll(round, signal, changes);
}

type KnownNodes = Readonly<{ version: string; nodes: readonly NodeJson[] }>;

/**
 * Returns all nodes. If the stored nodes are `unchanged`, fetches only the managers, because their leadership and
 * reachability are not stored.
 */
async function fetchNodes(
  unchanged: readonly NodeJson[] | undefined,
  signal: AbortSignal,
): Promise<readonly NodeJson[]> {
  if (unchanged === undefined) return await get<NodeJson[]>('nodes', signal);
  const id = unchanged.filter(({ ManagerStatus }) => ManagerStatus).map(({ ID }) => ID);
  const managers = await get<NodeJson[]>(`nodes?${filtersQuery({ id })}`, signal);
  return unchanged.map((node) => managers.find(({ ID }) => ID === node.ID) ?? node);
}

export function watchScaling(
  id: string,
  onUpdate: (shown: AutoscalingJson) => void,
  signal: AbortSignal,
): void {
  watchValue(
    () => get<AutoscalingJson>(`services/${id}/autoscale?history=1`, signal),
    onUpdate,
    signal,
  );
}

/** Polls a value that only one view shows. */
export function watchValue<T>(
  read: () => Promise<T>,
  onUpdate: (value: T) => void,
  signal: AbortSignal,
): void {
  const round = async () => {
    // Ignore errors. The same failure affects the main poll, which reports it in the banner.
    const value = await read().catch(() => undefined);
    if (value !== undefined && !signal.aborted) onUpdate(value);
  };
  poll(round, signal, changes);
}

const READERS: Readonly<
  Record<
    'networks' | 'secrets' | 'containers',
    (signal: AbortSignal) => Promise<readonly ObjectRow[]>
  >
> = {
  networks: async (signal) => networkRows(await get<NetworkJson[]>('networks', signal)),
  secrets: async (signal) => {
    const [secrets, configs] = await Promise.all([
      get<FileJson[]>('secrets', signal),
      get<FileJson[]>('configs', signal),
    ]);
    return [...fileRows('secret', secrets), ...fileRows('config', configs)];
  },
  containers: async (signal) =>
    containerRows(await get<ContainerJson[]>('containers/json?all=true', signal)),
};

export function watchObjects(
  page: keyof typeof READERS,
  onUpdate: (rows: readonly ObjectRow[] | undefined, problem: string) => void,
  signal: AbortSignal,
): void {
  let rows: readonly ObjectRow[] | undefined;
  const round = async () => {
    let problem = '';
    try {
      rows = await READERS[page](signal);
    } catch (error) {
      problem = messageOf(error);
    }
    if (!signal.aborted) onUpdate(rows, problem);
  };
  poll(round, signal, changes);
}

/** Follows the cluster's events, starting with those of the last hour. `onUpdate` receives them newest first. */
export function watchEvents(
  onUpdate: (events: readonly EventRow[]) => void,
  signal: AbortSignal,
): void {
  let rows: readonly EventRow[] = [];
  const add = (events: readonly EventJson[]) => {
    const known = new Set(rows.map(({ key }) => key));
    const fresh = events.map(eventRow).filter(({ key }) => !known.has(key));
    if (fresh.length === 0) return;
    rows = [...fresh.toReversed(), ...rows].slice(0, MAX_EVENTS);
    onUpdate(rows);
  };
  const read = async (ended: AbortSignal) => {
    const since = Math.floor((rows[0]?.atMs ?? Date.now() - PAST_EVENTS_S * 1000) / 1000);
    const filters = filtersQuery({ scope: ['swarm'] });
    const { chunks } = await stream(`events?since=${since}&${filters}`, ended);
    for await (const events of jsonLines<EventJson>(chunks)) add(events);
  };
  void follow(read, signal);
}

/**
 * Reads a stream and reconnects when it ends. A hidden page closes its connection, because browsers limit connections
 * per host.
 */
export async function follow(
  read: (signal: AbortSignal) => Promise<void>,
  signal: AbortSignal,
  fail: (problem: string) => void = () => undefined,
): Promise<void> {
  while (!signal.aborted) {
    await untilVisible(signal);
    const hidden = new AbortController();
    const onChange = () => document.hidden && hidden.abort();
    document.addEventListener('visibilitychange', onChange);
    await read(AbortSignal.any([signal, hidden.signal])).catch((error: unknown) => {
      if (!signal.aborted && !hidden.signal.aborted) fail(messageOf(error));
    });
    document.removeEventListener('visibilitychange', onChange);
    await pause(RETRY_MS, changes, signal);
  }
}

export function messageOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}
