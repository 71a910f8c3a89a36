// Formats values the way Go prints them. Docker's image history uses this format, and users and tools search for it.

const NS_PER_MS = 1e6;
const NS_PER_S = 1e9;

/** Formats a list as `["nginx" "-g"]`. */
export const quotedList = (words: readonly string[]) =>
  `[${words.map((word) => JSON.stringify(word)).join(' ')}]`;

/** Formats a list as `[/data /logs]`. */
export const plainList = (words: readonly string[]) => `[${words.join(' ')}]`;

/** Formats a duration as `1m30s` or `500ms`. */
export function goDuration(ns: number): string {
  if (ns === 0) return '0s';
  if (ns < NS_PER_S) return `${ns / NS_PER_MS}ms`;
  const seconds = ns / NS_PER_S;
  const hours = Math.floor(seconds / 3600);
  const minutes = Math.floor((seconds % 3600) / 60);
  const rest = `${Number((seconds % 60).toFixed(9))}s`;
  if (hours > 0) return `${hours}h${minutes}m${rest}`;
  return minutes > 0 ? `${minutes}m${rest}` : rest;
}
