import type { LogPosition } from '../../../shared/gen/shoal/v1/logs.ts';

/**
 * Returns a filter that accepts the log lines after the position `seen`. Call the filter with one task's lines in
 * order. Once it accepts a line, it accepts all later ones.
 */
export function linesAfter(
  seen: LogPosition | undefined,
): (line: { readonly at: string }) => boolean {
  if (seen === undefined) return () => true;
  let isPastSeen = false;
  let sameTime = seen.messages;
  return ({ at }) => {
    if (isPastSeen || at < seen.at) return isPastSeen;
    if (at === seen.at && sameTime > 0) {
      sameTime -= 1;
      return false;
    }
    isPastSeen = true;
    return true;
  };
}
