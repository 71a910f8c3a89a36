import { NS_PER_SECOND } from '../../../../shared/docker/units.ts';
import { AUTOSCALE_PREFIX } from '../../../../shared/labels/names.ts';

/** Identifies an autoscaling setting by its API field path and by its label key. */
export type SettingPath = readonly [path: string, key: string];

/** Collects the validation errors of an autoscaling spec. Each message starts with the name of the field or label. */
export class AutoscaleErrors {
  readonly problems: string[] = [];
  readonly #nameOf: (where: SettingPath) => string;

  /** Pass the service's labels if the settings came from labels, so that errors name the label. */
  constructor(labels: Readonly<Record<string, string>> | undefined) {
    this.#nameOf = fieldNames(labels);
  }

  add(field: SettingPath, message: string): void {
    this.problems.push(`${this.#nameOf(field)} ${message}`);
  }

  above0(field: SettingPath, value: number): void {
    // The negated comparison also rejects NaN.
    if (!(value > 0 && Number.isFinite(value))) this.add(field, `must be above 0, not ${value}`);
  }

  between(
    field: SettingPath,
    value: number | undefined,
    low: number,
    high: number,
    show: (value: number) => string,
  ): void {
    if (value === undefined || (value >= low && value <= high)) return;
    this.add(field, `must be from ${show(low)} to ${show(high)}, not ${show(value)}`);
  }

  word(field: SettingPath, value: string, allowed: readonly string[]): void {
    if (allowed.includes(value)) return;
    const expected = allowed.filter((one) => one !== '').join(', ');
    this.add(field, `${JSON.stringify(value)} is unknown: expected one of ${expected}`);
  }
}

export const asPercent = (share: number) => `${Math.round(share * 1000) / 10}%`;
export const asSeconds = (lengthNs: number) => `${lengthNs / NS_PER_SECOND}s`;

/** Returns a function that names a setting as the user wrote it, either as a label or as an API field. */
function fieldNames(
  labels: Readonly<Record<string, string>> | undefined,
): (where: SettingPath) => string {
  if (labels === undefined) {
    return ([path]) => (path === '' ? 'Autoscale' : `Autoscale.${path}`);
  }
  const schedules = namesOfSchedules(labels);
  const named = (key: string) =>
    key.replace(
      /^schedule\.(\d+)\./,
      (_, index: string) => `schedule.${schedules[Number(index)]}.`,
    );
  const isAlias = !Object.keys(labels).some((label) => label.startsWith(AUTOSCALE_PREFIX));
  return ([, key]) => {
    if (isAlias) return 'labels: swarm.autoscaler';
    return key === '' ? 'labels: autoscale' : `labels: ${AUTOSCALE_PREFIX}${named(key)}`;
  };
}

/** Returns the schedule names in the order in which the label parser reads them. */
function namesOfSchedules(labels: Readonly<Record<string, string>>): string[] {
  const prefix = `${AUTOSCALE_PREFIX}schedule.`;
  const names = Object.keys(labels)
    .filter((label) => label.startsWith(prefix))
    .map((label) => label.slice(prefix.length).split('.')[0] ?? '');
  return [...new Set(names)].sort();
}
