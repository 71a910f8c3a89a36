import { ShoalError } from '../../../shared/errors.ts';
import { isOutOfSpace } from '../../../shared/reasons/disk-errors.ts';
import { exclusiveVolumes } from '../common/remove-container.ts';
import { containerEvent } from '../events/container-events.ts';
import type { EventBus } from '../events/events.ts';
import { awaitsNextRun } from '../runtime/run-record.ts';
import type { Container, Runtime } from '../runtime/types.ts';
import type { Volumes } from '../volume/types.ts';
import { isUp, requireContainer } from './container-status.ts';

type RemovalDeps = Readonly<{
  runtime: Runtime;
  volumes: Pick<Volumes, 'removeAnonymous'>;
  /** Records the removal while it is in progress, so that the daemon can finish it after a crash. */
  pendingOperations: Readonly<{
    begin(work: Readonly<{ id: string; volumes: readonly string[] }>): void;
    end(id: string): void;
  }>;
  events: EventBus;
}>;

/** The methods of `Lifecycle` that keep a container from starting while it is removed. */
export interface RemovalGuard {
  endFor(id: string, force: boolean, remove: () => Promise<void>): Promise<void>;
  isRestarting(id: string): boolean;
}

export type RemoveOptions = Readonly<{ force: boolean; volumes: boolean }>;

/** Removes a container, for both `docker rm` and `docker run --rm`. */
export async function removeStandalone(
  deps: RemovalDeps,
  lifecycle: RemovalGuard,
  id: string,
  options: RemoveOptions,
): Promise<void> {
  const { runtime, volumes, pendingOperations, events } = deps;
  const container = await requireContainer(runtime, id);
  if (!options.force) rejectIfRunning(lifecycle, container);
  await lifecycle.endFor(id, options.force, async () => {
    // Check again that the container is not running, because a start may have been in progress during the first check.
    if (!options.force) rejectIfRunning(lifecycle, await requireContainer(runtime, id));
    const own = options.volumes ? exclusiveVolumes(await runtime.list(), id) : [];
    try {
      pendingOperations.begin({ id, volumes: own });
    } catch (error) {
      // Continue if the disk is too full to record the pending removal. The record only matters after a crash, and the
      // user may be removing the container to free space.
      if (!isOutOfSpace(error)) throw error;
    }
    await runtime.remove(id, { force: options.force });
    await volumes.removeAnonymous(own);
    pendingOperations.end(id);
    events.publish(containerEvent(container.config, 'destroy'));
  });
}

function rejectIfRunning(lifecycle: RemovalGuard, container: Container): void {
  const { config, state } = container;
  const refuse = (why: string) =>
    new ShoalError('failed-precondition', `cannot remove container "${config.name}": ${why}`);
  const first = 'stop the container before removing or force remove';
  if (state.status === 'paused') {
    throw refuse('container is paused and must be unpaused first');
  }
  if (isUp(container)) throw refuse(`container is running: ${first}`);
  if (lifecycle.isRestarting(config.id) || awaitsNextRun(container)) {
    throw refuse(`container is restarting: ${first}`);
  }
}
