import { h } from 'preact';
import { useState } from 'preact/hooks';
import type { Level } from '../../shared/dashboard/tasks.ts';
import type {
  VolumeHealth,
  VolumeOverviewJson,
  VolumeRowJson,
} from '../../shared/docker/api/volume-overview.ts';
import { STACK_LABEL } from '../../shared/labels/names.ts';
import {
  type ListedVolume,
  listedCopies,
  listedVolumes,
  replacedCopies,
  replacedText,
} from '../../shared/volumes/listing.ts';
import { isNearlyFull, volumeTexts } from '../../shared/volumes/row-text.ts';
import { removeOutdatedCopies, removeVolume } from '../io/actions.ts';
import { changeDeniedReason } from '../permissions.ts';
import { List } from './list.ts';
import { matches } from './overview.ts';
import { ActionButton, Headings, Panel, StatusDot, type ViewContext } from './parts.ts';
import { emptyText } from './tables.ts';
import { outdatedText, usePolled } from './use-polled.ts';

const MAX_WARNINGS = 3;
const OMITS_LOCAL =
  'Local volumes are not listed, because that requires the hosts permission. “shoal node df” shows those in your scope.';
const HEADINGS = ['Volume', 'Driver', 'Nodes', 'Size', 'Used', ''];
const LEVELS: Readonly<Record<VolumeHealth, Level>> = {
  healthy: 'ok',
  degraded: 'busy',
  waiting: 'bad',
  creating: 'busy',
  removing: 'off',
};

const stackOf = ({ Labels }: VolumeRowJson) => Labels[STACK_LABEL] ?? '';

/** The list page for the volumes of all nodes. */
export function Volumes({ shared }: Readonly<{ shared: ViewContext }>) {
  const { query, session, confirm } = shared;
  const polled = usePolled<VolumeOverviewJson>('cluster/volumes?backups=1&unused=1', {
    pauseMs: 5_000,
    isSlow: true,
  });
  const { last: listed } = polled;
  const problem = outdatedText(polled);
  const [listsCopies, setListsCopies] = useState(false);
  const all = listed?.Volumes ?? [];
  const volumes = listedVolumes(all);
  const isMatch = (row: VolumeRowJson) => {
    const { nodes, health } = volumeTexts(row);
    return matches(query, row.Name, row.Driver, stackOf(row), nodes, health, usersText(row));
  };
  const rows = (listsCopies ? listedCopies(all) : volumes).filter(({ copies }) =>
    copies.some(isMatch),
  );
  const replaced = replacedCopies(all).filter(isMatch);
  const warnings = listed?.Warnings ?? [];
  const more = warnings.length - MAX_WARNINGS;
  const problems = [
    ...(problem === '' ? [] : [problem]),
    ...warnings.slice(0, MAX_WARNINGS),
    ...(more > 0 ? [`And ${more} more. "shoal volume ls" lists all of them.`] : []),
  ];
  // The message of a healthy volume is the reason why its move waits, which is too long for its row.
  const waiting = rows
    .map(({ summary }) => summary)
    .filter(({ Health, Message }) => Health === 'healthy' && Message !== '')
    .slice(0, MAX_WARNINGS)
    .map(({ Name, Message }) => `${Name}: ${Message}`);
  const deniedReason = ({ Name: name, Labels: labels }: VolumeRowJson) =>
    changeDeniedReason(session.caller, 'volume', { name, labels });
  const rowButton = ({ summary, copies }: ListedVolume) =>
    copies.length > 1
      ? h(ActionButton, { label: 'Copies', onClick: () => setListsCopies(true) })
      : h(ActionButton, {
          label: 'Remove…',
          deniedReason: deniedReason(summary),
          onClick: () => confirm(removeVolume(summary, listed?.NodeID ?? '')),
        });
  const aside =
    volumes.length < all.length &&
    h(ActionButton, {
      label: listsCopies ? 'Group by volume' : 'Show all copies',
      onClick: () => setListsCopies(!listsCopies),
    });
  return h(
    Panel,
    { name: 'page', title: 'Volumes', aside, ...(listed && { count: rows.length }) },
    replaced.length > 0 &&
      h(
        'p',
        { class: 'problem notice', role: 'status' },
        `Moves, renames and restores have left ${replacedText(replaced)}. `,
        h(ActionButton, {
          label: 'Remove outdated copies…',
          deniedReason: replaced.map(deniedReason).find(Boolean),
          onClick: () => confirm(removeOutdatedCopies(replaced, listed?.NodeID ?? '')),
        }),
      ),
    listed?.OmitsLocal && h('p', { class: 'problem notice', role: 'status' }, OMITS_LOCAL),
    waiting.map((text) => h('p', { key: text, class: 'problem notice' }, text)),
    problems.map((text) => h('p', { key: text, class: 'problem', role: 'alert' }, text)),
    rows.length > 0 && h(Headings, { kind: 'volume', texts: HEADINGS }),
    h(List<ListedVolume>, {
      label: 'volumes',
      items: rows,
      rowHeight: 52,
      keyOf: ({ summary: { ID, Name, Nodes } }) => ID || `${Nodes[0]?.ID}/${Name}`,
      empty: listed
        ? emptyText(query, listed.OmitsLocal ? 'No cluster volumes.' : 'No volumes.')
        : '',
      draw: (row) =>
        h(
          'div',
          { class: 'cells volume' },
          ...cellsOf(row),
          h('span', { class: 'act' }, rowButton(row)),
        ),
    }),
  );
}

/** Names the services of a volume, or marks it as unused. Returns an empty string if neither is known. */
function usersText({ Unused, Users = [] }: VolumeRowJson): string {
  if (Unused) return 'unused: no service or container mounts it';
  return Users.map(({ Service }) => Service).join(', ');
}

function cellsOf({ summary: row, nodes }: ListedVolume) {
  const { size, used, health } = volumeTexts(row);
  const needsAttention = isNearlyFull(row) || row.Message !== '';
  const healthy = needsAttention ? 'busy' : row.Unused ? 'off' : 'ok';
  const level = row.Health === 'healthy' ? healthy : LEVELS[row.Health];
  const state = row.Message === '' ? health : `${health}: ${row.Message}`;
  const note = [row.Unused && state === 'healthy' ? '' : state, usersText(row)]
    .filter(Boolean)
    .join(' · ');
  return [
    h(StatusDot, { level }),
    h(
      'span',
      { class: 'two' },
      h('span', { class: 'name', title: row.Name }, row.Name),
      h('span', { class: level === 'bad' ? 'reason bad' : 'quiet', title: note }, note),
    ),
    h('span', { class: 'quiet', title: row.Driver }, row.Driver),
    h('span', { class: 'quiet', title: nodes }, nodes),
    h('span', { class: 'figure', title: 'Size' }, size),
    h('span', { class: 'figure', title: 'Used' }, used),
  ];
}
