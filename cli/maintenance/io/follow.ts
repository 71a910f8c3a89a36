import { setTimeout as delay } from 'node:timers/promises';
import { MAINTENANCE_PATH, type MaintenanceJson } from '../../../shared/docker/api/maintenance.ts';
import { messageOf } from '../../../shared/errors.ts';
import { newId } from '../../../shared/ids.ts';
import { systemRandom } from '../../../shared/io/system.ts';
import { type Engine, EngineError } from '../../engine/io/engine.ts';
import { printLine, printNote, warn } from '../../output/io/output.ts';
import { outcomeOf, progressLines } from '../text.ts';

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

/** Starts a plan, and follows it unless `detach` is set. */
export async function runPlan(engine: Engine, plan: object, detach: boolean): Promise<void> {
  // The ID makes it safe to repeat a request whose response was lost.
  const PlanID = newId(systemRandom);
  const request = { Action: 'start', PlanID, Plan: plan };
  await patiently(() => engine.post(MAINTENANCE_PATH, request), START_LIMIT_MS);
  if (detach) return printLine('started: to see the progress, run "shoal cluster maintenance"');
  printNote(
    'the cluster continues if you interrupt this command: see "shoal cluster maintenance"\n',
  );
  await followPlan(engine, PlanID);
}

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

/** Repeats an idempotent call while the manager is unreachable or the cluster has no leader. */
export async function patiently<T>(
  call: () => Promise<T>,
  limitMs = UNREACHABLE_LIMIT_MS,
): Promise<T> {
  const endMs = performance.now() + limitMs;
  for (let failures = 1; ; failures += 1) {
    try {
      return await call();
    } catch (error) {
      const isRefusal = error instanceof EngineError && error.status < 500;
      if (isRefusal || performance.now() > endMs) throw error;
      if (failures === 10) warn(`waiting for the manager: ${messageOf(error)}`);
    }
    await delay(failures < 10 ? RETRY_MS : 5 * RETRY_MS);
  }
}
