import { ShoalError } from '../../shared/errors.ts';
import { nearest } from '../../shared/text/nearest.ts';
import { type HostConfig, hostConfig, KNOWN_KEYS } from './host-config.ts';
import type { RawFlags } from './raw-flags.ts';
import { FLAG_ALIASES, FLAG_NAMES, FLAG_OPTIONS } from './usage.ts';

const NOT_IN_FILES = ['help', 'version', 'config-file'];

/**
 * Reads the keys of a shoald.yaml, which are shoald's flags without dashes and the keys of daemon.json. Only Shoal uses
 * this file, so an unknown key is an error. Throws `invalid-argument` with the key's line number.
 */
export function yamlHostConfig(
  parsed: unknown,
  path: string,
  lineOf: (key: string) => number,
): HostConfig {
  const fail = (key: string, reason: string) =>
    new ShoalError('invalid-argument', `${path}, line ${lineOf(key)}: ${reason}`);
  if (parsed === null || parsed === undefined) return { settings: {}, ignored: [] };
  if (typeof parsed !== 'object' || Array.isArray(parsed)) throw fail('', 'expected "key: value"');
  const flags: Record<string, RawFlags[string]> = {};
  const flagLines: Record<string, number> = {};
  const others: Record<string, unknown> = {};
  const names = FLAG_NAMES.filter((name) => !NOT_IN_FILES.includes(name));
  for (const [key, value] of Object.entries(parsed)) {
    // Skip a key without a value, which is a placeholder. Do not skip an empty `image-policy`, because ignoring it
    // would allow every image.
    if (value === null && key !== 'image-policy') continue;
    const name = FLAG_ALIASES.get(key) ?? key;
    if (names.includes(name)) {
      if (name in flags)
        throw fail(key, `"${key}" is already set on line ${flagLines[name]}, under its other name`);
      flags[name] = flagValue(name, value, (reason) => fail(key, `"${key}": ${reason}`));
      flagLines[name] = lineOf(key);
    } else if (KNOWN_KEYS.includes(key)) others[key] = value;
    else {
      const suggestion = nearest(key, [...names, ...KNOWN_KEYS]);
      throw fail(
        key,
        `unknown key "${key}"${suggestion === undefined ? '' : `: did you mean "${suggestion}"?`}`,
      );
    }
  }
  return { ...hostConfig(others, true, fail), flags, flagLines };
}

function flagValue(
  key: string,
  value: unknown,
  fail: (reason: string) => ShoalError,
): string | string[] | boolean {
  const { type, multiple } = FLAG_OPTIONS[key as keyof typeof FLAG_OPTIONS] as {
    type: 'boolean' | 'string';
    multiple?: boolean;
  };
  if (type === 'boolean') {
    if (typeof value === 'boolean') return value;
    throw fail('expected true or false');
  }
  if (key === 'ip-forward' && typeof value === 'boolean') return String(value);
  const isText = (each: unknown) => typeof each === 'string' || typeof each === 'number';
  if (isText(value)) return multiple ? [String(value)] : String(value);
  if (multiple && Array.isArray(value) && value.every(isText)) return value.map(String);
  throw fail(multiple ? 'expected a string or a list of strings' : 'expected a text');
}
