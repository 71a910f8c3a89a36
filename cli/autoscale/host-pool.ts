import { parseDuration } from '../../shared/docker/duration.ts';
import { UsageError } from '../command-line/arguments.ts';
import { ageText, table } from '../terminal/table.ts';

/** The response of `GET /cluster/hosts`. */
export type HostPoolJson = Readonly<{
  Max: number;
  Min: number;
  Adding: number;
  Note: string;
  GivenUp: number;
  Hosts: readonly Readonly<{
    Name: string;
    State: string;
    Since: string;
    NodeID: string;
    Reason: string;
    Error: string;
  }>[];
}>;

const NUMBERS = { max: 'Max', min: 'Min', adding: 'Adding' } as const;
const TIMES = {
  pending: 'Pending',
  'join-within': 'JoinWithin',
  idle: 'Idle',
  'cool-down': 'CoolDown',
} as const;
const NS_PER_MS = 1e6;

/** Converts the flags of `node autoscale` to the body of the API request. */
export function hostSettings(
  flags: Readonly<Record<string, string | boolean | readonly string[] | undefined>>,
): Record<string, number | boolean> {
  const settings: Record<string, number | boolean> = {};
  for (const [flag, field] of Object.entries(NUMBERS)) {
    const text = flags[flag];
    if (text === undefined) continue;
    if (!/^\d{1,6}$/.test(String(text))) {
      throw new UsageError(`invalid --${flag} "${text}": expected a number, for example 3`);
    }
    settings[field] = Number(text);
  }
  for (const [flag, field] of Object.entries(TIMES)) {
    const text = flags[flag];
    if (text === undefined) continue;
    const lengthMs = parseDuration(String(text));
    if (lengthMs === undefined) {
      throw new UsageError(`invalid --${flag} "${text}": expected a duration, for example 90s`);
    }
    settings[field] = Math.round(lengthMs * NS_PER_MS);
  }
  const { pack } = flags;
  if (pack !== undefined) {
    if (pack !== 'yes' && pack !== 'no') {
      throw new UsageError(`invalid --pack "${pack}": expected yes or no`);
    }
    settings.Pack = pack === 'yes';
  }
  return settings;
}

export function hostPoolText(pool: HostPoolJson, nowMs: number): string {
  const { Max, Min, Adding, Note, GivenUp, Hosts } = pool;
  if (Max === 0 && Hosts.length === 0) {
    return 'node autoscaling is disabled: to enable it, set --max, and set host-program in the shoald.yaml of each manager\n';
  }
  const lines = [
    `${Hosts.length} provisioned hosts (min ${Min}, max ${Max}, up to ${Adding} provisioned at a time)`,
  ];
  if (Note !== '') lines.push(Note);
  if (GivenUp > 0) lines.push(`${GivenUp} hosts were abandoned because they did not join in time`);
  const rows = Hosts.map(({ Name, State, Since, NodeID, Reason, Error: error }) => [
    Name,
    State,
    ageText(nowMs - Date.parse(Since)),
    NodeID,
    error === '' ? Reason : `${Reason}; the host provisioning program failed: ${error}`,
  ]);
  const hosts =
    rows.length === 0 ? '' : `\n${table(['HOST', 'STATE', 'FOR', 'NODE', 'WHY'], rows)}`;
  return `${lines.join('\n')}\n${hosts}`;
}
