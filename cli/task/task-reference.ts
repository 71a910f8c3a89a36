import type { NodeJson, TaskJson } from '../../shared/docker/api/swarm.ts';
import { stepName } from '../../shared/model/service/one-off.ts';

/** The container that a command operates on. */
export type Target = Readonly<{
  id: string;
  /** The name shown to the user. */
  name: string;
}>;

/** A reference to a task: `web`, `web.3`, `web.HOST` for a global service, or the container name `web.3.TASK`. */
export type TaskReference = Readonly<{ service: string; slot: string; task: string }>;

export function parseTaskReference(text: string): TaskReference {
  const [service = '', ...rest] = text.split('.');
  const last = rest.at(-1) ?? '';
  // Hostnames can contain dots, so recognize a task ID by its length of 25 characters.
  const task = rest.length > 1 && /^[0-9a-z]{25}$/.test(last) ? last : '';
  return { service, slot: (task === '' ? rest : rest.slice(0, -1)).join('.'), task };
}

/**
 * Selects the container that a reference names among the tasks of a service. Prefers a running task, and otherwise
 * takes the newest. If none matches, throws an Error that lists the running tasks.
 */
export function chooseTask(
  reference: TaskReference,
  tasks: readonly TaskJson[],
  nodes: readonly NodeJson[],
): Target {
  const { service, slot, task } = reference;
  const hostOf = ({ NodeID }: TaskJson) =>
    nodes.find(({ ID }) => ID === NodeID)?.Description.Hostname ?? NodeID ?? '';
  const slotOf = (each: TaskJson) =>
    each.PreStartStep !== undefined
      ? stepName(each.PreStartStep)
      : each.Slot
        ? String(each.Slot)
        : hostOf(each);
  const matches = (each: TaskJson) =>
    (task === '' || each.ID === task) &&
    (slotOf(each) === slot ||
      (each.PreStartStep === undefined && (slot === '' || (!each.Slot && each.NodeID === slot))));
  const rank = ({ Status }: TaskJson) => (Status.State === 'running' ? 0 : 1);
  const matching = tasks.filter(matches).sort(
    (a, b) =>
      rank(a) - rank(b) ||
      // Choose deterministically among running tasks, so that consecutive commands reach the same container.
      (rank(a) === 0 ? slotOf(a).localeCompare(slotOf(b), 'en', { numeric: true }) : 0) ||
      Date.parse(b.Status.Timestamp) - Date.parse(a.Status.Timestamp),
  );
  const withContainer = matching.find(({ Status }) => Status.ContainerStatus?.ContainerID);
  const id = withContainer?.Status.ContainerStatus?.ContainerID;
  if (withContainer !== undefined && id) return { id, name: `${service}.${slotOf(withContainer)}` };
  const wanted = slot === '' ? service : `${service}.${slot}`;
  const [newest] = matching;
  if (newest !== undefined) {
    const { State, Err } = newest.Status;
    throw new Error(`${wanted} has no container yet: the task is ${State}${Err ? `: ${Err}` : ''}`);
  }
  const running = [...new Set(tasks.filter((each) => rank(each) === 0).map(slotOf))];
  const known = running.sort((a, b) => a.localeCompare(b, 'en', { numeric: true })).slice(0, 10);
  const hint = known.map((each) => `${service}.${each}`).join(', ');
  throw new Error(
    `task ${wanted} not found${hint === '' ? ': the service has no running tasks' : `: use ${hint}`}`,
  );
}
