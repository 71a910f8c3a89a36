import { leavesOf } from '../../shared/model/autoscale/keys.ts';
import { SOURCES } from '../../shared/model/autoscale/sources.ts';

/**
 * Keys of a metric source. Queries can contain commas, so a comma ends a value only if one of these keys follows it.
 */
const SOURCE_KEYS = ['name', ...new Set(SOURCES.flatMap(leavesOf))];
/** A comma inside braces separates the labels of a Prometheus query, whatever their names are. */
const SEPARATOR = new RegExp(`,(?=(?:${SOURCE_KEYS.join('|')})=)(?![^{}]*})`);

/** Parses a list such as `address=redis:6379,key=jobs`. Throws an Error that names the flag. */
export function readFlagList(flag: string, text: string): Record<string, string> {
  const entries: Record<string, string> = {};
  for (const part of text.split(SEPARATOR)) {
    const [, key, value] = /^([a-z-]+)=(.*)$/s.exec(part) ?? [];
    if (key === undefined || value === undefined) {
      throw new Error(
        `invalid --${flag} "${text}": expected KEY=VALUE,KEY=VALUE... with the keys ${SOURCE_KEYS.join(', ')}`,
      );
    }
    if (Object.hasOwn(entries, key)) throw new Error(`--${flag}: duplicate key "${key}"`);
    entries[key] = value;
  }
  return entries;
}
