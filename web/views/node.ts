import { h } from 'preact';
import { accountTexts } from '../../shared/dashboard/account-text.ts';
import { sortedTasks, type TaskRow } from '../../shared/dashboard/tasks.ts';
import type { VolumeLocationJson } from '../../shared/docker/api/volume-location.ts';
import { formatBinarySize } from '../../shared/docker/size.ts';
import { remainingOn } from '../drain.ts';
import { activate, drain } from '../io/actions.ts';
import { nodeNotice } from '../maintenance.ts';
import type { NodeRow } from '../model.ts';
import { canUseHosts, changeDeniedReason } from '../permissions.ts';
import { Details } from './details.ts';
import { DiskGauge, Disks, useDisks } from './disks.ts';
import { List } from './list.ts';
import { ActionButton, Gauge, type ViewContext } from './parts.ts';
import { drawTask } from './rows.ts';
import { UsageHistory } from './usage-history.ts';
import { usePolled } from './use-polled.ts';
import { useTasks } from './use-tasks.ts';

type Props = Readonly<{
  node: NodeRow;
  shared: ViewContext;
  tab: string;
  show: (tab: string) => void;
  close: () => void;
}>;

const MAX_REMAINING = 20;

export function Node({ node, shared, tab, show, close }: Props) {
  const { cluster, maintenance, session, confirm, navigate } = shared;
  const { id, name, address, role, state, level, reason, availability, labels, version } = node;
  const { drainProgress } = node;
  const tasks = useTasks('node', id);
  const disks = useDisks(`node=${id}`)(id);
  const deniedReason = changeDeniedReason(session.caller, 'node', { name });
  const own = new Set(tasks?.filter(({ isWanted }) => isWanted).map(({ serviceId }) => serviceId));
  const progress = nodeNotice(maintenance, id);
  // A service's reason can be about its task on another node, unless tasks have to leave this one.
  const staying = cluster.services
    .filter((service) => own.has(service.id) && service.moveProblem !== '')
    .filter(() => drainProgress === '' && (availability === 'drain' || progress !== ''))
    .map((service) => `${service.name} cannot move yet: ${service.moveProblem}`);
  const memory = accountTexts(node.account, node.memoryLoad, ' ');
  return h(Details, {
    kind: 'Node',
    name,
    level,
    facts: [
      role,
      address,
      state,
      node.cpus > 0 ? `${node.cpus} cores, ${formatBinarySize(node.memoryBytes, ' ')}` : '',
      version === '' ? '' : `version ${version}`,
      ...labels,
    ],
    summary: [
      h(
        'div',
        { class: 'gauges wide' },
        h(Gauge, { label: 'CPU', used: node.cpuLoad, reserved: node.cpuShare }),
        h(Gauge, { label: 'Memory', used: node.memoryLoad, reserved: node.memoryShare }),
        h(DiskGauge, { node, disks }),
      ),
      h(
        'p',
        { class: 'quiet' },
        `Memory used: ${memory.used} · expected for tasks: ${memory.expected} · reserved: ${memory.reserved} · set aside: ${memory.setAside}`,
      ),
    ],
    problem: level === 'bad' ? reason : '',
    notices: [progress, ...staying].filter(Boolean),
    diagnosis: drainProgress !== '' && h(Drain, { node, tasks: tasks ?? [], shared }),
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
        draw: () =>
          h(List<TaskRow>, {
            label: 'tasks of the node',
            items: sortedTasks(tasks ?? [], cluster.nameOf),
            rowHeight: 38,
            keyOf: (task) => task.id,
            open: (task) => navigate({ kind: 'task', id: task.id, tab: '' }),
            empty: tasks === undefined ? 'Loading…' : 'No tasks.',
            draw: (task) => drawTask(task, cluster, true),
          }),
      },
      {
        name: 'usage',
        label: 'Usage',
        draw: () => h(UsageHistory, { kind: 'node', id, services: cluster.services }),
      },
      { name: 'disks', label: 'Disks', draw: () => h(Disks, { node, nodes: cluster.nodes }) },
    ],
    tab,
    show,
    close,
  });
}

/** Shows what the drain of a node still waits for. */
function Drain({
  node,
  tasks,
  shared,
}: Readonly<{ node: NodeRow; tasks: readonly TaskRow[]; shared: ViewContext }>) {
  const path = canUseHosts(shared.session.caller)
    ? `cluster/volume-locations?node=${node.id}`
    : undefined;
  const { value: locations = [] } = usePolled<VolumeLocationJson[]>(path);
  // A down node does not report that its tasks have stopped, and a drain does not wait for that.
  const remaining = remainingOn(
    node.state === 'down' ? [] : tasks,
    locations.filter(({ NodeID }) => NodeID === node.id),
    shared.cluster,
  );
  const more = remaining.length - MAX_REMAINING;
  return h(
    'details',
    { class: 'failures waiting', open: true, 'aria-label': 'drain' },
    h('summary', null, `Drain: ${node.drainProgress}`),
    h(
      'ul',
      null,
      remaining
        .slice(0, MAX_REMAINING)
        .map(({ key, name, state }) =>
          h('li', { key }, h('b', null, name), h('span', null, state)),
        ),
      more > 0 && h('li', { class: 'quiet' }, `and ${more} more`),
    ),
  );
}
