import {
  MAX_RECOMMENDED_SERVICES,
  type PercentilesJson,
  type RecommendationJson,
  type TaskResourcesJson,
} from '../../shared/docker/api/advice.ts';
import type { ServiceJson } from '../../shared/docker/api/swarm.ts';
import { formatBinarySize, formatExactSize } from '../../shared/docker/size.ts';
import { NANO_CPUS_PER_CPU } from '../../shared/docker/units.ts';
import { printable } from '../../shared/text/text.ts';
import type { Output } from '../autoscale/autoscale.ts';
import { type Engine, isNotFound } from '../engine/io/engine.ts';
import { ageText, table } from '../terminal/table.ts';

const SETTINGS = [
  { title: 'CPU reservation', flag: '--reserve-cpu', kind: 'Reservations', key: 'cpus' },
  { title: 'CPU limit', flag: '--limit-cpu', kind: 'Limits', key: 'cpus' },
  { title: 'Memory reservation', flag: '--reserve-memory', kind: 'Reservations', key: 'memory' },
  { title: 'Memory limit', flag: '--limit-memory', kind: 'Limits', key: 'memory' },
] as const;
type Setting = (typeof SETTINGS)[number];

const MAX_MISSING_NODES = 10;

const CONFIDENCE: Readonly<Record<RecommendationJson['Confidence'], string>> = {
  none: 'not enough data yet (at least 3 minutes of usage are needed)',
  low: 'low confidence (too little data to cover a daily peak)',
  medium: 'medium confidence (the data may not cover a weekly peak)',
  high: 'high confidence',
};

/** Implements `service recommend`. Without names, it covers all services that the user can read. */
export async function serviceRecommend(engine: Engine, names: readonly string[]): Promise<Output> {
  const services = names.length > 0 ? names : await allServices(engine);
  const found: RecommendationJson[] = [];
  for (let at = 0; at < services.length; at += MAX_RECOMMENDED_SERVICES) {
    const batch = services.slice(at, at + MAX_RECOMMENDED_SERVICES);
    found.push(...(await (names.length > 0 ? request : requestExisting)(engine, batch)));
  }
  return {
    json: found.map((one) => ({ ...one, Command: commandOf(one), Compose: composeOf(one) })),
    text: found.length === 0 ? 'no services\n' : found.map(recommendationText).join('\n'),
  };
}

function request(engine: Engine, names: readonly string[]): Promise<RecommendationJson[]> {
  const query = names.map((name) => `service=${encodeURIComponent(name)}`).join('&');
  return engine.get<RecommendationJson[]>(`/recommendations?${query}`);
}

/** Like `request`, but omits the services that have been removed since they were listed. */
async function requestExisting(
  engine: Engine,
  names: readonly string[],
): Promise<RecommendationJson[]> {
  try {
    return await request(engine, names);
  } catch (error) {
    if (!isNotFound(error)) throw error;
    if (names.length === 1) return [];
    return (await Promise.all(names.map((name) => requestExisting(engine, [name])))).flat();
  }
}

async function allServices(engine: Engine): Promise<string[]> {
  const services = await engine.get<ServiceJson[]>('/services');
  return services.map(({ Spec }) => Spec.Name).sort();
}

export function recommendationText(one: RecommendationJson): string {
  const { ServiceName, Confidence, Current, Recommended, Notes } = one;
  const parts = [[`${ServiceName}: ${CONFIDENCE[Confidence]}`, ...evidenceLines(one)]];
  const usage = usageRows(one.Evidence);
  if (usage.length > 0) parts.push(rowsOf(['PER TASK', 'P50', 'P90', 'P99', 'PEAK'], usage));
  if (Confidence !== 'none') {
    const rows = SETTINGS.map((setting) => [
      setting.title,
      settingText(Current, setting) ?? 'none',
      settingText(Recommended, setting) ?? 'not enough data yet',
    ]);
    parts.push(rowsOf(['SETTING', 'CURRENT', 'RECOMMENDED'], rows));
    if (Notes.length > 0) parts.push(Notes.map((note) => `Note: ${note}`));
    parts.push(applyLines(one));
  }
  return `${parts.map((lines) => lines.map(printable).join('\n')).join('\n\n')}\n`;
}

function rowsOf(headings: readonly string[], rows: readonly (readonly string[])[]): string[] {
  return table(headings, rows).trimEnd().split('\n');
}

function evidenceLines({ Evidence, Nodes }: RecommendationJson): string[] {
  const { From, To = '', Samples, Throttled, OOMKills } = Evidence;
  const { Reporting, Skipped, Missing } = Nodes;
  const observed =
    From === undefined
      ? 'No usage has been recorded.'
      : `Observed for ${ageText(Date.parse(To) - Date.parse(From))} until ${To.slice(0, 16).replace('T', ' ')} UTC: ${counted(Samples, 'sample')} from ${counted(Reporting, 'node')}.`;
  const throttling =
    Throttled === undefined ? '' : ` CPU throttled in ${Math.round(Throttled * 100)}% of periods.`;
  const more = Missing.length - MAX_MISSING_NODES;
  return [
    observed,
    `OOM kills: ${OOMKills}.${throttling}`,
    ...Missing.slice(0, MAX_MISSING_NODES).map(
      ({ Hostname, Reason }) => `No data from ${Hostname}: ${Reason}`,
    ),
    ...(more > 0 ? [`No data from ${counted(more, 'more node')}.`] : []),
    ...(Skipped > 0 ? [`The sample omits ${counted(Skipped, 'node')} of the service.`] : []),
  ];
}

function usageRows({ CPU, Memory }: RecommendationJson['Evidence']): string[][] {
  const row = (title: string, usage: PercentilesJson | undefined, text: (n: number) => string) =>
    usage === undefined
      ? []
      : [[title, ...[usage.P50, usage.P90, usage.P99, usage.Peak].map(text)]];
  return [
    ...row('CPU (cores)', CPU, (cores) => cores.toFixed(3)),
    ...row('Memory', Memory, (bytes) => formatBinarySize(bytes)),
  ];
}

function applyLines(one: RecommendationJson): string[] {
  const command = commandOf(one);
  if (command === undefined) return ['The current settings match the recommendation.'];
  const compose = (composeOf(one) ?? '').trimEnd().split('\n');
  return [
    'To apply it with a rolling update, run:',
    `  ${command}`,
    'Or set it in the Compose file:',
    ...compose.map((line) => `  ${line}`),
  ];
}

/** Returns the command that applies a recommendation, or undefined if it would change nothing. */
function commandOf({ ServiceName, Current, Recommended }: RecommendationJson): string | undefined {
  const flags = SETTINGS.flatMap((setting) => {
    const value = settingText(Recommended, setting);
    const isChanged = value !== undefined && value !== settingText(Current, setting);
    return isChanged ? [setting.flag, value] : [];
  });
  return flags.length === 0 ? undefined : `docker service update ${flags.join(' ')} ${ServiceName}`;
}

/** Returns the service's `resources` in Compose syntax. A setting without a recommendation keeps its current value. */
function composeOf(one: RecommendationJson): string | undefined {
  if (one.Confidence === 'none') return undefined;
  const mapping = (kind: Setting['kind']) => {
    const entries = SETTINGS.filter((setting) => setting.kind === kind).flatMap((setting) => {
      const value = settingText(one.Recommended, setting) ?? settingText(one.Current, setting);
      return value === undefined ? [] : `${setting.key}: "${value}"`;
    });
    return `        ${kind.toLowerCase()}: {${entries.join(', ')}}\n`;
  };
  // Quote a name that YAML could read as a number.
  const name = one.ComposeService.replace(/^\d.*/, '"$&"');
  return `services:\n  ${name}:\n    deploy:\n      resources:\n${mapping('Reservations')}${mapping('Limits')}`;
}

function settingText(resources: TaskResourcesJson, { kind, key }: Setting): string | undefined {
  const { NanoCPUs, MemoryBytes } = resources[kind];
  if (key === 'cpus') return NanoCPUs ? String(NanoCPUs / NANO_CPUS_PER_CPU) : undefined;
  return MemoryBytes ? formatExactSize(MemoryBytes, ['', 'K', 'M', 'G']) : undefined;
}

function counted(count: number, noun: string): string {
  return `${count} ${noun}${count === 1 ? '' : 's'}`;
}
