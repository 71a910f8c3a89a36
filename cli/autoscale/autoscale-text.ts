import type {
  AutoscalingJson,
  ReadingJson,
  ScaleRecordJson,
} from '../../shared/docker/api/extensions.ts';
import { formatBinarySize } from '../../shared/docker/size.ts';
import { LIBRARY_NAMES } from '../../shared/model/autoscale/job-queues.ts';
import { METRIC_KEYS } from '../../shared/model/autoscale/keys.ts';
import { SOURCES } from '../../shared/model/autoscale/sources.ts';
import { table } from '../terminal/table.ts';

/**
 * The autoscaling settings in effect. They determine display units: if a target is a percentage, so are its readings.
 */
type Effective = Readonly<Record<string, string>>;

/** Formats the output of `service autoscale NAME`: the current status, and the declared and default settings. */
export function autoscaleText(state: AutoscalingJson): string {
  const { Settings: settings, Effective: effective } = state;
  if (settings === undefined || effective === undefined) {
    return `${state.ServiceName} is not autoscaled: ${countOf(state)}.\nTo enable autoscaling, set autoscale.* labels on the service (deploy.labels in a Compose file), or run:\nshoal service autoscale ${state.ServiceName} --max 10 --cpu 70%\n`;
  }
  const declared = new Set(Object.keys(settings));
  const exempt = exemptionsOf(state);
  const noteOf = (key: string) => {
    if (declared.has(key) || declared.has(key.split('.')[0] ?? '')) return '';
    return key === 'up.policies' && exempt ? `default, except for ${exempt.text}` : 'default';
  };
  const rows = Object.entries(effective).map(([key, value]) => [key, value, noteOf(key)]);
  return `${headline(state)}\n${nowLine(state)}\n\n${table(['SETTING', 'VALUE', ''], rows)}`;
}

/** Formats the output of `service explain NAME`: the reason for the current replica count, and the decision history. */
export function explainText(state: AutoscalingJson): string {
  const { Effective: effective, Last: last } = state;
  if (effective === undefined) {
    const before =
      state.Records.length === 0 ? '' : `\nEarlier decisions:\n${historyText(state.Records)}`;
    return `${autoscaleText(state)}${before}`;
  }
  const parts = [headline(state), nowLine(state)];
  if (last !== undefined) {
    const { headings, rows } = readingRows(last.Metrics, effective);
    if (rows.length > 0) parts.push('', table(headings, rows).trimEnd());
    parts.push(
      '',
      `Proposed replicas: ${last.Proposed}, ${last.Stabilized} after stabilization, ${last.Limited} after rate limits and min/max${last.Held ? ' (held: not applied)' : ''}.`,
    );
  }
  const up = rulesText(effective, 'up', exemptionsOf(state));
  parts.push(`Up: ${up}. Down: ${rulesText(effective, 'down')}.`, '');
  if (state.Capacity !== undefined) parts.push(capacityText(state.Capacity, effective), '');
  if (state.Forecast !== undefined)
    parts.push('Forecast:', ...state.Forecast.Messages.map((message) => `  ${message}`), '');
  parts.push(
    state.Records.length === 0
      ? 'No decisions have been recorded yet.'
      : historyText(state.Records),
  );
  return `${parts.join('\n').trimEnd()}\n`;
}

function capacityText(
  { TaskRate, PeakRate, PeakAt }: NonNullable<AutoscalingJson['Capacity']>,
  effective: Effective,
): string {
  const max = Number(effective.max);
  const about = (rate: number) => Number(rate.toPrecision(2));
  const total = `${max} ${max === 1 ? 'task' : 'tasks'} can serve about ${about(max * TaskRate)} requests per second`;
  const peak = `The recent peak was ${about(PeakRate)}, at ${dayAndTimeOf(PeakAt)}`;
  return `Capacity: ${total} (${about(TaskRate)} each), unless a dependency limits them. ${peak}.`;
}

/** Formats the output of `service autoscale NAME --replay`, which compares each recorded decision with its replay. */
export function replayText({ ServiceName: name, Records: records }: AutoscalingJson): string {
  const rows = records.map((record) => [
    dayAndTimeOf(record.At),
    `${record.From} -> ${record.To}`,
    record.Reason,
    outcome(record),
  ]);
  const same = records.filter(({ Replay }) => Replay?.Again && Replay.Differs.length === 0).length;
  const without = records.filter(({ Replay }) => Replay?.Again === undefined).length;
  const other = records.length - same - without;
  const sum = `${name}: ${records.length} decisions replayed: ${same} identical, ${other} different, ${without} without recorded input.`;
  return records.length === 0
    ? `${name}: no decisions have been recorded yet.\n`
    : `${table(['TIME', 'COUNT', 'REASON', 'AGAIN'], rows)}\n${sum}\n`;
}

function outcome({ Replay: replay }: ScaleRecordJson): string {
  if (replay?.Again === undefined) return 'input not recorded';
  if (replay.Differs.length === 0) return 'same';
  const { To, Reason } = replay.Again;
  return `differs in ${replay.Differs.join(', ')}: ${To}, ${Reason}`;
}

/** Formats the output of `top`, which lists each autoscaled service with its load and target. */
export function topText(states: readonly AutoscalingJson[]): string {
  if (states.length === 0) {
    return 'No services are autoscaled.\nTo enable autoscaling, set autoscale.* labels on a service (deploy.labels in a Compose file), or run:\nshoal service autoscale NAME --max 10 --cpu 70%\n';
  }
  const rows = [...states]
    .sort((a, b) => a.ServiceName.localeCompare(b.ServiceName))
    .map((state) => {
      const effective = state.Effective ?? {};
      const reading = highestReading(state.Last?.Metrics ?? []);
      return [
        state.ServiceName,
        `${state.ReadyTasks}/${state.Replicas}`,
        `${effective.min ?? '?'}-${effective.max ?? '?'}`,
        reading === undefined ? '-' : loadText(reading, sharedBy(reading, state), effective),
        reading?.Value === undefined
          ? ''
          : bar(reading.Value / (reading.Target * sharedBy(reading, state))),
        `${state.Last?.Reason ?? 'no decision yet'}${notAppliedNote(state)}`,
      ];
    });
  return table(['SERVICE', 'READY', 'RANGE', 'LOAD', 'OF TARGET', 'REASON'], rows);
}

/**
 * Returns a note if the autoscaler's decision was not applied, because the replica count was set manually or the mode
 * is `recommend`.
 */
function notAppliedNote({
  SetByHand: isManual,
  Effective: effective,
  Last: last,
}: AutoscalingJson): string {
  if (isManual) return ' (set manually)';
  const hasRecommendation =
    effective?.mode === 'recommend' && last !== undefined && last.To !== last.From;
  return hasRecommendation ? ` (recommends ${last.To})` : '';
}

// Functions that format individual lines and table cells of the autoscaling commands' output.

function headline(state: AutoscalingJson): string {
  const { min = '?', max = '?', mode = 'active' } = state.Effective ?? {};
  const manualNote = state.SetByHand ? ', set manually' : '';
  const only = mode === 'recommend' ? ', recommendations only' : '';
  return `${state.ServiceName}: ${countOf(state)} (${state.ReadyTasks} ready), between ${min} and ${max}${only}${manualNote}`;
}

function countOf({ Replicas: count }: AutoscalingJson): string {
  return count === 1 ? '1 replica' : `${count} replicas`;
}

function nowLine({ Last: last }: AutoscalingJson): string {
  if (last === undefined) return 'Now: no decision yet.';
  const change = last.From === last.To ? '' : ` (${last.From} -> ${last.To})`;
  return `Now (${timeOf(last.At)}): ${last.Reason}${change}: ${last.Message}`;
}

function readingRows(readings: readonly ReadingJson[], effective: Effective) {
  return {
    headings: [
      'METRIC',
      'VALUE',
      'TARGET',
      'RATIO',
      'TASKS',
      'MISSING',
      'NOT READY',
      'ASKS FOR',
      '',
    ],
    rows: readings.map((reading) => [
      reading.Name,
      quantity(reading.Value, reading.Name, effective),
      quantity(reading.Target, reading.Name, effective),
      reading.Ratio === undefined ? '-' : reading.Ratio.toFixed(2),
      String(reading.Counted),
      String(reading.Missing),
      String(reading.NotReady),
      reading.Proposal === undefined ? '-' : String(reading.Proposal),
      reading.Error ?? '',
    ]),
  };
}

function historyText(records: readonly ScaleRecordJson[]): string {
  const rows = records.map((record) => [
    dayAndTimeOf(record.At),
    record.From === record.To ? String(record.To) : `${record.From} -> ${record.To}`,
    `${record.Reason}${record.Held ? ' (held)' : ''}`,
    record.Message,
  ]);
  return table(['TIME', 'COUNT', 'REASON', 'WHY'], rows);
}

/** The proposals that the default rate policies do not limit. `isComplete` is set if they never limit any metric of the service. */
type Exemptions = Readonly<{ text: string; isComplete: boolean }>;

/** Returns the exemptions from `up.policies`. Policies that the user has set have none. */
function exemptionsOf({
  Settings: settings = {},
  Effective: effective = {},
}: AutoscalingJson): Exemptions | undefined {
  if ('up.policies' in settings || (settings['up.select'] ?? 'max') !== 'max') return undefined;
  const prefixes = new Set(Object.keys(effective).map((key) => key.split('.')[0]));
  const metrics = [...METRIC_KEYS, ...SOURCES.map(({ key }) => key)].filter((kind) =>
    prefixes.has(kind),
  );
  const queues = LIBRARY_NAMES.filter((kind) => prefixes.has(kind));
  const isRouted = prefixes.has('latency') || prefixes.has('concurrency');
  const text = [
    ...(queues.length > 0 ? ['job queues'] : []),
    ...(isRouted ? ['a count based on measured capacity'] : []),
  ].join(' and ');
  return text === '' ? undefined : { text, isComplete: queues.length === metrics.length };
}

function rulesText(effective: Effective, direction: 'up' | 'down', exempt?: Exemptions): string {
  const select = effective[`${direction}.select`];
  if (select === 'disabled') return 'never';
  const stabilized = `stabilized over ${effective[`${direction}.stabilize`] ?? '0s'}`;
  if (exempt?.isComplete) return `no rate limit for ${exempt.text}, ${stabilized}`;
  const policies = (effective[`${direction}.policies`] ?? '').split(',');
  const choice = select === 'min' && policies.length > 1 ? ' (whichever is less)' : '';
  const exception = exempt ? ` (except for ${exempt.text})` : '';
  return `at most ${policies.join(' or ')}${choice}${exception}, ${stabilized}`;
}

/** Returns the reading with the highest ratio of load to target, which determines the replica count. */
function highestReading(readings: readonly ReadingJson[]): ReadingJson | undefined {
  return [...readings].sort((a, b) => (b.Ratio ?? -1) - (a.Ratio ?? -1))[0];
}

/**
 * Returns the number of replicas among which a metric's value is divided. That is 1 for a per-task metric, and
 * otherwise the service's replica count.
 */
function sharedBy({ Counted: counted }: ReadingJson, { Last: last }: AutoscalingJson): number {
  return counted > 0 ? 1 : Math.max(1, last?.From ?? 1);
}

const LOAD_CELLS = 40;

function loadText(reading: ReadingJson, shares: number, effective: Effective): string {
  if (reading.Value === undefined) {
    const text = `${reading.Name}: ${reading.Error ?? 'no samples'}`;
    return text.length <= LOAD_CELLS ? text : `${text.slice(0, LOAD_CELLS - 1)}…`;
  }
  const [value, target] = [reading.Value, reading.Target * shares].map((one) =>
    quantity(one, reading.Name, effective),
  );
  return `${reading.Name} ${value} of ${target}`;
}

const BAR_CELLS = 10;

/**
 * Draws a service's load as a ten-cell bar that is full at the metric's target. Load above the target shows only in the
 * percentage.
 */
function bar(ratio: number): string {
  const full = Math.min(BAR_CELLS, Math.round(ratio * BAR_CELLS));
  return `${'#'.repeat(full)}${'.'.repeat(BAR_CELLS - full)} ${Math.round(ratio * 100)}%`;
}

/** Formats a metric value in the unit in which its target is declared. */
export function quantity(value: number | undefined, name: string, effective: Effective): string {
  if (value === undefined) return '-';
  if (effective[name]?.endsWith('%')) return `${round(value * 100)}%`;
  switch (name) {
    case 'memory':
      return formatBinarySize(value);
    case 'network':
      return `${formatBinarySize(value)}/s`;
    case 'requests':
    case 'connections':
      return `${round(value)}/s`;
    case 'latency':
      return `${round(value)}ms`;
    case 'cpu':
      return `${Math.round(value * 1000) / 1000} cores`;
    default:
      return String(round(value));
  }
}

const round = (value: number) => Math.round(value * 10) / 10;

/** Returns the time of day in UTC, as in the managers' messages. */
function timeOf(at: string): string {
  return at.slice(11, 19);
}

/** Returns the date and time. The decision history can span days, or longer if autoscaling was turned off. */
function dayAndTimeOf(at: string): string {
  return `${at.slice(0, 10)} ${timeOf(at)}`;
}
