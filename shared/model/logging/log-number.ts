/**
 * Parses a `max-size` value (10k, 5m, 1g) to bytes, or a `max-file` value to a count. Returns undefined if it is
 * invalid.
 */
export function logNumber(value: string): number | undefined {
  const match = /^(\d+)([kmgt]?)b?$/i.exec(value);
  if (match === null) return undefined;
  const unit =
    { '': 1, k: 1024, m: 1024 ** 2, g: 1024 ** 3, t: 1024 ** 4 }[(match[2] ?? '').toLowerCase()] ??
    1;
  return Number(match[1]) * unit;
}
