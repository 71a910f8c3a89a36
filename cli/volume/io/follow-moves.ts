import type { VolumeLocationJson } from '../../../shared/docker/api/volume-location.ts';
import { readLocations } from '../../../shared/project/resolve/volume-locations.ts';
import { isAvailabilityRefusal, moveJsonReason } from '../../../shared/reasons/read.ts';
import type { Engine } from '../../engine/io/engine.ts';
import { follow } from '../../follow/io/follow.ts';
import { printNote } from '../../output/io/output.ts';
import { moveLine } from '../move-progress.ts';

/**
 * Prints the progress of the moves that match `filters` until `isDone` returns true, and returns the records at that
 * time. `isDone` throws to end the wait with an error.
 */
export function followMoves(
  engine: Engine,
  filters: Parameters<typeof readLocations>[1],
  isDone: (locations: readonly VolumeLocationJson[]) => boolean,
  signal?: AbortSignal,
): Promise<readonly VolumeLocationJson[]> {
  const shown = new Map<string, string>();
  const operation = { subject: 'the volumes to move', check: 'shoal status', signal };
  return follow(operation, async (show) => {
    const locations = await readLocations(engine, filters);
    for (const location of locations) {
      const line = moveLine(location);
      if (line === undefined || shown.get(location.ID) === line) continue;
      shown.set(location.ID, line);
      printNote(`${line}\n`);
    }
    const copied = locations.reduce((sum, { Move }) => sum + (Move?.CopiedBytes ?? 0), 0);
    if (copied > 0) show(`${(copied / 2 ** 20).toFixed(0)} MiB copied`);
    return isDone(locations) ? locations : undefined;
  });
}

/** Why a volume does not move. `needsDowntime` is true if `--allow-downtime` would let it move. */
type BlockedMove = Readonly<{ text: string; needsDowntime: boolean }>;

/**
 * Waits until a drained node has no volume left that has to move. A move that copies has no time limit. If all
 * remaining moves are still blocked after `withinMs`, returns the reason for one of them. A move can wait for the replica
 * of an earlier move to become ready, so the time starts again after each finished move.
 */
export async function waitForVolumes(
  engine: Engine,
  nodeId: string,
  withinMs: number,
  signal?: AbortSignal,
): Promise<BlockedMove | undefined> {
  let endMs = performance.now() + withinMs;
  let count = 0;
  const last = await followMoves(
    engine,
    { node: nodeId },
    (locations) => {
      const moves = locations.flatMap(({ Move }) => Move ?? []);
      if (moves.length === 0) return true;
      if (moves.length < count) endMs = performance.now() + withinMs;
      count = moves.length;
      return performance.now() >= endMs && moves.every(({ Problem }) => Problem !== '');
    },
    signal,
  );
  const blocked = last.flatMap((location) => {
    const text = moveLine(location);
    const needsDowntime = isAvailabilityRefusal(moveJsonReason(location.Move));
    return text === undefined ? [] : { text, needsDowntime };
  });
  return blocked.find(({ needsDowntime }) => needsDowntime) ?? blocked[0];
}
