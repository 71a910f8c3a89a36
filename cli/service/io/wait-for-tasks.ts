import { setTimeout as delay } from 'node:timers/promises';
import type { ServiceJson, TaskJson } from '../../../shared/docker/api/swarm.ts';
import type { Engine } from '../../engine/io/engine.ts';
import { reasonPrinter } from '../../output/io/output.ts';

const POLL_MS = 500;
/** Extra time to wait after the drain deadline, because tasks still get their stop grace period, which can be long. */
const STOP_TIMEOUT_MS = 300_000;
/** Maximum number of services whose reasons are read at once. Their IDs are part of the request's URL. */
const MAX_EXPLAINED = 50;
const ENDED = ['complete', 'shutdown', 'failed', 'rejected', 'remove', 'orphaned'];

/** The tasks that have not stopped yet, and the managers' reasons for keeping them. */
type Remaining = Readonly<{ tasks: number; reasons: readonly string[] }>;

const isLive = ({ Status }: TaskJson) => !ENDED.includes(Status.State);

/** Waits until no task is left on a node, and shows the progress. */
export function waitForDrain(engine: Engine, nodeId: string, withinMs: number): Promise<void> {
  return untilNone(withinMs + STOP_TIMEOUT_MS, async () => {
    const tasks = await engine.get<TaskJson[]>('/tasks', { node: [nodeId] });
    return withMoveProblems(engine, tasks.filter(isLive));
  });
}

/** Waits until the given tasks of a service have stopped. Their replacements run on other nodes. */
export function waitForMove(
  engine: Engine,
  serviceId: string,
  taskIds: readonly string[],
): Promise<void> {
  return untilNone(STOP_TIMEOUT_MS, async () => {
    const tasks = await engine.get<TaskJson[]>('/tasks', { service: [serviceId] });
    return withMoveProblems(
      engine,
      tasks.filter((task) => taskIds.includes(task.ID) && isLive(task)),
    );
  });
}

/** Waits until all tasks of a service have stopped. `graceMs` is their stop grace period. */
export function waitForNoTasks(
  engine: Engine,
  serviceId: string,
  signal?: AbortSignal,
  graceMs = 0,
): Promise<void> {
  return untilNone(graceMs + STOP_TIMEOUT_MS, async () => {
    signal?.throwIfAborted();
    const tasks = await engine.get<TaskJson[]>('/tasks', { service: [serviceId] });
    return { tasks: tasks.filter(isLive).length, reasons: [] };
  });
}

async function withMoveProblems(engine: Engine, tasks: readonly TaskJson[]): Promise<Remaining> {
  const kept = tasks.filter(({ DesiredState }) => DesiredState === 'running');
  const id = [...new Set(kept.flatMap(({ ServiceID }) => ServiceID || []))].slice(0, MAX_EXPLAINED);
  const services = id.length === 0 ? [] : await engine.get<ServiceJson[]>('/services', { id });
  const reasons = services.flatMap(({ Spec, MoveProblem }) =>
    MoveProblem ? `service ${Spec.Name} cannot move yet: ${MoveProblem}` : [],
  );
  return { tasks: tasks.length, reasons };
}

async function untilNone(withinMs: number, read: () => Promise<Remaining>): Promise<void> {
  const startMs = performance.now();
  let endMs = startMs + withinMs;
  const showReasons = reasonPrinter();
  for (let last = -1; ; await delay(POLL_MS)) {
    const { tasks: left, reasons } = await read();
    const hasErased = showReasons(reasons) && process.stderr.isTTY;
    if (left !== last || hasErased) showLeft(left);
    // The replicas of a service with data stop one after the other, even after a drain's deadline.
    if (left < last) endMs = Math.max(endMs, performance.now() + STOP_TIMEOUT_MS);
    last = left;
    if (left === 0) break;
    if (performance.now() <= endMs) continue;
    const seconds = Math.round((endMs - startMs) / 1000);
    const causes = reasons.map((reason) => `\n  ${reason}`).join('');
    throw new Error(
      `timed out after ${seconds} s with ${left} tasks still running${causes && `. They move when the cause is fixed:${causes}`}`,
    );
  }
  if (process.stderr.isTTY) process.stderr.write('\n');
}

/**
 * Shows the number of remaining tasks. On a terminal it updates one line. Otherwise it prints a line per nonzero count.
 */
function showLeft(left: number): void {
  const text = left === 1 ? '1 task left' : `${left} tasks left`;
  if (process.stderr.isTTY) process.stderr.write(`\r${text}   `);
  else if (left > 0) process.stderr.write(`${text}\n`);
}
