// Checks the changes that send a working address to another port of the same tasks. Such a change takes effect at once, so
// the verdict would find a wrong port only after the address has been down for a minute.
import { messageOf } from '../../../shared/errors.ts';
import type { PortConfig, ServiceSpec, Task } from '../../../shared/gen/shoal/v1/objects.ts';
import { replicasOf } from '../../../shared/model/service/replicas.ts';
import { backendsOf } from '../../integrations/traffic/backends.ts';
import { respondsOn } from '../../integrations/traffic/probes.ts';
import { movedRoutePorts } from '../../model/routes/route-targets.ts';
import { isUpToDate, replacesTasks } from '../../model/services/spec-change.ts';
import type { ReadView } from '../../store/types.ts';
import { type Entry, type Refusal, refusalOf } from './plan.ts';
import type { SourceDeps } from './sources.ts';

/** `tasks` serve the address on port `from`, and run on different nodes. */
type Move = Readonly<{ entry: Entry; tasks: readonly Task[]; from: number; to: number }>;

/** These limit the number of requests that one check causes. The verdict covers the other changes. */
const MAX_MOVES = 32;
const MAX_NODES = 3;

export async function movedPortRefusals(
  { store, clock, getFromNode }: SourceDeps,
  entries: readonly Entry[],
  signal = new AbortController().signal,
): Promise<Refusal[]> {
  if (getFromNode === undefined) return [];
  const moves = entries.flatMap((entry) => doubtfulMoves(store, entry)).slice(0, MAX_MOVES);
  const refusals = moves.map(async ({ entry, tasks, from, to }) => {
    // A node records only the ports that a task opens during its start.
    const results = await Promise.allSettled(
      tasks.map((task) => respondsOn({ store, clock, getFromNode }, task, to, signal)),
    );
    signal.throwIfAborted();
    if (results.some((one) => one.status === 'fulfilled' && one.value)) return [];
    const failures = results.filter((one) => one.status === 'rejected');
    const finding =
      failures.length < results.length
        ? 'where the running tasks do not respond to HTTP'
        : `which the running tasks have not opened at their start, and which cannot be checked now (${messageOf(failures[0]?.reason)})`;
    return refusalOf(
      entry,
      `an address would move from port ${from} to port ${to}, ${finding}: correct the port, change the application in the same deployment, or pass --allow-downtime`,
    );
  });
  return (await Promise.all(refusals)).flat();
}

/** Returns the moves from a port on which a kept task listens to one that no task has reported. */
function doubtfulMoves(view: ReadView, entry: Entry): Move[] {
  const { action, live, spec } = entry;
  if (action !== 'update' || !live?.spec || !spec) return [];
  if (replacesTasks(live.spec, spec) || replicasOf(spec) === 0) return [];
  const kept = backendsOf(view, live, { port: 0 }).filter((task) => isUpToDate(task, live));
  const portsOf = ({ status }: Task) => status?.listeners?.ports ?? [];
  const open = new Set(kept.flatMap(portsOf));
  const moved = [
    ...kept.flatMap((task) => movedRoutePorts(task, spec)),
    ...movedTargetPorts(live.spec, spec),
  ].filter(([from, to]) => open.has(from) && !open.has(to));
  const sources = new Map(moved.map(([from, to]) => [to, from]));
  return [...sources].slice(0, MAX_MOVES).map(([to, from]) => {
    const serving = kept.filter((task) => portsOf(task).includes(from));
    const byNode = new Map(serving.map((task) => [task.nodeId, task]));
    return { entry, tasks: [...byNode.values()].slice(0, MAX_NODES), from, to };
  });
}

/**
 * Returns the earlier and the new target of each published TCP port whose target changes. The target of a new port is
 * also paired with every target that is no longer published, because users easily swap the two numbers of a port.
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
