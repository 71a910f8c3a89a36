import type { Alert } from '../../../../shared/gen/shoal/v1/objects.ts';
import { problemOf } from '../../../../shared/problems/problem.ts';
import { type AlertChange, rankOf } from '../alert-changes.ts';
import type { Deployment } from '../deployments.ts';

/**
 * A change of an alert. `active` reports an alert whose beginning the sink may have missed, and `repeat` is the daily
 * repetition of a critical alert.
 */
export type Notice = Readonly<{
  change: AlertChange | 'active' | 'repeat';
  alert: Alert;
  atMs: number;
}>;

/** The notices for one message, in order. `hasGap` is set if other notices were lost. */
export type Report = Readonly<{
  notices: readonly Notice[];
  hasGap: boolean;
  deployments?: readonly Deployment[];
}>;

export type Origin = Readonly<{ clusterId: string; sinkName: string }>;

export type Message = Readonly<{
  status: 'alert' | 'resolved' | 'info';
  /** One short line of ASCII without markup characters, which is safe in a header. */
  title: string;
  /** Plain text. It contains users' text, but only Shoal's own line breaks. */
  body: string;
}>;

/** The latest notice of one alert, and how often the alert began within the report. */
type Entry = Notice & Readonly<{ begins: number }>;

const MAX_TITLE_PART = 64;
const MAX_NAME_BYTES = 255;
const MAX_LINE_BYTES = 400;
const MIN_GROUP_BYTES = 120;
/** The space that is reserved for a text such as " and 1234 more". */
const MORE_BYTES = 24;
const MUTED_TEXT = 'The problem continues, but this sink no longer receives its alerts.';
const TITLE_PREFIXES: Partial<Record<Notice['change'], string>> = {
  end: 'Resolved: ',
  mute: 'Muted: ',
  repeat: 'Still active: ',
};
const GAP_TEXT = 'Alerts may have begun or ended without a message. Only those below are known.';

/**
 * Returns the message for a report, with a body of at most `maxBytes` in UTF-8. If the details of all alerts do not fit,
 * the alerts are listed by kind. The text is derived from the kind's name, so that a new kind needs no entry here.
 */
export function composeMessage(report: Report, origin: Origin, maxBytes: number): Message {
  const entries = entriesOf(report.notices);
  const before = report.hasGap ? [GAP_TEXT] : [];
  const { deployments = [] } = report;
  const hasAlerts = entries.length > 0 || report.hasGap;
  if (deployments.length > 0 && !hasAlerts) return announcement(deployments, origin, maxBytes);
  // The alerts keep most of the space.
  const announced = deployments.length > 0 ? [deploymentLines(deployments, maxBytes >> 2)] : [];
  const after = [...announced, footer(origin)];
  const freeBytes = maxBytes - byteLength([...before, '', ...after].join('\n\n'));
  const details = entries.map((entry) => detailsOf(entry, origin)).join('\n\n');
  const text =
    entries.length === 1 || byteLength(details) <= freeBytes
      ? clip(details, freeBytes)
      : summaryOf(entries, origin, freeBytes);
  const isActive = entries.some(({ change }) => change !== 'end');
  return {
    status: isActive ? 'alert' : entries.length > 0 ? 'resolved' : 'info',
    title: titleOf(entries, origin),
    body: [...before, text || 'No alert is active.', ...after].join('\n\n'),
  };
}

export function testMessage(origin: Origin): Message {
  const body = `This sink receives a message when an alert begins and when it ends.\n\n${footer(origin)}`;
  return { status: 'info', title: 'Test message', body };
}

/** Returns the message that checks whether a sink works again, if no alert is waiting for it. */
export function probeMessage(origin: Origin): Message {
  const body = `An earlier message to this sink failed. Run "shoal status" to list the current problems.\n\n${footer(origin)}`;
  return { status: 'info', title: 'This sink works again', body };
}

function announcement(
  deployments: readonly Deployment[],
  origin: Origin,
  maxBytes: number,
): Message {
  const stacks = [...new Set(deployments.map(({ stack }) => stack))];
  const end = `\n\n${footer(origin)}`;
  return {
    status: 'resolved',
    title: `Deployed: ${stacks.length === 1 ? titlePart(stacks.join()) : `${stacks.length} stacks`}`,
    body: deploymentLines(deployments, maxBytes - byteLength(end)) + end,
  };
}

/** Returns one line for each deployment that fits, newest first. */
function deploymentLines(deployments: readonly Deployment[], maxBytes: number): string {
  const lines = deployments.toReversed().map(({ stack, release, isRollback, user, note }) => {
    const start = `${isRollback ? 'ROLLED BACK' : 'DEPLOYED'} ${stack}: release ${release}`;
    return clip(oneLine(`${start}${user && ` by ${user}`}${note && `, ${note}`}`), MAX_LINE_BYTES);
  });
  return fitList(lines, '\n', maxBytes);
}

function titlePart(text: string): string {
  const name = text.replaceAll(/[^\w.-]/gu, '-');
  return name.length > MAX_TITLE_PART ? `${name.slice(0, MAX_TITLE_PART)}...` : name;
}

/**
 * Merges the notices of each alert. The active alerts are first, sorted by severity, so that the size limit omits the
 * least important ones.
 */
function entriesOf(notices: readonly Notice[]): Entry[] {
  const entries = new Map<string, Entry>();
  for (const notice of notices) {
    const earlier = entries.get(notice.alert.id);
    // The sink has not received the earlier notice, so the alert is not a repetition.
    const isNew = notice.change === 'repeat' && earlier !== undefined;
    entries.set(notice.alert.id, {
      ...notice,
      change: isNew ? 'active' : notice.change,
      begins: (earlier?.begins ?? 0) + Number(notice.change === 'begin'),
    });
  }
  return [...entries.values()].sort(
    (a, b) =>
      Number(a.change === 'end') - Number(b.change === 'end') || rankOf(a.alert) - rankOf(b.alert),
  );
}

function titleOf(entries: readonly Entry[], origin: Origin): string {
  const [first] = entries;
  if (first === undefined) return 'Alerts may have been missed';
  if (entries.length === 1) {
    const subject = titlePart(nameOf(first.alert, origin));
    const prefix = TITLE_PREFIXES[first.change] ?? '';
    return `${prefix}${kindText(first.alert)}${subject && `: ${subject}`}`;
  }
  const resolved = entries.filter(({ change }) => change === 'end').length;
  const active = entries.length - resolved;
  if (active === 0) return `Resolved: ${resolved} alerts`;
  if (entries.every(({ change }) => change === 'repeat')) return `Still active: ${active} alerts`;
  return `${active} ${active === 1 ? 'alert' : 'alerts'}${resolved > 0 ? `, ${resolved} resolved` : ''}`;
}

function detailsOf(entry: Entry, origin: Origin): string {
  const { alert, change, atMs, begins } = entry;
  const name = nameOf(alert, origin);
  const { severity, sinceMs, remedy, isUnobserved } = problemOf(alert);
  const label = change === 'end' ? 'Problem was' : `Problem${isUnobserved ? ' (last known)' : ''}`;
  const advice = change === 'mute' ? MUTED_TEXT : remedy && `What to do: ${oneLine(remedy)}`;
  const period =
    change === 'end'
      ? `From ${timeText(sinceMs)} to ${timeText(atMs)}`
      : `Since ${timeText(sinceMs)}`;
  return [
    `${headingOf(entry)}${name && `: ${name}`}`,
    // The prefix keeps a user's text from imitating a heading.
    `${label}: ${oneLine(problemOf(alert).cause)}`,
    begins > 1 ? `${period} (began ${begins} times)` : period,
    ...(change === 'end' ? [] : [`Severity: ${severity}`, advice]),
  ]
    .filter((line) => line !== '')
    .join('\n');
}

/** Returns one line for each kind of alert, with as many names as fit. */
function summaryOf(entries: readonly Entry[], origin: Origin, maxBytes: number): string {
  const groups = [...Map.groupBy(entries, headingOf)];
  const shareBytes = Math.max(MIN_GROUP_BYTES, Math.floor(maxBytes / groups.length) - MORE_BYTES);
  const lines = groups.map(([heading, group]) => {
    const start = `${heading} (${group.length}): `;
    const names = group.map(({ alert }) => nameOf(alert, origin) || 'the cluster');
    const line = start + fitList(names, ', ', shareBytes - byteLength(start));
    const freeBytes = shareBytes - byteLength(line);
    const example = `\nFirst problem: ${oneLine(group[0] ? problemOf(group[0].alert).cause : '')}`;
    return freeBytes < MIN_GROUP_BYTES / 2 ? line : line + clip(example, freeBytes);
  });
  return fitList(lines, '\n', maxBytes);
}

/** Joins the first items that fit, and counts the others. */
function fitList(items: readonly string[], separator: string, maxBytes: number): string {
  let freeBytes = maxBytes - MORE_BYTES;
  const firstOmitted = items.findIndex((item) => {
    freeBytes -= byteLength(item + separator);
    return freeBytes < 0;
  });
  if (firstOmitted === -1) return items.join(separator);
  const more = firstOmitted === 0 ? '…' : `and ${items.length - firstOmitted} more`;
  return [...items.slice(0, firstOmitted), more].join(separator);
}

function headingOf({ change, alert }: Entry): string {
  const state = change === 'end' ? 'RESOLVED' : change === 'mute' ? 'MUTED' : 'ALERT';
  return `${state} ${kindText(alert)}`;
}

/** Turns a kind such as `node-down` into "Node down". */
function kindText({ kind }: Alert): string {
  const words = kind.replaceAll(/[^a-z0-9]+/gi, ' ').slice(0, MAX_TITLE_PART);
  return words.charAt(0).toUpperCase() + words.slice(1);
}

/** Returns the name of an alert's subject. The cluster's name is omitted, because it is always "default". */
function nameOf({ subjectId, subjectName }: Alert, { clusterId }: Origin): string {
  return subjectId === clusterId ? '' : clip(oneLine(subjectName || subjectId), MAX_NAME_BYTES);
}

function footer({ clusterId, sinkName }: Origin): string {
  return `Shoal cluster ${clusterId}, sink ${oneLine(sinkName)}`;
}

function timeText(atMs: number): string {
  return `${new Date(atMs).toISOString().slice(0, 19).replace('T', ' ')} UTC`;
}

/** Replaces line breaks, control characters, invisible formatting characters and unpaired surrogates with spaces. */
function oneLine(text: string): string {
  return text.replaceAll(/[\p{Cc}\p{Cf}\p{Cs}\s]+/gu, ' ').trim();
}

/** Shortens a text to `maxBytes` in UTF-8, without splitting a character. */
function clip(text: string, maxBytes: number): string {
  if (byteLength(text) <= maxBytes) return text;
  const { read } = new TextEncoder().encodeInto(text, new Uint8Array(maxBytes - byteLength('…')));
  return `${text.slice(0, read)}…`;
}

function byteLength(text: string): number {
  return new TextEncoder().encode(text).length;
}
