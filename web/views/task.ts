import { h } from 'preact';
import { rowName, taskLevel } from '../../shared/dashboard/tasks.ts';
import { isUnplaced, shownTask } from '../model.ts';
import { canUseHosts } from '../permissions.ts';
import { Details } from './details.ts';
import { Logs } from './logs.ts';
import type { ViewContext } from './parts.ts';
import { Placement } from './placement.ts';
import { Terminal } from './terminal.ts';
import { useTasks } from './use-tasks.ts';

type Props = Readonly<{
  id: string;
  shared: ViewContext;
  tab: string;
  show: (tab: string) => void;
  close: () => void;
}>;

/** The detail view of a task, with its logs and a terminal. */
export function TaskView({ id, shared, tab, show, close }: Props) {
  const { cluster, session } = shared;
  const stored = useTasks('id', id)?.find((each) => each.id === id);
  if (stored === undefined) return null;
  const task = shownTask(stored, cluster);
  const { state, nodeId, reason, containerId } = task;
  const node = cluster.nodes.find((each) => each.id === nodeId);
  const canType = state === 'running' && containerId !== '' && canUseHosts(session.caller);
  return h(Details, {
    kind: 'Task',
    name: rowName(task, cluster.nameOf),
    level: taskLevel(task),
    facts: [state, node ? `on ${node.name}` : 'not assigned to a node', id],
    problem: reason,
    diagnosis: isUnplaced(task) && h(Placement, { serviceId: task.serviceId }),
    tabs: [
      { name: 'logs', label: 'Logs', draw: () => h(Logs, { source: { kind: 'task', name: id } }) },
      ...(canType
        ? [
            {
              name: 'terminal',
              label: 'Terminal',
              draw: () => h(Terminal, { containerId }),
            },
          ]
        : []),
    ],
    tab,
    show,
    close,
  });
}
