/**
 * Parses `KEY=VALUE` lines as `docker service create --env-file` does. `#` starts a comment line, and quotes are kept.
 * A bare KEY takes its value from the environment, or is omitted if it is unset. Throws an Error that names the invalid
 * line.
 */
export function envOfFile(
  text: string,
  environment: Readonly<Record<string, string | undefined>>,
): string[] {
  return envLinesOf(text, environment).map(({ entry }) => entry);
}

/** Like `envOfFile`, with the line number of each entry. */
export function envLinesOf(
  text: string,
  environment: Readonly<Record<string, string | undefined>>,
): Readonly<{ entry: string; line: number }>[] {
  return text.split('\n').flatMap((line, index) => {
    const entry = line.trimStart();
    if (entry === '' || entry.startsWith('#')) return [];
    const at = entry.indexOf('=');
    const key = at < 0 ? entry.trimEnd() : entry.slice(0, at);
    if (key === '' || /\s/.test(key)) {
      throw new Error(`line ${index + 1}: "${key}" is not a variable name: use KEY=VALUE`);
    }
    if (at >= 0) return { entry, line: index + 1 };
    const value = environment[key];
    return value === undefined ? [] : { entry: `${key}=${value}`, line: index + 1 };
  });
}
