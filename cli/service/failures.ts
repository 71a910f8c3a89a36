import type { FailuresJson } from '../../shared/docker/api/advice.ts';
import type { TaskJson } from '../../shared/docker/api/swarm.ts';
import { causeText, failureSummary, outcomeText } from '../../shared/docker/failure-text.ts';
import { printable } from '../../shared/text/text.ts';
import type { Engine } from '../engine/io/engine.ts';
import { ageText } from '../terminal/table.ts';

/** Returns the recent failures of a service. */
export function serviceFailures(engine: Engine, name: string): Promise<FailuresJson> {
  return engine.get(`/services/${encodeURIComponent(name)}/failures`);
}

/** Returns one line for each task whose stop is delayed, for example by an import. */
export async function delayedStopsText(engine: Engine, name: string): Promise<string> {
  const filters = { service: [name], 'desired-state': ['shutdown'] };
  return (await engine.get<TaskJson[]>('/tasks', filters))
    .filter(({ Status }) => Status.State === 'running' && Status.Err)
    .map(({ Slot, NodeID, Status }) => `${printable(`${name}.${Slot ?? NodeID}: ${Status.Err}`)}\n`)
    .join('');
}

/** Formats the failures for `service explain`. The text is empty if there are none. */
export function failuresText(failures: FailuresJson): string {
  if (failures.Slots.length === 0) return '';
  const { ServiceName, Now, Slots, MoreSlots, Log } = failures;
  const lines = [`${ServiceName}: ${failureSummary(failures)}`];
  for (const slot of Slots) {
    const { Name, Hostname, At, NextAttempt } = slot;
    const age = ageText(Date.parse(Now) - Date.parse(At));
    const time = NextAttempt === undefined ? '' : `, at ${NextAttempt.slice(11, 19)} UTC`;
    lines.push(
      `  ${Name}${Hostname && ` on ${Hostname}`}, ${age} ago: ${causeText(slot)}`,
      `    ${outcomeText(slot, Now)}${time}`,
    );
  }
  if (MoreSlots > 0) lines.push(`  and ${MoreSlots} more`);
  if (Log !== undefined) {
    const notes = Log.Note ?? (Log.Lines.length === 0 ? 'the log is empty' : []);
    lines.push(
      '',
      `Last log lines of ${Slots[0]?.Name} (task ${Log.TaskID}):`,
      ...Log.Lines.map((line) => `  | ${line.replaceAll('\t', '    ')}`),
      ...[notes].flat().map((note) => `  ${note.replaceAll('\n', ' ')}`),
    );
  }
  return `${lines.map(printable).join('\n')}\n`;
}
