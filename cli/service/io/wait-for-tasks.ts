import { setTimeout as delay } from 'node:timers/promises';
import type { TaskJson } from '../../../shared/docker/api/swarm.ts';
import type { Engine } from '../../engine/io/engine.ts';

const POLL_MS = 500;
/** Extra time to wait after the drain deadline, because tasks still get their stop grace period, which can be long. */
const STOP_TIMEOUT_MS = 300_000;
const ENDED = ['complete', 'shutdown', 'failed', 'rejected', 'remove', 'orphaned'];

/** Waits until no task is left on a node, and shows the progress. */
export function waitForDrain(engine: Engine, nodeId: string, withinMs: number): Promise<void> {
  return untilNone(withinMs + STOP_TIMEOUT_MS, async () => {
    const tasks = await engine.get<TaskJson[]>('/tasks', { node: [nodeId] });
    return tasks.filter(({ Status }) => !ENDED.includes(Status.State)).length;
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
    return tasks.filter(({ ID, Status }) => taskIds.includes(ID) && !ENDED.includes(Status.State))
      .length;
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
    return tasks.filter(({ Status }) => !ENDED.includes(Status.State)).length;
  });
}

async function untilNone(withinMs: number, count: () => Promise<number>): Promise<void> {
  const end = performance.now() + withinMs;
  for (let last = -1; ; ) {
    const left = await count();
    if (left !== last) showLeft(left);
    last = left;
    if (left === 0) break;
    if (performance.now() > end)
      throw new Error(`timed out after ${withinMs / 1000} s with ${left} tasks still running`);
    await delay(POLL_MS);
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
