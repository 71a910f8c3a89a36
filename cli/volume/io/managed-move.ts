import type { NodeJson } from '../../../shared/docker/api/swarm.ts';
import type { VolumeLocationJson } from '../../../shared/docker/api/volume-location.ts';
import { changeLocation, readLocations } from '../../../shared/project/resolve/volume-locations.ts';
import type { Engine } from '../../engine/io/engine.ts';
import { repeat } from '../../follow/io/repeat.ts';
import { hostnameOf } from '../../output/hostname.ts';
import { followMoves } from './follow-moves.ts';

const CLEANUP_TIMEOUT_MS = 30_000;

/**
 * Asks the leader to move a recorded volume with the volumes that belong to the same tasks, and returns their records
 * from before the move. The volumes of a placement group can start on different nodes.
 * Aborting `signal` cancels the move, unless it has just finished.
 */
export async function moveRecorded(
  engine: Engine,
  record: VolumeLocationJson,
  to: NodeJson,
  allowDowntime: boolean,
  signal: AbortSignal,
): Promise<readonly VolumeLocationJson[]> {
  const { ID, Volume } = record;
  const AllowDowntime = allowDowntime || undefined;
  const all = await requestMove(engine, record, to, AllowDowntime);
  const own = (locations: readonly VolumeLocationJson[]) => locations.find((one) => one.ID === ID);
  const moveId = own(all)?.Move?.ID;
  const follow = (isDone: (now: VolumeLocationJson | undefined) => boolean, until?: AbortSignal) =>
    followMoves(engine, { volume: Volume }, (locations) => isDone(own(locations)), until).then(own);
  let now: VolumeLocationJson | undefined;
  try {
    now = await follow((one) => one?.Move === undefined || one.Move.ID !== moveId, signal);
  } catch (error) {
    if (!signal.aborted) throw error;
    now = own(await readLocations(engine, { volume: Volume }));
    if (now?.Move?.ID === moveId)
      await repeat(() => changeLocation(engine, Volume, { Action: 'cancel', From: now?.NodeID }));
  }
  // The outdated copy is marked, or the unfinished one removed, shortly after the move has ended.
  const endMs = performance.now() + CLEANUP_TIMEOUT_MS;
  now = await follow((one) => !one?.PendingCleanups.length || performance.now() > endMs);
  if (now?.NodeID !== to.ID) {
    signal.throwIfAborted();
    const why = now?.MoveError || 'the move was cancelled';
    throw new Error(`volume ${Volume} was not moved to ${hostnameOf(to)}: ${why}`);
  }
  return all.filter((one) => one.NodeID !== to.ID);
}

/** Starts a move, and returns the records of the volumes that take part in it. */
async function requestMove(
  engine: Engine,
  { ID, Volume, NodeID, Services }: VolumeLocationJson,
  to: NodeJson,
  AllowDowntime: true | undefined,
): Promise<readonly VolumeLocationJson[]> {
  const before = await readLocations(engine, {});
  return repeat(async (isRetry) => {
    const now = isRetry ? await readLocations(engine, {}) : [];
    const moving = before.flatMap((one) => {
      const current = now.find((other) => other.ID === one.ID);
      const isRelated = one.ID === ID || one.Services.some((name) => Services.includes(name));
      const hasBegun = current?.Move?.NodeName === hostnameOf(to) || current?.NodeID === to.ID;
      if (!isRelated || !hasBegun || one.NodeID === to.ID) return [];
      return { ...one, ...(current.Move && { Move: current.Move }) };
    });
    if (moving.some((one) => one.ID === ID)) return moving;
    const change = { Action: 'move', Node: to.ID, From: NodeID, AllowDowntime } as const;
    return changeLocation(engine, Volume, change);
  });
}
