import { h } from 'preact';
import { useMemo } from 'preact/hooks';
import { removeService, restart, rollBack, scale } from '../io/actions.ts';
import { inOrder, type ServiceRow, type Task } from '../model.ts';
import { whyNotChange } from '../rights.ts';
import { Details } from './details.ts';
import { List } from './list.ts';
import { Logs } from './logs.ts';
import { ActionButton, type Shared } from './parts.ts';
import { drawTask } from './rows.ts';
import { Scaling } from './scaling.ts';

type Props = Readonly<{
  service: ServiceRow;
  shared: Shared;
  tab: string;
  show: (tab: string) => void;
  close: () => void;
}>;

/** The detail view of a service, with its actions, tasks, logs and autoscaling. */
export function Service({ service, shared, tab, show, close }: Props) {
  const { cluster, visit, scaledIds, ask, go } = shared;
  const { id, name, image, kind, running, wanted, level, reason, ports } = service;
  const tasks = cluster.tasksOfService.get(id) ?? [];
  const isScaled = scaledIds.has(id);
  const slots = useMemo(
    () => new Map(tasks.map((task) => [task.id, String(task.slot || '·')])),
    [tasks],
  );
  const refusal = whyNotChange(visit.caller, 'service', service);
  const button = (label: string, action: Parameters<typeof ask>[0], why = refusal) =>
    h(ActionButton, { label, refusal: why, onClick: () => ask(action) });
  return h(Details, {
    kind: 'Service',
    name,
    level,
    facts: [image, kind, `${running} of ${wanted} running`, ...ports.map((port) => `port ${port}`)],
    problem: reason,
    buttons: [
      kind !== 'global' && button('Scale…', scale(service, isScaled)),
      button('Restart…', restart(service)),
      button(
        'Roll back…',
        rollBack(service),
        refusal ?? (service.canRollBack ? undefined : 'The service has no previous version'),
      ),
      h(ActionButton, {
        label: 'Edit…',
        refusal,
        onClick: () =>
          go(
            service.stack === ''
              ? { kind: 'edit-service', id: name, tab: '' }
              : { kind: 'edit-stack', id: service.stack, tab: '' },
          ),
      }),
      h(ActionButton, {
        label: 'Remove…',
        refusal,
        isDanger: true,
        onClick: () => ask(removeService(service)),
      }),
    ],
    tabs: [
      {
        name: 'tasks',
        label: 'Tasks',
        draw: () =>
          h(List<Task>, {
            label: 'tasks of the service',
            items: inOrder(tasks, cluster.names),
            rowHeight: 38,
            keyOf: (task) => task.id,
            open: (task) => go({ kind: 'task', id: task.id, tab: '' }),
            empty: 'No tasks.',
            draw: (task) => drawTask(task, cluster),
          }),
      },
      {
        name: 'logs',
        label: 'Logs',
        draw: () =>
          h(Logs, { path: `services/${id}`, labelOf: (taskId) => slots.get(taskId) ?? '·' }),
      },
      ...(isScaled
        ? [{ name: 'scaling', label: 'Scaling', draw: () => h(Scaling, { id, name }) }]
        : []),
    ],
    tab,
    show,
    close,
  });
}
