import { setTimeout as delay } from 'node:timers/promises';
import type { MaintenanceJson } from '../../../shared/docker/api/maintenance.ts';
import { messageOf } from '../../../shared/errors.ts';
import { type Engine, EngineError } from '../../engine/io/engine.ts';
import { printLine, printNote, warn } from '../../output/io/output.ts';
import { outcomeOf, progressLines } from '../text.ts';

export const MAINTENANCE_PATH = '/cluster/maintenance';

const POLL_MS = 300;
const RETRY_MS = 1_000;
/** The manager that the client uses is restarted too, and a reboot can take this long. */
const UNREACHABLE_LIMIT_MS = 30 * 60_000;
/** Covers an election or a stalled manager. */
const START_LIMIT_MS = 60_000;

/** Returns the plan and the nodes, or undefined if the manager is too old for plans. */
export function statusIfSupported(api: Pick<Engine, 'get'>): Promise<MaintenanceJson | undefined> {
  return api.get<MaintenanceJson>(MAINTENANCE_PATH).catch((error: unknown) => {
    if (error instanceof EngineError && error.status === 404) return undefined;
    throw error;
  });
}

export async function readStatus(engine: Engine): Promise<MaintenanceJson> {
  const status = await statusIfSupported(engine);
  if (status !== undefined) return status;
  throw new Error('this command requires Shoal 0.3.0 on the managers: run "shoal cluster upgrade"');
}

type PlanRequest = Readonly<{ Kind: string; Version?: string; [field: string]: unknown }>;

/** Starts a plan, and follows it unless `detach` is set. */
export async function runPlan(engine: Engine, plan: PlanRequest, detach: boolean): Promise<void> {
  const ID = await startPlan(engine, plan);
  if (detach) return printLine('started: to see the progress, run "shoal cluster maintenance"');
  printNote(
    'the cluster continues if you interrupt this command: see "shoal cluster maintenance"\n',
  );
  await followPlan(engine, ID);
}

/** Returns the ID of the new plan. If the response is lost, the cluster's state shows whether the plan has started. */
async function startPlan(engine: Engine, plan: PlanRequest): Promise<string> {
  const current = async () =>
    (await patiently(() => engine.get<MaintenanceJson>(MAINTENANCE_PATH), START_LIMIT_MS)).Plan;
  const before = await current();
  try {
    const request = { Action: 'start', Plan: plan };
    return (await engine.post<{ ID: string }>(MAINTENANCE_PATH, request)).ID;
  } catch (error) {
    if (isRefusal(error)) throw error;
    const after = await current().catch(() => before);
    if (!after || after.ID === before?.ID || after.Scheduled) throw error;
    if (after.Kind !== plan.Kind || after.Version !== (plan.Version ?? '')) throw error;
    return after.ID;
  }
}

const isRefusal = (error: unknown) => error instanceof EngineError && error.status < 500;

/** Prints the progress of a plan until it ends, stops or pauses. Throws unless its state is then `expected`. */
export async function followPlan(
  engine: Engine,
  id: string,
  expected = 'completed',
): Promise<void> {
  let shown = new Map<string, string>();
  for (; ; await delay(POLL_MS)) {
    const status = await patiently(() => engine.get<MaintenanceJson>(MAINTENANCE_PATH));
    const { Plan, Nodes } = status;
    if (Plan?.ID !== id) throw new Error('the plan has ended, and another one has replaced it');
    const lines = progressLines(status);
    for (const [key, line] of lines) if (shown.get(key) !== line) printNote(`${line}\n`);
    shown = lines;
    const outcome = outcomeOf(Plan, Nodes);
    if (outcome === undefined) continue;
    if (outcome.isSuccess || (Plan.State === expected && expected !== 'completed'))
      return printLine(outcome.text);
    throw new Error(outcome.text);
  }
}

/** Repeats a read while the manager is unreachable or the cluster has no leader. */
export async function patiently<T>(
  read: () => Promise<T>,
  limitMs = UNREACHABLE_LIMIT_MS,
): Promise<T> {
  const endMs = performance.now() + limitMs;
  for (let failures = 1; ; failures += 1) {
    try {
      return await read();
    } catch (error) {
      if (isRefusal(error) || performance.now() > endMs) throw error;
      if (failures === 10) warn(`waiting for the manager: ${messageOf(error)}`);
    }
    await delay(failures < 10 ? RETRY_MS : 5 * RETRY_MS);
  }
}
