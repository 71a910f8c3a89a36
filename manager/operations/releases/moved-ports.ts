// Checks the changes that send a working address to another port of the same tasks. Such a change takes effect at once, so
// the verdict would find a wrong port only after the address has been down for a minute.
import { messageOf } from '../../../shared/errors.ts';
import type { PortConfig, ServiceSpec, Task } from '../../../shared/gen/shoal/v1/objects.ts';
import { backendsOf } from '../../integrations/traffic/backends.ts';
import { respondsOn } from '../../integrations/traffic/probes.ts';
import { movedRoutePorts } from '../../model/routes/route-targets.ts';
import { isUpToDate, replacesTasks } from '../../model/services/spec-change.ts';
import type { ReadView } from '../../store/types.ts';
import { type Entry, type Refusal, refusalOf } from './plan.ts';
import type { SourceDeps } from './sources.ts';

/** `task` serves the address on port `from`. */
type Move = Readonly<{ entry: Entry; task: Task; from: number; to: number }>;

/** Limits the number of requests that one check causes. The verdict covers the other changes. */
const MAX_MOVES = 32;

export async function checkMovedPorts(
  { store, clock, getFromNode }: SourceDeps,
  entries: readonly Entry[],
  signal = new AbortController().signal,
): Promise<Readonly<{ refusals: Refusal[]; warnings: string[] }>> {
  if (getFromNode === undefined) return { refusals: [], warnings: [] };
  const moves = entries.flatMap((entry) => doubtfulMoves(store, entry)).slice(0, MAX_MOVES);
  const warnings: string[] = [];
  const refusals = moves.map(async ({ entry, task, from, to }) => {
    try {
      // A node records only the ports that a task opens during its start.
      if (await respondsOn({ store, clock, getFromNode }, task, to, signal)) return [];
    } catch (error) {
      signal.throwIfAborted();
      warnings.push(
        `${entry.name}: cannot check that it listens on port ${to}: ${messageOf(error)}`,
      );
      return [];
    }
    return refusalOf(
      entry,
      `an address would move from port ${from} to port ${to}, where the running tasks do not respond: correct the port, change the application in the same deployment, or pass --allow-downtime`,
    );
  });
  return { refusals: (await Promise.all(refusals)).flat(), warnings };
}

/** Returns the moves from a port on which a kept task listens to one that no task has reported. */
function doubtfulMoves(view: ReadView, entry: Entry): Move[] {
  const { action, live, spec } = entry;
  if (action !== 'update' || !live?.spec || !spec || replacesTasks(live.spec, spec)) return [];
  const tasks = backendsOf(view, live, { port: 0 }).filter((task) => isUpToDate(task, live));
  const listeners = new Map(
    tasks.flatMap(
      (task) => task.status?.listeners?.ports.map((port) => [port, task] as const) ?? [],
    ),
  );
  const ports = [
    ...tasks.flatMap((task) => movedRoutePorts(task, spec)),
    ...movedTargetPorts(live.spec, spec),
  ];
  const moves = ports.flatMap(([from, to]): [number, Move][] => {
    const task = listeners.get(from);
    return task && !listeners.has(to) ? [[to, { entry, task, from, to }]] : [];
  });
  return [...new Map(moves).values()];
}

/**
 * Returns the earlier and the new target of each published TCP port whose target changes. A new target also counts as the
 * successor of each one that is no longer published, because the two numbers of a port are easily swapped.
 */
function movedTargetPorts(before: ServiceSpec, after: ServiceSpec): (readonly [number, number])[] {
  const [earlier = [], later = []] = [before, after].map(({ endpoint }) =>
    endpoint?.ports.filter(({ protocol }) => (protocol || 'tcp') === 'tcp'),
  );
  const targetsOf = (ports: readonly PortConfig[]) => new Set(ports.map((one) => one.targetPort));
  const [old, current] = [targetsOf(earlier), targetsOf(later)];
  const byPublished = new Map(earlier.map((one) => [one.publishedPort, one.targetPort]));
  // A range of ports can have thousands of targets.
  const lost = [...old].filter((port) => !current.has(port)).slice(0, MAX_MOVES);
  return later.flatMap(({ publishedPort, targetPort: to }) => {
    const own = publishedPort === 0 ? undefined : byPublished.get(publishedPort);
    const sources = own === undefined ? (old.has(to) ? [] : lost) : [own];
    return sources.flatMap((from) => (from === to ? [] : [[from, to] as const]));
  });
}
