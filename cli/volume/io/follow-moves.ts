import { setTimeout as delay } from 'node:timers/promises';
import type { VolumeLocationJson } from '../../../shared/docker/api/volume-location.ts';
import { isAvailabilityReason } from '../../../shared/model/service/waiting.ts';
import { type Engine, EngineError } from '../../engine/io/engine.ts';
import { clearProgress, printNote, showBytes } from '../../output/io/output.ts';
import { moveLine } from '../move-progress.ts';
import { readLocations } from './locations.ts';

const POLL_MS = 250;
/** The managers continue a move through an election, so errors end the wait only if they last for this long. */
const OUTAGE_MS = 60_000;

/**
 * Prints the progress of the moves that match `filters` until `isDone` returns true, and returns the records at that
 * time. `isDone` throws to end the wait with an error.
 */
export async function followMoves(
  engine: Engine,
  filters: Parameters<typeof readLocations>[1],
  isDone: (locations: readonly VolumeLocationJson[]) => boolean,
  signal?: AbortSignal,
): Promise<readonly VolumeLocationJson[]> {
  const shown = new Map<string, string>();
  const progress = showBytes('copied');
  for (let readAtMs = performance.now(); ; await delay(POLL_MS, undefined, { signal })) {
    const locations = await readLocations(engine, filters).catch((error: unknown) => {
      const isDenied = error instanceof EngineError && error.status < 500;
      if (isDenied || performance.now() - readAtMs > OUTAGE_MS) throw error;
    });
    if (locations === undefined) continue;
    readAtMs = performance.now();
    for (const location of locations) {
      const line = moveLine(location);
      if (line === undefined || shown.get(location.ID) === line) continue;
      shown.set(location.ID, line);
      clearProgress();
      printNote(`${line}\n`);
    }
    const copied = locations.reduce((sum, { Move }) => sum + (Move?.CopiedBytes ?? 0), 0);
    if (copied > 0) progress(copied);
    if (!isDone(locations)) continue;
    clearProgress();
    return locations;
  }
}

/**
 * Waits until a drained node has no volume left that has to move. A move that copies has no time limit. If all
 * remaining moves are still blocked after `withinMs`, returns the reason for one of them. A move can wait for the replica
 * of an earlier move to become ready, so the time starts again after each finished move.
 */
export async function waitForVolumes(
  engine: Engine,
  nodeId: string,
  withinMs: number,
): Promise<string | undefined> {
  let endMs = performance.now() + withinMs;
  let count = 0;
  const last = await followMoves(engine, { node: nodeId }, (locations) => {
    const moves = locations.flatMap(({ Move }) => Move ?? []);
    if (moves.length === 0) return true;
    if (moves.length < count) endMs = performance.now() + withinMs;
    count = moves.length;
    return performance.now() >= endMs && moves.every(({ Problem }) => Problem !== '');
  });
  const lines = last.flatMap((location) => moveLine(location) ?? []);
  return lines.find(isAvailabilityReason) ?? lines[0];
}
