import { type ComponentChildren, h } from 'preact';
import type { Level } from '../../shared/dashboard/tasks.ts';
import type { MaintenanceJson } from '../../shared/docker/api/maintenance.ts';
import type { Action } from '../actions.ts';
import type { Address } from '../addresses.ts';
import type { Cluster } from '../model.ts';
import type { SessionInfo } from '../permissions.ts';
import type { Route } from '../route.ts';

/** The state and callbacks that every view receives. */
export type ViewContext = Readonly<{
  cluster: Cluster;
  maintenance: MaintenanceJson | undefined;
  session: SessionInfo;
  /** IDs of the autoscaled services. */
  scaledIds: ReadonlySet<string>;
  /** Navigates to another route. Omitted fields keep their current values. */
  navigate: (route: Partial<Route>) => void;
  /** Runs an action after the user confirms it. */
  confirm: (action: Action) => void;
  query: string;
}>;

/** A coloured status marker. For accessibility, always show the status as text next to it. */
export function StatusDot({ level }: Readonly<{ level: Level | 'warning' }>) {
  return h('span', { class: `mark ${level}`, 'aria-hidden': 'true' });
}

/** Shows the running and desired task counts as numbers and as a bar. */
export function Replicas({
  running,
  wanted,
  level,
}: Readonly<{ running: number; wanted: number; level: Level }>) {
  const share = wanted === 0 ? 0 : Math.min(1, running / wanted);
  return h(
    'span',
    { class: `replicas ${level}` },
    h('span', { class: 'figure' }, `${running} / ${wanted}`),
    h(
      'span',
      { class: 'track' },
      h('span', { class: 'fill', style: { width: `${share * 100}%` } }),
    ),
  );
}

/** A usage bar with a marker at the amount that tasks reserve. */
export function Gauge({
  label,
  used,
  reserved,
  note,
}: Readonly<{
  label: string;
  used: number | undefined;
  reserved: number | undefined;
  note?: string;
}>) {
  const percent = (share: number) => Math.round(share * 100);
  const shown = used ?? reserved;
  if (shown === undefined) return h('span', { class: 'gauge' });
  const texts = [
    ...(used === undefined ? ['usage unknown'] : [`${percent(used)} % in use`]),
    ...(reserved === undefined ? [] : [`${percent(reserved)} % reserved by tasks`]),
    ...(note === undefined ? [] : [note]),
  ];
  const isFull = used !== undefined && used > 0.9;
  return h(
    'span',
    { class: isFull ? 'gauge full' : 'gauge', title: `${label}: ${texts.join(', ')}` },
    h('small', null, label),
    h(
      'span',
      { class: 'track' },
      h('span', {
        class: used === undefined ? 'fill reserved' : 'fill',
        style: { width: `${Math.min(100, percent(shown))}%` },
      }),
      used !== undefined &&
        reserved !== undefined &&
        reserved > 0 &&
        h('span', { class: 'limit', style: { left: `${Math.min(100, percent(reserved))}%` } }),
    ),
    h('span', { class: 'figure' }, used === undefined ? '–' : `${percent(used)}%`),
  );
}

const clock = new Intl.DateTimeFormat('en-GB', { timeStyle: 'medium' });
const day = new Intl.DateTimeFormat('en-GB', { dateStyle: 'medium', timeStyle: 'medium' });

export function Time({ atMs }: Readonly<{ atMs: number }>) {
  return h('time', { title: day.format(atMs) }, clock.format(atMs));
}

const UNITS = [
  ['d', 86_400],
  ['h', 3_600],
  ['min', 60],
  ['s', 1],
] as const;

/** Shows the time since `atMs` in its largest unit, such as `3 h`. */
export function Age({ atMs }: Readonly<{ atMs: number | undefined }>) {
  if (atMs === undefined || Number.isNaN(atMs)) return h('time', null, '');
  return h('time', { title: day.format(atMs) }, ageText(atMs));
}

export function ageText(atMs: number): string {
  const seconds = Math.max(0, Math.round((Date.now() - atMs) / 1000));
  const [unit, size] = UNITS.find(([, each]) => seconds >= each) ?? ['s', 1];
  return `${Math.floor(seconds / size)} ${unit}`;
}

/** The column headings of a list whose rows have the class `kind` and start with a `StatusDot`. */
export function Headings({ kind, texts }: Readonly<{ kind: string; texts: readonly string[] }>) {
  return h(
    'div',
    { class: `cells ${kind} headings`, 'aria-hidden': 'true' },
    ['', ...texts].map((text) => h('span', null, text)),
  );
}

/** Shows the addresses of HTTP routes as links that open in a new tab. */
export function Links({ addresses }: Readonly<{ addresses: readonly Address[] }>) {
  // A click on a link must not also open the row that contains it.
  const onClick = (event: Event) => event.stopPropagation();
  return addresses.map(({ text, url }, at) => [
    at > 0 && ', ',
    url === undefined
      ? text
      : h('a', { href: url, target: '_blank', rel: 'noreferrer', onClick }, text),
  ]);
}

/** A button that is disabled if `deniedReason` is set, and then shows the reason as a tooltip. */
export function ActionButton({
  label,
  deniedReason,
  onClick,
  isMain = false,
  isDanger = false,
}: Readonly<{
  label: string;
  deniedReason?: string | undefined;
  onClick: () => void;
  isMain?: boolean;
  isDanger?: boolean;
}>) {
  return h(
    'button',
    {
      class: [isMain && 'main', isDanger && 'danger'].filter(Boolean).join(' '),
      disabled: deniedReason !== undefined,
      title: deniedReason,
      onClick,
    },
    label,
  );
}

export function Panel({
  name,
  title,
  count,
  aside,
  children,
}: Readonly<{
  name: string;
  title: string;
  count?: number;
  aside?: ComponentChildren;
  children?: ComponentChildren;
}>) {
  return h(
    'section',
    { class: `panel ${name}`, 'aria-label': title },
    h(
      'header',
      null,
      h(
        'h2',
        null,
        title,
        count !== undefined && h('span', { class: 'count' }, count.toLocaleString('en')),
      ),
      aside,
    ),
    children,
  );
}
