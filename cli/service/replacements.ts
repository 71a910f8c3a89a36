// Finds the tasks that replace those of a drained node.
import type { TaskJson } from '../../shared/docker/api/swarm.ts';

export type DatedTask = TaskJson & Readonly<{ CreatedAt: string }>;

export const slotOf = ({ ServiceID, Slot }: TaskJson): string => `${ServiceID}.${Slot}`;

/** Returns the slots that last ran on a node, and have not run anywhere else since they were stopped there. */
export function stoppedSlots(nodeId: string, tasks: readonly DatedTask[]): Set<string> {
  const ran = tasks
    .filter(({ Slot, NodeID }) => Slot !== undefined && NodeID)
    .filter(({ Status }) => ['running', 'shutdown', 'complete'].includes(Status.State))
    .sort((a, b) => Date.parse(a.CreatedAt) - Date.parse(b.CreatedAt));
  const latest = new Map(ran.map((task) => [slotOf(task), task]));
  const stopped = [...latest.values()].filter(
    ({ NodeID, Status }) => NodeID === nodeId && Status.State === 'shutdown',
  );
  return new Set(stopped.map(slotOf));
}

/** Describes the state of a task, such as `task web.1 is pending: no suitable node`. */
export function taskLine(
  { ServiceID = '', Slot, Status: { State, Err } }: TaskJson,
  serviceNames: ReadonlyMap<string, string>,
): string {
  const name = `${serviceNames.get(ServiceID) ?? ServiceID}.${Slot}`;
  return `task ${name} is ${State}${Err ? `: ${Err}` : ''}`;
}
