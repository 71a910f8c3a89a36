import type { AutoscaleSpec } from '../../gen/shoal/v1/autoscale.ts';
import type { ServiceSpec } from '../../gen/shoal/v1/objects.ts';
import {
  AUTOSCALE_PREFIX,
  SWARM_AUTOSCALER_LABEL,
  SWARM_AUTOSCALER_MAXIMUM_LABEL,
  SWARM_AUTOSCALER_MINIMUM_LABEL,
} from '../../labels/names.ts';
import { parseSettings, type Settings } from './settings.ts';

const ALIAS_SETTINGS: Readonly<Record<string, string>> = {
  [SWARM_AUTOSCALER_MINIMUM_LABEL]: 'min',
  [SWARM_AUTOSCALER_MAXIMUM_LABEL]: 'max',
};
/**
 * The CPU target of a service that uses the `swarm.autoscaler` labels of third-party autoscaling scripts. Those scripts
 * add a task above 85% and remove one below 25%, which no single target reproduces.
 */
const ALIAS_CPU = '70%';

type Labels = Readonly<Record<string, string>>;

export type LabelsResult =
  | Readonly<{ ok: true; spec: AutoscaleSpec; warnings: readonly string[] }>
  /** The labels are invalid. Each error message names the label that it is about. */
  | Readonly<{ ok: false; errors: readonly string[] }>;

/**
 * Parses the autoscaling labels, or returns undefined if there are none. Any `autoscale.*` label enables autoscaling,
 * unless `autoscale.enable=false` is set.
 */
export function parseAutoscaleLabels(labels: Labels): LabelsResult | undefined {
  const own = Object.keys(labels).filter((label) => label.startsWith(AUTOSCALE_PREFIX));
  if (own.length > 0) {
    const pick = (label: string) => [label.slice(AUTOSCALE_PREFIX.length), labels[label] ?? ''];
    return read(Object.fromEntries(own.map(pick)), (key) => `${AUTOSCALE_PREFIX}${key}`, []);
  }
  if (labels[SWARM_AUTOSCALER_LABEL] !== 'true') return undefined;
  const settings: Record<string, string> = { min: '1', cpu: ALIAS_CPU };
  for (const [label, key] of Object.entries(ALIAS_SETTINGS)) {
    const value = labels[label];
    if (value !== undefined) settings[key] = value;
  }
  const label = (key: string) =>
    Object.keys(ALIAS_SETTINGS).find((alias) => ALIAS_SETTINGS[alias] === key) ??
    SWARM_AUTOSCALER_LABEL;
  return read(settings, label, [
    `${SWARM_AUTOSCALER_LABEL}=true is interpreted as autoscale.cpu=${ALIAS_CPU}: the replica count tracks the mean CPU usage of the tasks, instead of adding one replica above 85 % and removing one below 25 %; set autoscale.* labels to change this`,
  ]);
}

function read(
  settings: Settings,
  label: (key: string) => string,
  warnings: readonly string[],
): LabelsResult {
  const result = parseSettings(settings);
  if (result.ok) return { ok: true, spec: result.spec, warnings };
  return {
    ok: false,
    errors: result.errors.map(
      ({ key, message, meant }) =>
        `${label(key)} ${message}${meant === undefined ? '' : `: did you mean ${AUTOSCALE_PREFIX}${meant}?`}`,
    ),
  };
}

/** A cache of parsed labels. Stored objects are immutable, and each one is queried every second. */
const cache = new WeakMap<Labels, AutoscaleSpec | undefined>();

export function specInLabels(labels: Labels): AutoscaleSpec | undefined {
  if (cache.has(labels)) return cache.get(labels);
  const result = parseAutoscaleLabels(labels);
  const spec = result?.ok === true ? result.spec : undefined;
  cache.set(labels, spec);
  return spec;
}

/**
 * Returns the autoscaling spec from the service spec, or else from its labels. Returns undefined if autoscaling is not
 * configured, is off, or the service is not replicated. Never throws. Invalid labels are rejected when the service is
 * created or updated, and are ignored here.
 */
export function effectiveAutoscale(spec: ServiceSpec): AutoscaleSpec | undefined {
  if (spec.mode !== undefined && spec.mode.$case !== 'replicated') return undefined;
  const declared = spec.autoscale ?? specInLabels(spec.labels);
  return declared === undefined || declared.mode === 'off' ? undefined : declared;
}

/** Reports whether the autoscaler controls the replica count, which is not the case in `recommend` mode. */
export function followsLoad(spec: ServiceSpec): boolean {
  const scaled = effectiveAutoscale(spec);
  return scaled !== undefined && scaled.mode !== 'recommend';
}
