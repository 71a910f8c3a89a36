import { type ComponentChildren, h } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { removeContainer, removeObject } from '../io/actions.ts';
import { watchObjects } from '../io/feeds.ts';
import type { ObjectRow } from '../objects.ts';
import { canUseHosts, changeDeniedReason } from '../permissions.ts';
import { List } from './list.ts';
import { NewSecret } from './new-secret.ts';
import { matches } from './overview.ts';
import { ActionButton, Age, Panel, StatusDot, type ViewContext } from './parts.ts';

export type ObjectPage = 'networks' | 'secrets' | 'containers';

type PageLabels = Readonly<{ title: string; empty: string; isLocal: boolean }>;

const PAGE_LABELS: Readonly<Record<ObjectPage, PageLabels>> = {
  networks: { title: 'Networks', empty: 'No networks.', isLocal: false },
  secrets: { title: 'Secrets and configs', empty: 'No secrets or configs.', isLocal: false },
  containers: {
    title: 'Standalone containers',
    empty: 'No standalone containers on this host.',
    isLocal: true,
  },
};

/** The list page for networks, secrets and configs, or containers. */
export function Objects({
  shared,
  page,
  aside,
}: Readonly<{ shared: ViewContext; page: ObjectPage; aside?: ComponentChildren }>) {
  const { query, session, navigate, confirm } = shared;
  const [{ rows, problem }, setFound] = useState<{
    rows: readonly ObjectRow[] | undefined;
    problem: string;
  }>({ rows: undefined, problem: '' });
  useEffect(() => {
    const stop = new AbortController();
    setFound({ rows: undefined, problem: '' });
    watchObjects(page, (found, why) => setFound({ rows: found, problem: why }), stop.signal);
    return () => stop.abort();
  }, [page]);
  const { title, empty, isLocal } = PAGE_LABELS[page];
  const found = (rows ?? []).filter(({ name, kind, stack, details }) =>
    matches(query, name, kind, stack, details),
  );
  const deniedReason = (row: ObjectRow): string | undefined => {
    if (page === 'containers') {
      return canUseHosts(session.caller)
        ? undefined
        : 'Your user needs the host access permission (--use-hosts)';
    }
    const kind = page === 'networks' ? 'network' : row.kind;
    return changeDeniedReason(session.caller, kind as 'network', row);
  };
  const remove = (row: ObjectRow) =>
    confirm(page === 'containers' ? removeContainer(row) : removeObject(page, row));
  return h(
    Panel,
    {
      name: 'page',
      title,
      ...(rows && { count: found.length }),
      aside: [
        isLocal && h('small', { class: 'note' }, `on host ${session.host}`),
        page === 'secrets' && h(NewSecret, { caller: session.caller }),
        aside,
      ],
    },
    problem !== '' && h('p', { class: 'problem', role: 'alert' }, problem),
    h(List<ObjectRow>, {
      label: page,
      items: found,
      rowHeight: 44,
      keyOf: ({ id }) => id,
      ...(page === 'containers' && {
        open: ({ id }: ObjectRow) => navigate({ kind: 'container', id }),
      }),
      empty: rows === undefined ? '' : query === '' ? empty : `Nothing matches “${query}”.`,
      draw: (row) =>
        h(
          'div',
          { class: 'cells object' },
          h(StatusDot, { level: row.level }),
          h('span', { class: 'name' }, row.name, row.stack !== '' && h('small', null, row.stack)),
          h('span', { class: 'state' }, row.kind),
          h('span', { class: 'quiet details', title: row.details }, row.details),
          h(Age, { atMs: row.atMs }),
          row.isFixed
            ? h('span', null)
            : h(
                'span',
                // A click on the button must not also open the row.
                { class: 'act', onClick: (event: Event) => event.stopPropagation() },
                h(ActionButton, {
                  label: 'Remove…',
                  deniedReason: deniedReason(row),
                  onClick: () => remove(row),
                }),
              ),
        ),
    }),
  );
}
