import { MAINTENANCE_PATH, type MaintenanceJson } from '../../../shared/docker/api/maintenance.ts';
import { newId } from '../../../shared/ids.ts';
import { systemRandom } from '../../../shared/io/system.ts';
import type { Engine } from '../../engine/io/engine.ts';
import { follow } from '../../follow/io/follow.ts';
import { repeat, repeatIdempotent } from '../../follow/io/repeat.ts';
import { printLine, printNote } from '../../output/io/output.ts';
import { outcomeOf, progressLines } from '../text.ts';

const CHECK = 'shoal cluster maintenance';
/** The manager that the client uses is restarted too, and a reboot can take this long. */
const UNREACHABLE_LIMIT_MS = 30 * 60_000;

export function readStatus(engine: Engine): Promise<MaintenanceJson> {
  return engine.get<MaintenanceJson>(MAINTENANCE_PATH);
}

/** Starts a plan, and follows it unless `detach` is set. */
export async function runPlan(engine: Engine, plan: object, detach: boolean): Promise<void> {
  // The ID makes it safe to repeat a request whose response was lost.
  const PlanID = newId(systemRandom);
  const request = { Action: 'start', PlanID, Plan: plan };
  const operation = { subject: 'the start of the plan', check: CHECK };
  await repeatIdempotent(() => engine.post(MAINTENANCE_PATH, request), operation);
  if (detach) return printLine('started: to see the progress, run "shoal cluster maintenance"');
  printNote(
    'the cluster continues if you interrupt this command: see "shoal cluster maintenance"\n',
  );
  await followPlan(engine, PlanID);
}

/** Pauses, resumes or cancels the current plan. `expected` is the state in which the plan then ends. */
export function changePlan(engine: Engine, change: object, expected?: string): Promise<void> {
  const send = async (isRetry: boolean) => {
    // The managers refuse to change a plan that has ended.
    if (isRetry && (await readStatus(engine)).Plan?.State === expected) return;
    await engine.post(MAINTENANCE_PATH, change);
  };
  return repeat(send, { check: CHECK });
}

/** Prints the progress of a plan until it ends, stops or pauses. Throws unless its state is then `expected`. */
export async function followPlan(
  engine: Engine,
  id: string,
  expected = 'completed',
): Promise<void> {
  let shown = new Map<string, string>();
  const operation = { subject: 'the plan', check: CHECK, outageMs: UNREACHABLE_LIMIT_MS };
  const text = await follow(operation, async () => {
    const status = await readStatus(engine);
    const { Plan, Nodes } = status;
    if (Plan?.ID !== id) throw new Error('the plan has ended, and another one has replaced it');
    const lines = progressLines(status);
    for (const [key, line] of lines) if (shown.get(key) !== line) printNote(`${line}\n`);
    shown = lines;
    const outcome = outcomeOf(Plan, Nodes);
    if (outcome === undefined) return undefined;
    if (outcome.isSuccess || (Plan.State === expected && expected !== 'completed'))
      return outcome.text;
    throw new Error(outcome.text);
  });
  printLine(text);
}
