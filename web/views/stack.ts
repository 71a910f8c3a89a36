import { h } from 'preact';
import { removeStackAction } from '../io/actions.ts';
import type { ServiceRow } from '../model.ts';
import { changeDeniedReason } from '../permissions.ts';
import type { StackRow } from '../stacks.ts';
import { Details } from './details.ts';
import { List } from './list.ts';
import { ActionButton, type ViewContext } from './parts.ts';
import { drawService } from './rows.ts';

type Props = Readonly<{ stack: StackRow; shared: ViewContext; close: () => void }>;

export function Stack({ stack, shared, close }: Props) {
  const { session, confirm, navigate } = shared;
  const { name, services, running, wanted, level, reason } = stack;
  const deniedReason = changeDeniedReason(session.caller, 'service', {
    name: `${name}_`,
    stack: name,
  });
  return h(Details, {
    kind: 'Stack',
    name,
    level,
    facts: [
      services.length === 1 ? '1 service' : `${services.length} services`,
      `${running} of ${wanted} tasks running`,
    ],
    problem: reason,
    buttons: [
      h(ActionButton, {
        label: 'Edit…',
        deniedReason,
        onClick: () => navigate({ kind: 'edit-stack', id: name, tab: '' }),
      }),
      h(ActionButton, {
        label: 'Remove…',
        deniedReason,
        isDanger: true,
        onClick: () => confirm(removeStackAction(stack)),
      }),
    ],
    tabs: [
      {
        name: 'services',
        label: 'Services',
        draw: () =>
          h(List<ServiceRow>, {
            label: 'services of the stack',
            items: services,
            rowHeight: 52,
            keyOf: ({ id }) => id,
            open: ({ id }) => navigate({ kind: 'service', id, tab: '' }),
            empty: 'No services.',
            draw: drawService,
          }),
      },
    ],
    tab: '',
    show: () => undefined,
    close,
  });
}
