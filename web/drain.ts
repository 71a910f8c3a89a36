import { rowName, type TaskRow } from '../shared/dashboard/tasks.ts';
import type { VolumeLocationJson } from '../shared/docker/api/volume-location.ts';
import { isEnded } from '../shared/model/replica/task.ts';
import type { Cluster } from './model.ts';

/** A task or volume that keeps a node from being drained. */
export type Remaining = Readonly<{ key: string; name: string; state: string }>;

/** Returns the tasks and volumes that are still on a node that is being drained. Those that cannot move come first. */
export function remainingOn(
  tasks: readonly TaskRow[],
  locations: readonly VolumeLocationJson[],
  { services, operations, nameOf }: Cluster,
): Remaining[] {
  const obstacles = new Map(services.map(({ id, moveProblem }) => [id, moveProblem]));
  const volumes = locations.flatMap(({ ID, Volume, Move }) => {
    if (Move === undefined) return [];
    const move = operations.find(
      ({ Kind, Object: subject }) => Kind === 'volume-move' && subject?.ID === ID,
    );
    const state = Move.Problem
      ? `cannot move yet: ${Move.Problem}`
      : (move?.Progress ?? 'waiting to move');
    return { key: ID, name: `volume ${Volume}`, state, isBlocked: Move.Problem !== '' };
  });
  const running = tasks
    .filter(({ state }) => !isEnded(state))
    .map((task) => {
      const obstacle = task.isWanted && obstacles.get(task.serviceId);
      const state = obstacle
        ? `cannot move yet: ${obstacle}`
        : task.isWanted
          ? 'waiting to move'
          : 'stopping';
      return { key: task.id, name: rowName(task, nameOf), state, isBlocked: Boolean(obstacle) };
    });
  return [...volumes, ...running]
    .sort((a, b) => Number(b.isBlocked) - Number(a.isBlocked))
    .map(({ key, name, state }) => ({ key, name, state }));
}
