import { h } from 'preact';
import { sortedTasks, type TaskRow } from '../../shared/dashboard/tasks.ts';
import { activate, drain } from '../io/actions.ts';
import { nodeNotice } from '../maintenance.ts';
import type { NodeRow } from '../model.ts';
import { changeDeniedReason } from '../permissions.ts';
import { Details } from './details.ts';
import { List } from './list.ts';
import { ActionButton, bytes, Gauge, type ViewContext } from './parts.ts';
import { drawTask } from './rows.ts';
import { useTasks } from './use-tasks.ts';

type Props = Readonly<{ node: NodeRow; shared: ViewContext; close: () => void }>;

export function Node({ node, shared, close }: Props) {
  const { cluster, maintenance, session, confirm, navigate } = shared;
  const { id, name, address, role, state, level, reason, availability, labels, version } = node;
  const tasks = useTasks('node', id);
  const deniedReason = changeDeniedReason(session.caller, 'node', node);
  const own = new Set(tasks?.filter(({ isWanted }) => isWanted).map(({ serviceId }) => serviceId));
  const progress = nodeNotice(maintenance, id);
  const drainProgress =
    cluster.operations.find(({ Kind, Object: subject }) => Kind === 'drain' && subject?.ID === id)
      ?.Progress ?? '';
  // A service's reason can be about its task on another node, unless tasks have to leave this one.
  const staying = cluster.services
    .filter((service) => own.has(service.id) && service.moveProblem !== '')
    .filter(() => drainProgress === '' && (availability === 'drain' || progress !== ''))
    .map((service) => `${service.name} cannot move yet: ${service.moveProblem}`);
  return h(Details, {
    kind: 'Node',
    name,
    level,
    facts: [
      role,
      address,
      state,
      node.cpus > 0 ? `${node.cpus} cores, ${bytes(node.memoryBytes)}` : '',
      version === '' ? '' : `version ${version}`,
      ...labels,
    ],
    problem: level === 'bad' ? reason : '',
    notices: [progress, drainProgress && `Drain: ${drainProgress}`, ...staying].filter(Boolean),
    buttons: [
      availability !== 'drain' &&
        h(ActionButton, { label: 'Drain…', deniedReason, onClick: () => confirm(drain(node)) }),
      availability !== 'active' &&
        h(ActionButton, {
          label: 'Activate…',
          deniedReason,
          onClick: () => confirm(activate(node)),
        }),
    ],
    tabs: [
      {
        name: 'tasks',
        label: 'Tasks',
        draw: () => [
          h(
            'div',
            { class: 'gauges wide' },
            h(Gauge, { label: 'CPU', used: node.cpuLoad, reserved: node.cpuShare }),
            h(Gauge, { label: 'Memory', used: node.memoryLoad, reserved: node.memoryShare }),
          ),
          h(List<TaskRow>, {
            label: 'tasks of the node',
            items: sortedTasks(tasks ?? [], cluster.nameOf),
            rowHeight: 38,
            keyOf: (task) => task.id,
            open: (task) => navigate({ kind: 'task', id: task.id, tab: '' }),
            empty: tasks === undefined ? 'Loading…' : 'No tasks.',
            draw: (task) => drawTask(task, cluster, true),
          }),
        ],
      },
    ],
    tab: '',
    show: () => undefined,
    close,
  });
}
