import { HttpError } from '../../http/http.ts';
import type { ProcessRow } from '../types.ts';

/** Reports whether Shoal can produce the output for these arguments without running the host's `ps`. */
export function hasOwnColumns(psArgs: string): boolean {
  return /^(-ef|-?aux?)$/.test(psArgs.trim());
}

/**
 * Throws HttpError 400 if the arguments give another column the title PID, which could reveal processes outside the
 * container.
 */
export function checkPsArgs(psArgs: string): void {
  for (const [, column = '', title = ''] of psArgs.matchAll(/(?:^|[\s,])([^\s,]*)=\s*(PID\S*)/g)) {
    if (!/^(-?-?o)?pid$/.test(column)) {
      throw new HttpError(400, `specifying "${column}=${title}" is not allowed`);
    }
  }
}

/**
 * Parses `ps` output and keeps only the rows of `pids`. The last column can contain spaces. Throws HttpError 500 if
 * there is no PID column.
 */
export function psJson(printed: string, pids: readonly number[]) {
  const [head = [], ...lines] = printed
    .split('\n')
    .filter((line) => line.trim() !== '')
    .map((line) => line.trim().split(/[ \t\f\r]+/));
  const pidAt = head.indexOf('PID');
  if (pidAt < 0) throw new HttpError(500, "Couldn't find PID field in ps output");
  const wanted = new Set(pids.map(String));
  let isShown = false;
  const shown = lines.filter((fields) => {
    // A thread's row has a dash as its PID and belongs to the process above it.
    if (fields[pidAt] !== '-') isShown = wanted.has(fields[pidAt] ?? '');
    return isShown;
  });
  const last = head.length - 1;
  return {
    Titles: head,
    Processes: shown.map((fields) => [...fields.slice(0, last), fields.slice(last).join(' ')]),
  };
}

/** Returns the `docker top` table with the columns of `ps -ef`, or of `ps aux` if `psArgs` uses the BSD style. */
export function topJson(rows: readonly ProcessRow[], psArgs: string, nowMs: number) {
  const isBsd = /\baux?\b|\bu\b/.test(psArgs.replace(/^-/, ''));
  return isBsd
    ? {
        Titles: ['USER', 'PID', '%CPU', 'START', 'TTY', 'TIME', 'COMMAND'],
        Processes: rows.map((row) => [
          row.user,
          String(row.pid),
          row.cpuPercent.toFixed(1),
          formatStartTime(row.startedAt, nowMs),
          row.tty,
          cpuTime(row.cpuSeconds),
          row.command,
        ]),
      }
    : {
        Titles: ['UID', 'PID', 'PPID', 'C', 'STIME', 'TTY', 'TIME', 'CMD'],
        Processes: rows.map((row) => [
          row.user,
          String(row.pid),
          String(row.parentPid),
          String(Math.round(row.cpuPercent)),
          formatStartTime(row.startedAt, nowMs),
          row.tty,
          cpuTime(row.cpuSeconds),
          row.command,
        ]),
      };
}

const DAY_MS = 86_400_000;

/** Formats a start time in UTC like ps, as `14:05` within the last day and as `Nov21` before that. */
function formatStartTime(startedAt: number, nowMs: number): string {
  const at = new Date(startedAt * 1000);
  if (nowMs - at.getTime() < DAY_MS) return at.toISOString().slice(11, 16);
  const month = at.toLocaleString('en', { month: 'short', timeZone: 'UTC' });
  return `${month}${String(at.getUTCDate()).padStart(2, '0')}`;
}

function cpuTime(seconds: number): string {
  const two = (value: number) => String(Math.floor(value)).padStart(2, '0');
  return `${two(seconds / 3600)}:${two((seconds / 60) % 60)}:${two(seconds % 60)}`;
}
