import type { AutoscaleSpec } from '../../../../shared/gen/shoal/v1/autoscale.ts';
import type { Settings } from '../../../../shared/model/autoscale/settings.ts';
import { settingsOf } from '../../../../shared/model/autoscale/settings-of.ts';

/**
 * Returns an autoscaling spec as key-value settings, after applying `set` and `unset`. Unsetting a key such as `up` or
 * `redis-list.mails` also removes the keys under it, and `*` removes all keys. If autoscaling was off, it is turned
 * back on unless `set` includes `mode`.
 */
export function changedSettings(
  spec: AutoscaleSpec | undefined,
  set: Settings,
  unset: readonly string[],
): Record<string, string> {
  const settings = spec === undefined ? {} : settingsOf(spec);
  if (unset.includes('*')) return { ...set };
  if (settings.mode === 'off') delete settings.mode;
  // Setting `tolerance` replaces both `tolerance.up` and `tolerance.down`.
  const gone = Object.hasOwn(set, 'tolerance') ? [...unset, 'tolerance'] : unset;
  for (const key of Object.keys(settings)) {
    if (gone.some((prefix) => key === prefix || key.startsWith(`${prefix}.`))) delete settings[key];
  }
  return { ...settings, ...set };
}
