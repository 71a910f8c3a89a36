import type { OperationJson } from '../../../shared/docker/api/operations.ts';
import type { ServiceJson, TaskJson } from '../../../shared/docker/api/swarm.ts';
import { isEnded } from '../../../shared/model/replica/task.ts';
import type { Engine } from '../../engine/io/engine.ts';
import { readFloatingAddresses } from '../../engine/io/floating-addresses.ts';
import { follow, type Operation } from '../../follow/io/follow.ts';
import { printNote, reasonPrinter, warn } from '../../output/io/output.ts';
import { type DatedTask, slotOf, stoppedSlots, taskLine } from '../replacements.ts';

const POLL_MS = 500;
/** Extra time to wait after the drain deadline, because tasks still get their stop grace period, which can be long. */
const STOP_TIMEOUT_MS = 300_000;
/** Time for the scheduler to place a task. A task that waits for longer is reported, as is one that starts slowly. */
const PLACEMENT_MS = 10_000;
/** Maximum number of services whose reasons are read at once. Their IDs are part of the request's URL. */
const MAX_EXPLAINED = 50;

/** The tasks that have not stopped yet, and the managers' reasons for keeping them. */
type Remaining = Readonly<{ tasks: number; reasons: readonly string[] }>;

const isLive = ({ Status }: TaskJson) => !isEnded(Status.State);

/** Waits until neither a task nor a floating address is left on a node, and shows the progress. */
export async function waitForDrain(
  engine: Engine,
  nodeId: string,
  withinMs: number,
  signal?: AbortSignal,
): Promise<void> {
  await untilNone({ ...drainOf(nodeId), signal }, withinMs + STOP_TIMEOUT_MS, async () => {
    const tasks = await engine.get<TaskJson[]>('/tasks', { node: [nodeId] });
    return withMoveProblems(engine, tasks.filter(isLive));
  });
  if ((await readFloatingAddresses(engine)).length === 0) return;
  const endMs = performance.now() + STOP_TIMEOUT_MS;
  await follow({ ...drainOf(nodeId), signal }, async (show) => {
    const all = await engine.get<OperationJson[]>('/cluster/operations');
    const drain = all.find(({ Kind, Object: node }) => Kind === 'drain' && node?.ID === nodeId);
    if (drain === undefined) return true;
    show(drain.Progress);
    if (performance.now() <= endMs) return undefined;
    throw new Error(`the drain has not finished: ${drain.Progress}`);
  });
}

/**
 * Waits until the tasks that a drain has stopped run on other nodes. Only warns about a task that no node accepts, because
 * it can be meant to wait for the drained node.
 */
export async function waitForMovedTasks(
  engine: Engine,
  nodeId: string,
  withinMs: number,
): Promise<void> {
  let slots = stoppedSlots(nodeId, await engine.get<DatedTask[]>('/tasks'));
  if (slots.size === 0) return;
  const services = await engine.get<ServiceJson[]>('/services');
  const names = new Map(services.map(({ ID, Spec }) => [ID, Spec.Name]));
  const showReasons = reasonPrinter();
  const startMs = performance.now();
  const unplaced = await follow(drainOf(nodeId), async (show) => {
    const all = await engine.get<TaskJson[]>('/tasks', { 'desired-state': ['running', 'ready'] });
    const tasks = all.filter((task) => slots.has(slotOf(task)) && task.Status.State !== 'running');
    slots = new Set(tasks.map(slotOf));
    const waitedMs = performance.now() - startMs;
    const isSlow = waitedMs >= PLACEMENT_MS;
    const isUnplaced = ({ NodeID, Status }: TaskJson) =>
      NodeID === nodeId || (!NodeID && (isSlow || Boolean(Status.Err)));
    const starting = tasks.filter((task) => !isUnplaced(task)).map((task) => taskLine(task, names));
    if (starting.length === 0) return tasks;
    show(`waiting for ${starting.length} of the moved tasks to start`);
    showReasons(isSlow ? starting : []);
    if (waitedMs < Math.max(withinMs, STOP_TIMEOUT_MS)) return undefined;
    const problem = 'the node has no tasks left, but their replacements have not started:';
    throw new Error([problem, ...starting].join('\n  '));
  });
  for (const task of unplaced) warn(taskLine(task, names));
}

function drainOf(nodeId: string): Operation {
  return { subject: 'the drain', check: `shoal node ps ${nodeId}`, intervalMs: POLL_MS };
}

/** Waits until the given tasks of a service have stopped. Their replacements run on other nodes. */
export function waitForMove(
  engine: Engine,
  serviceId: string,
  taskIds: readonly string[],
): Promise<void> {
  const operation = { subject: 'the tasks to move', check: `shoal service ps ${serviceId}` };
  return untilNone(operation, STOP_TIMEOUT_MS, async () => {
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
  const operation = {
    subject: 'the tasks to stop',
    check: `shoal service ps ${serviceId}`,
    signal,
  };
  return untilNone(operation, graceMs + STOP_TIMEOUT_MS, async () => {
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

async function untilNone(
  operation: Operation,
  withinMs: number,
  read: () => Promise<Remaining>,
): Promise<void> {
  const startMs = performance.now();
  let endMs = startMs + withinMs;
  const showReasons = reasonPrinter();
  let last = -1;
  await follow({ intervalMs: POLL_MS, ...operation }, async (show) => {
    const { tasks: left, reasons } = await read();
    showReasons(reasons);
    const text = left === 1 ? '1 task left' : `${left} tasks left`;
    show(text);
    if (!process.stderr.isTTY && left > 0 && left !== last) printNote(`${text}\n`);
    // The replicas of a service with data stop one after the other, even after a drain's deadline.
    if (left < last) endMs = Math.max(endMs, performance.now() + STOP_TIMEOUT_MS);
    last = left;
    if (left === 0) return true;
    if (performance.now() <= endMs) return undefined;
    const seconds = Math.round((endMs - startMs) / 1000);
    const causes = reasons.map((reason) => `\n  ${reason}`).join('');
    throw new Error(
      `timed out after ${seconds} s with ${left} tasks still running${causes && `. They move when the cause is fixed:${causes}`}`,
    );
  });
}
