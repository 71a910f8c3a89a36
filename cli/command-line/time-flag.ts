/**
 * Returns the value of `--since` or `--until` for the API, whose durations have no days. For example, `2d12h` becomes
 * `48h12h`, which is a valid duration. Other values are returned unchanged.
 */
export function apiTime(value = ''): string {
  return value.replace(
    /^(\d+(?:\.\d+)?)d(?=(?:[\d.]+[a-z]+)*$)/,
    (_, days: string) => `${Number(days) * 24}h`,
  );
}
