import type { StringMap } from '../../shared/docker/api/common.ts';

/** Invalid command-line usage. The CLI exits with code 2. */
export class UsageError extends Error {}

/** An unknown command or flag. The message already suggests a fix, so the CLI does not add a pointer to `--help`. */
export class UnknownWordError extends UsageError {}

export function oneArgument(rest: readonly string[], what: string): string {
  const [only, ...more] = rest;
  if (only === undefined || more.length > 0)
    throw new UsageError(`this command requires exactly one argument: ${what}`);
  return only;
}

/** Returns true for `--NAME`, false for `--no-NAME`, and undefined without either flag. */
export function switchOf<Name extends string>(
  flags: Readonly<Partial<Record<NoInfer<Name> | `no-${NoInfer<Name>}`, boolean | undefined>>>,
  name: Name,
): boolean | undefined {
  const [isOn, isOff] = [flags[name], flags[`no-${name}`]];
  if (isOn && isOff) throw new UsageError(`--${name} cannot be combined with --no-${name}`);
  return isOn || isOff ? Boolean(isOn) : undefined;
}

export function requireArguments(rest: readonly string[], what: string): readonly string[] {
  if (rest.length === 0)
    throw new UsageError(`this command requires at least one argument: ${what}`);
  return rest;
}

/** Parses the value of a flag as a positive integer. Returns 0 if the flag is absent. */
export function positiveInteger(flag: string, text: string | undefined): number {
  if (text === undefined) return 0;
  if (!/^[1-9]\d{0,4}$/.test(text))
    throw new UsageError(`invalid ${flag} "${text}": expected a positive integer`);
  return Number(text);
}

/** Parses `KEY=VALUE` arguments. A missing value is empty. */
export function pairsOf(flag: string, texts: readonly string[] = []): StringMap {
  return Object.fromEntries(
    texts.map((text) => {
      const [key = '', ...value] = text.split('=');
      if (key === '') throw new UsageError(`invalid ${flag} "${text}": expected KEY=VALUE`);
      return [key, value.join('=')];
    }),
  );
}

/** Returns `--filter` values as the encoded query parameter `filters`. */
export function filtersOf(pairs: readonly string[], expected: string): string {
  const filters = new Map<string, string[]>();
  for (const pair of pairs) {
    const [, key, value] = /^([^=]+)=(.+)$/.exec(pair) ?? [];
    if (key === undefined || value === undefined) {
      throw new UsageError(`invalid --filter "${pair}": expected ${expected}`);
    }
    filters.set(key, [...(filters.get(key) ?? []), value]);
  }
  return encodeURIComponent(JSON.stringify(Object.fromEntries(filters)));
}
