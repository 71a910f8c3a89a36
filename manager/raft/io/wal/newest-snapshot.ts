import { messageOf, type ShoalError } from '../../../../shared/errors.ts';
import type { SnapshotMeta } from '../../core/types.ts';
import type { SnapshotFiles } from '../snapshot-files.ts';
import type { Replay } from './replay.ts';
import type { TermRuns } from './terms.ts';

/**
 * Returns the latest readable snapshot that the log continues from, or undefined if the log does not need one. Deletes
 * snapshots that were completed but never recorded in the log.
 */
export function newestSnapshot(
  { snapshot: recorded, compacted }: Replay,
  files: SnapshotFiles,
  terms: TermRuns,
  refuse: (detail: string, cause?: unknown) => ShoalError,
): SnapshotMeta | undefined {
  // A snapshot newer than the recorded one was completed just before a crash.
  files.pruneFinished(({ index }) => index <= (recorded?.index ?? 0));
  if (recorded === undefined) {
    if (compacted.index === 0) return undefined;
    throw refuse('the log begins after a snapshot, but no snapshot is recorded');
  }
  let why: unknown;
  for (const name of files.list()) {
    if (name.index < compacted.index) break;
    try {
      const meta = files.check(name);
      if (terms.at(name.index) === meta.term) return meta;
    } catch (error) {
      why ??= error;
    }
  }
  const which = `snapshot ${recorded.index} (term ${recorded.term})`;
  throw refuse(why === undefined ? `${which} is missing` : `${which}: ${messageOf(why)}`, why);
}
