import { h } from 'preact';
import { useState } from 'preact/hooks';
import { sortedTasks, type TaskRow } from '../../shared/dashboard/tasks.ts';
import { removeService, restart, scale } from '../io/actions.ts';
import { delaysOf, isUnplaced, type ServiceRow } from '../model.ts';
import { serviceDeniedReason } from '../permissions.ts';
import { Details } from './details.ts';
import { Failures } from './failures.ts';
import { lazy } from './lazy.ts';
import { List } from './list.ts';
import { Logs } from './logs.ts';
import { ActionButton, type ViewContext } from './parts.ts';
import { Placement } from './placement.ts';
import { drawTask } from './rows.ts';
import { Scaling } from './scaling.ts';
import { ServiceSummary } from './usage.ts';
import { UsageHistory } from './usage-history.ts';
import { useTasks } from './use-tasks.ts';

type Props = Readonly<{
  service: ServiceRow;
  shared: ViewContext;
  tab: string;
  show: (tab: string) => void;
  close: () => void;
}>;

const ServiceRollback = lazy(async () => (await import('./rollback.ts')).ServiceRollback);

/** The detail view of a service, with its actions, tasks, logs and autoscaling. */
export function Service({ service, shared, tab, show, close }: Props) {
  const { cluster, session, scaledIds, confirm, navigate } = shared;
  const { id, name, image, kind, running, expected, level, reason, ports } = service;
  const tasks = useTasks('service', id);
  const [isRollingBack, setRollingBack] = useState(false);
  const isScaled = scaledIds.has(id);
  const deniedReason = serviceDeniedReason(session.caller, name);
  const button = (label: string, action: Parameters<typeof confirm>[0]) =>
    h(ActionButton, { label, deniedReason, onClick: () => confirm(action) });
  return h(Details, {
    kind: 'Service',
    name,
    level,
    facts: [
      image,
      kind,
      `${running} of ${expected} running`,
      ...ports.map((port) => `port ${port}`),
    ],
    problem: reason,
    notices: delaysOf(service),
    summary: h(ServiceSummary, { service }),
    diagnosis: [tasks?.some(isUnplaced) && h(Placement, { serviceId: id }), h(Failures, { id })],
    buttons: [
      kind !== 'global' && button('Scale…', scale(service, isScaled)),
      button('Restart…', restart(service)),
      h(ActionButton, {
        label: 'Roll back…',
        deniedReason:
          deniedReason ?? (service.canRollBack ? undefined : 'The service has no previous version'),
        onClick: () => setRollingBack(true),
      }),
      isRollingBack &&
        h(ServiceRollback, { service, isScaled, close: () => setRollingBack(false) }),
      h(ActionButton, {
        label: 'Edit…',
        deniedReason,
        onClick: () =>
          navigate(
            service.stack === ''
              ? { kind: 'edit-service', id: name, tab: '' }
              : { kind: 'edit-stack', id: service.stack, tab: '' },
          ),
      }),
      h(ActionButton, {
        label: 'Remove…',
        deniedReason,
        isDanger: true,
        onClick: () => confirm(removeService(service)),
      }),
    ],
    tabs: [
      {
        name: 'tasks',
        label: 'Tasks',
        draw: () =>
          h(List<TaskRow>, {
            label: 'tasks of the service',
            items: sortedTasks(tasks ?? [], cluster.nameOf),
            rowHeight: 38,
            keyOf: (task) => task.id,
            open: (task) => navigate({ kind: 'task', id: task.id, tab: '' }),
            empty: tasks === undefined ? 'Loading…' : 'No tasks.',
            draw: (task) => drawTask(task, cluster),
          }),
      },
      {
        name: 'logs',
        label: 'Logs',
        draw: () => h(Logs, { source: { kind: 'service', name } }),
      },
      { name: 'usage', label: 'Usage', draw: () => h(UsageHistory, { kind: 'service', id }) },
      ...(isScaled
        ? [{ name: 'scaling', label: 'Scaling', draw: () => h(Scaling, { id, name }) }]
        : []),
    ],
    tab,
    show,
    close,
  });
}
