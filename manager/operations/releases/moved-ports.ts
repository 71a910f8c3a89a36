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
  const listenerOn = (port: number) =>
    tasks.find(({ status }) => status?.listeners?.ports.includes(port));
  const ports = [
    ...tasks.flatMap((task) => movedRoutePorts(task, spec)),
    ...movedTargetPorts(live.spec, spec),
  ];
  const moves = ports.flatMap(([from, to]): [number, Move][] => {
    const task = listenerOn(from);
    return task && !listenerOn(to) ? [[to, { entry, task, from, to }]] : [];
  });
  return [...new Map(moves).values()];
}

/** Returns the earlier and the new target of each published TCP port whose target changes. */
function movedTargetPorts(before: ServiceSpec, after: ServiceSpec): (readonly [number, number])[] {
  const isFixed = ({ protocol, publishedPort }: PortConfig) =>
    (protocol || 'tcp') === 'tcp' && publishedPort !== 0;
  const targetsOf = ({ endpoint }: ServiceSpec) =>
    new Map(endpoint?.ports.filter(isFixed).map((one) => [one.publishedPort, one.targetPort]));
  const earlier = targetsOf(before);
  return [...targetsOf(after)].flatMap(([published, to]) => {
    const from = earlier.get(published) ?? to;
    return from === to ? [] : [[from, to] as const];
  });
}
