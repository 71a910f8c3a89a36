import {
  HISTORY_RANGES,
  type HistoryRange,
  type UsageHistoryJson,
  type UsageMarkJson,
} from '../../../shared/docker/api/advice.ts';
import { humanDuration } from '../../../shared/docker/duration.ts';
import type { ServiceUsageNodes } from '../../../shared/gen/shoal/v1/advice.ts';
import type { HistoryQuery, NodeHistory } from '../../containers/usage/history.ts';
import type { NodeResult } from './collect.ts';

/** Nodes read their tasks once a minute, so a step is complete only after this delay. */
const COMPLETE_AFTER_MS = 75_000;
const MAX_MARKS = 200;
const MAX_WARNINGS = 10;

type Readable = Pick<ServiceUsageNodes, 'serviceId' | 'isJob'>;

/** Returns the end of the last step that all nodes have recorded completely. */
export function historyEndMs(range: HistoryRange, nowMs: number): number {
  const { stepMs } = HISTORY_RANGES[range];
  return Math.floor((nowMs - COMPLETE_AFTER_MS) / stepMs) * stepMs;
}

/**
 * Adds up the histories of nodes, and names the nodes whose part is missing. `readable` has the services that
 * the caller is allowed to read.
 */
export function historyJson(
  { range, endMs }: HistoryQuery,
  results: readonly NodeResult<NodeHistory>[],
  readable: readonly Readable[],
  skippedNodes: number,
): UsageHistoryJson {
  const { stepMs, steps } = HISTORY_RANGES[range];
  const startMs = endMs - steps * stepMs;
  const histories = results.flatMap(({ value }) => value ?? []);
  const sums = (field: 'cores' | 'memoryBytes') =>
    Array.from({ length: steps }, (_, step) => {
      const parts = histories.flatMap((history) => history[field][step] ?? []);
      const sum = parts.reduce((total, part) => total + part, 0);
      return parts.length === 0 ? null : Math.round(sum * 1000) / 1000;
    });
  const marks = marksOf(histories, readable).filter(({ atMs }) => atMs >= startMs);
  const missing = results.flatMap(warningOf);
  const unnamed = skippedNodes + Math.max(0, missing.length - MAX_WARNINGS);
  return {
    Start: new Date(startMs).toISOString(),
    StepSeconds: stepMs / 1000,
    CPU: sums('cores'),
    MemoryBytes: sums('memoryBytes'),
    Marks: marks
      .sort((a, b) => a.atMs - b.atMs)
      .slice(-MAX_MARKS)
      .map(({ atMs, ...mark }) => ({ At: new Date(atMs).toISOString(), ...mark })),
    Warnings: [
      ...missing.slice(0, MAX_WARNINGS),
      ...(unnamed > 0 ? [`The usage on ${unnamed} further nodes is missing`] : []),
      ...(marks.length > MAX_MARKS ? [`Only the latest ${MAX_MARKS} events are marked`] : []),
    ],
  };
}

function warningOf({ node, value, problem }: NodeResult<NodeHistory>): string | [] {
  const missing = `The usage on ${node.nodeName} is missing`;
  if (value === undefined) return `${missing}: ${problem}`;
  if (value.isSkipped) return `${missing}: the node runs too many services to record all of them`;
  if (value.unrecordedMs === 0) return [];
  return `${missing} for ${humanDuration(value.unrecordedMs).toLowerCase()}, in which the node recorded nothing`;
}

type Mark = Omit<UsageMarkJson, 'At'> & Readonly<{ atMs: number }>;

function marksOf(histories: readonly NodeHistory[], readable: readonly Readable[]): Mark[] {
  const all = histories.flatMap(({ events }) => events);
  return [...Map.groupBy(all, ({ serviceId }) => serviceId)].flatMap(([ServiceID, events]) => {
    const service = readable.find(({ serviceId }) => serviceId === ServiceID);
    const kills = events
      .flatMap(({ oomKillsAtMs }) => oomKillsAtMs)
      .map((atMs): Mark => ({ Kind: 'oom-kill', atMs, ...(service && { ServiceID }) }));
    // Each run of a job has a new version.
    if (service === undefined || service.isJob) return kills;
    const starts = events.flatMap(({ versions }) => versions).sort((a, b) => a.atMs - b.atMs);
    // The earliest known start replaced no known version. It can also be a task that moved to the node.
    const releases = [...Map.groupBy(starts, ({ version }) => version).values()]
      .slice(1)
      .flatMap(([first]): Mark | [] =>
        first ? { Kind: 'release', atMs: first.atMs, ServiceID } : [],
      );
    return [...kills, ...releases];
  });
}
