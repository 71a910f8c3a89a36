/** Invalid command-line usage. The CLI exits with code 2. */
export class UsageError extends Error {}

/** An unknown flag. The message already suggests a fix, so the CLI does not add a pointer to `--help`. */
export class UnknownFlagError extends UsageError {}

export function oneArgument(rest: readonly string[], what: string): string {
  const [only, ...more] = rest;
  if (only === undefined || more.length > 0)
    throw new UsageError(`this command requires exactly one argument: ${what}`);
  return only;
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
