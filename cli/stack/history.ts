// Reads and formats the releases of a stack.

import type { ReleaseJson } from '../../shared/docker/api/release.ts';
import { humanDuration } from '../../shared/docker/duration.ts';
import { changesText, stackPath } from '../../shared/project/steps/release.ts';
import { stateText, verdictRemarks } from '../../shared/project/verdict/text.ts';
import { printable } from '../../shared/text/text.ts';
import type { Engine } from '../engine/io/engine.ts';
import { table } from '../terminal/table.ts';

/** Returns the retained releases of a stack, newest first. */
export function releasesOf(engine: Engine, stack: string): Promise<ReleaseJson[]> {
  return engine.get(`${stackPath(stack)}/releases`);
}

/** Ends the release in progress, and returns it. */
export function cancelRelease(engine: Engine, stack: string): Promise<ReleaseJson> {
  return engine.post<ReleaseJson>(`${stackPath(stack)}/cancel`, {});
}

/** Removes all but the newest `keep` releases and successful releases. */
export function pruneReleases(
  engine: Engine,
  stack: string,
  keep: number,
): Promise<Readonly<{ Removed: number }>> {
  return engine.post<{ Removed: number }>(`${stackPath(stack)}/prune?keep=${keep}`, {});
}

/** Formats the output of `stack cancel`. */
export function cancelText({ Stack, Number: number, Services }: ReleaseJson): string {
  const changes = Services.filter(({ Action }) => Action !== 'keep');
  const list = (heading: string, isApplied: boolean) => {
    const found = changes.filter(({ Applied }) => Applied > 0 === isApplied);
    const names = found.map(({ Action, Name }) => `${Action} ${Name}`).join(', ');
    return names === '' ? '' : `${heading}: ${names}\n`;
  };
  return `Cancelled release ${number}\n${list('Applied', true)}${list('Not applied', false)}To continue, deploy again. To return to the last successful release, run "shoal stack rollback ${Stack}".\n`;
}

/** Formats the output of `stack history`. `releases` is newest first, and the table is oldest first. */
export function historyText(releases: readonly ReleaseJson[], nowMs: number): string {
  const rows = releases
    .toReversed()
    .map((release) => [
      String(release.Number),
      `${humanDuration(nowMs - Date.parse(release.CreatedAt))} ago`,
      printable(release.User),
      stateText(release),
      changesText(release),
      printable(release.Note),
    ]);
  const [newest] = releases;
  const latest = releases.slice(0, newest?.Kind === 'undo' ? 2 : 1);
  const problem = latest.filter(({ Message }) => Message);
  const remarks = [
    ...problem.map(({ Number: number, State, Message, FailedLog }) =>
      State === 'cancelled'
        ? `Release ${number} was ${Message}.`
        : `Release ${number} ${State === 'paused' ? 'is paused' : 'failed'}: ${Message}${FailedLog ? `\nLast log lines:\n${FailedLog}` : ''}`,
    ),
    ...latest.toReversed().flatMap((release) => verdictText(release) ?? []),
    ...(newest?.Waiting ?? []).map(
      ({ Name, Text, Notice }) =>
        `Waiting for ${Name}: ${Text}${Notice && `: ${printable(Notice)}`}`,
    ),
    ...(newest?.Modified.length
      ? [`Changed after release ${newest.Number}: ${newest.Modified.join(', ')}`]
      : []),
    ...(newest?.ExpiresAt
      ? [`The stack expires ${expiryText(newest.ExpiresAt, nowMs, newest.ExpiresVolumes)}.`]
      : []),
  ].map((remark) => remark.split('\n').map(printable).join('\n  '));
  const text = table(['RELEASE', 'CREATED', 'USER', 'STATE', 'CHANGES', 'NOTE'], rows);
  return remarks.length === 0 ? text : `${text}\n${remarks.join('\n')}\n`;
}

/** Returns a heading and one line for each result of a release that needs attention, or undefined if none does. */
function verdictText({ Number: number, Verdict }: ReleaseJson): string | undefined {
  const remarks = verdictRemarks(Verdict);
  return remarks.length === 0
    ? undefined
    : [`Verdict of release ${number}:`, ...remarks].join('\n');
}

export function expiryText(expiresAt: string, nowMs: number, withVolumes = false): string {
  const atMs = Date.parse(expiresAt);
  const time = new Date(atMs).toISOString().replace(/\.\d+Z$/, 'Z');
  return `in ${humanDuration(atMs - nowMs).toLowerCase()}, at ${time}${withVolumes ? ', together with its volumes' : ''}`;
}
