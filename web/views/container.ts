import { h } from 'preact';
import { Details } from './details.ts';
import { Logs } from './logs.ts';
import type { ViewContext } from './parts.ts';
import { Terminal } from './terminal.ts';

type Props = Readonly<{
  id: string;
  shared: ViewContext;
  tab: string;
  show: (tab: string) => void;
  close: () => void;
}>;

/** The detail view of a standalone container on the host that serves the page. */
export function Container({ id, shared, tab, show, close }: Props) {
  const { host } = shared.session;
  return h(Details, {
    kind: 'Container',
    name: id.slice(0, 12),
    level: 'ok',
    facts: [`on ${host}`],
    tabs: [
      {
        name: 'logs',
        label: 'Logs',
        draw: () => h(Logs, { source: { kind: 'container', name: id } }),
      },
      {
        name: 'terminal',
        label: 'Terminal',
        draw: () => h(Terminal, { containerId: id }),
      },
    ],
    tab,
    show,
    close,
  });
}
