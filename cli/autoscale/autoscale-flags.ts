import { isLibraryKind } from '../../shared/model/autoscale/job-queues.ts';
import { SOURCES, type SourceKey } from '../../shared/model/autoscale/sources.ts';
import { readFlagList } from './flag-list.ts';

/** Flags of `service autoscale` that set one setting each: `--up-stabilize` sets `up.stabilize`. */
export const SETTING_FLAGS = {
  min: 'min',
  max: 'max',
  mode: 'mode',
  cpu: 'cpu',
  memory: 'memory',
  pids: 'pids',
  requests: 'requests',
  connections: 'connections',
  concurrency: 'concurrency',
  latency: 'latency',
  'latency-percentile': 'latency.percentile',
  tolerance: 'tolerance',
  forecast: 'forecast',
  warmup: 'warmup',
  'up-stabilize': 'up.stabilize',
  'up-policies': 'up.policies',
  'up-select': 'up.select',
  'down-stabilize': 'down.stabilize',
  'down-policies': 'down.policies',
  'down-select': 'down.select',
  'fast-window': 'fast.window',
  'fast-threshold': 'fast.threshold',
  'cooldown-to-zero': 'cooldown-to-zero',
} as const;

/**
 * Flags for external metric sources. Each takes several settings, such as `address=redis:6379,key=jobs,per-replica=5`.
 * The job libraries are listed first, because they count their jobs better than the general sources do.
 */
export const SOURCE_FLAGS = Object.fromEntries(
  SOURCES.toSorted((a, b) => Number(isLibraryKind(b)) - Number(isLibraryKind(a))).map(
    ({ key, about, example }) => [
      key,
      {
        value: 'SETTINGS',
        many: true,
        about: `Scale on ${about}, for example ${example},per-replica=5`,
      },
    ],
  ),
) as Readonly<Record<SourceKey, Readonly<{ value: string; many: true; about: string }>>>;

export type AutoscaleFlags = Readonly<
  Partial<Record<keyof typeof SETTING_FLAGS, string>> &
    Partial<Record<SourceKey, readonly string[]>> & {
      network?: readonly string[];
      set?: readonly string[];
      unset?: readonly string[];
      off?: boolean;
    }
>;

/** The body of `POST /services/{id}/autoscale`. */
export type SettingsChange = Readonly<{
  Set: Readonly<Record<string, string>>;
  Unset: readonly string[];
}>;

/**
 * Converts the flags to a settings change, or returns undefined if they change nothing. Throws an Error that names a
 * malformed flag. The managers validate the values.
 */
export function settingsChange(flags: AutoscaleFlags): SettingsChange | undefined {
  const changed: Record<string, string> = {};
  for (const [flag, key] of Object.entries(SETTING_FLAGS)) {
    const value = flags[flag as keyof typeof SETTING_FLAGS];
    if (value !== undefined) changed[key] = value;
  }
  const network = flags.network?.at(-1);
  if (network !== undefined) changed.network = network;
  for (const { key: kind } of SOURCES) {
    for (const text of flags[kind] ?? []) {
      const { name = '', ...leaves } = readFlagList(kind, text);
      const at = name === '' ? kind : `${kind}.${name}`;
      for (const [leaf, value] of Object.entries(leaves)) {
        if (Object.hasOwn(changed, `${at}.${leaf}`)) {
          throw new Error(
            `--${kind}: duplicate key "${leaf}": to use several sources, give each a name=...`,
          );
        }
        changed[`${at}.${leaf}`] = value;
      }
    }
  }
  for (const pair of flags.set ?? []) {
    const [, key, value] = /^(?:autoscale\.)?([^=]+)=(.*)$/s.exec(pair) ?? [];
    if (key === undefined || value === undefined) {
      throw new Error(`invalid --set "${pair}": expected KEY=VALUE, for example up.stabilize=30s`);
    }
    changed[key] = value;
  }
  if (flags.off === true) changed.mode = 'off';
  const unset = (flags.unset ?? []).map((key) => key.replace(/^autoscale\./, ''));
  if (Object.keys(changed).length === 0 && unset.length === 0) return undefined;
  return { Set: changed, Unset: unset };
}
