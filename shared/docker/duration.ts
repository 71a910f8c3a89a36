import { NS_PER_MS, NS_PER_SECOND } from './units.ts';

const UNIT_MS: Readonly<Record<string, number>> = {
  ns: 1e-6,
  us: 1e-3,
  // Go accepts both the micro sign and the Greek letter mu.
  '\u00b5s': 1e-3,
  '\u03bcs': 1e-3,
  ms: 1,
  s: 1000,
  m: 60_000,
  h: 3_600_000,
};

const TERM = /(\d+(?:\.\d*)?|\.\d+)([nu\u00b5\u03bcm]s|[smh])/gy;

/**
 * Parses a duration in the syntax of Go's time.ParseDuration, such as `1h30m`, `.5s` or `-10m`, to milliseconds.
 * Returns undefined if it is invalid.
 */
export function parseSignedDuration(text: string): number | undefined {
  const terms = text.replace(/^[-+]/, '');
  if (terms === '0') return 0;
  let totalMs = 0;
  let parsedLength = 0;
  for (const [term, amount, unit = ''] of terms.matchAll(TERM)) {
    totalMs += Number(amount) * (UNIT_MS[unit] ?? 0);
    parsedLength += term.length;
  }
  if (terms === '' || parsedLength < terms.length || !Number.isFinite(totalMs)) return undefined;
  return text.startsWith('-') && totalMs > 0 ? -totalMs : totalMs;
}

/** Parses like `parseSignedDuration`, but returns undefined for a negative duration. */
export function parseDuration(text: string): number | undefined {
  const ms = parseSignedDuration(text);
  return ms === undefined || ms < 0 ? undefined : ms;
}

/** Matches the forms that labels reject: a bare `0`, a sign, a Greek mu, `.5s` and `5.s`. */
const NOT_IN_LABELS = /^0$|[-+\u03bc]|(?<!\d)\.|\.(?!\d)/;

/**
 * Parses a duration in a service label, accepting only the common forms. Each node parses labels itself, and a node
 * of the previous release ignores other forms. If the node ignored `shoal.partition`, a task could run twice.
 */
export function parseLabelDuration(text: string): number | undefined {
  return NOT_IN_LABELS.test(text) ? undefined : parseDuration(text);
}

/** Formats a duration as Go does, such as `1h0m0s` or `500ms`. A duration below one second is always in `ms`. */
export function formatGoDuration(ns: number): string {
  if (ns === 0) return '0s';
  if (ns < NS_PER_SECOND) return `${ns / NS_PER_MS}ms`;
  const seconds = ns / NS_PER_SECOND;
  const hours = Math.floor(seconds / 3600);
  const minutes = Math.floor((seconds % 3600) / 60);
  const rest = `${Number((seconds % 60).toFixed(9))}s`;
  if (hours > 0) return `${hours}h${minutes}m${rest}`;
  return minutes > 0 ? `${minutes}m${rest}` : rest;
}

const UNITS_NS: readonly (readonly [unit: string, ns: number])[] = [
  ['h', 3600 * NS_PER_SECOND],
  ['m', 60 * NS_PER_SECOND],
  ['s', NS_PER_SECOND],
  ['ms', NS_PER_MS],
  ['us', 1000],
  ['ns', 1],
];

/** Formats a duration exactly and omits the units that are zero, such as `1h30m`. */
export function formatCompactDuration(ns: number): string {
  let restNs = ns;
  let text = '';
  for (const [unit, unitNs] of UNITS_NS) {
    const count = Math.floor(restNs / unitNs);
    if (count > 0) text += `${count}${unit}`;
    restNs -= count * unitNs;
  }
  return text === '' ? '0s' : text;
}

/** Formats a duration exactly in the largest unit that divides it, such as `90m`. */
export function formatSingleUnitDuration(ns: number): string {
  if (ns === 0) return '0s';
  const [unit, unitNs] = UNITS_NS.find(([, each]) => ns % each === 0) ?? ['ns', 1];
  return `${ns / unitNs}${unit}`;
}

/**
 * Formats a duration as `docker ps` does, such as "3 seconds", "About a minute" or "2 weeks". Hours are rounded to the
 * nearest integer, and other units are rounded down.
 */
export function humanDuration(ms: number): string {
  const seconds = Math.floor(ms / 1000);
  if (seconds < 1) return 'Less than a second';
  if (seconds === 1) return '1 second';
  if (seconds < 60) return `${seconds} seconds`;
  const minutes = Math.floor(seconds / 60);
  if (minutes === 1) return 'About a minute';
  if (minutes < 60) return `${minutes} minutes`;
  const hours = Math.round(seconds / 3600);
  if (hours === 1) return 'About an hour';
  const days = Math.floor(hours / 24);
  if (days < 2) return `${hours} hours`;
  if (days < 14) return `${days} days`;
  if (days < 60) return `${Math.floor(days / 7)} weeks`;
  if (days < 2 * 365) return `${Math.floor(days / 30)} months`;
  return `${Math.floor(days / 365)} years`;
}
