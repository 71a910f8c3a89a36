import type { Release } from '../../shared/gen/shoal/v1/objects.ts';
import type { StoreAction } from '../../shared/gen/shoal/v1/store.ts';
import { requireAction, updateAction } from '../store/tables.ts';
import type { ReadView } from '../store/types.ts';

const RUNNING_STATES = ['deploying', 'paused'];

/** The action that starts every Raft entry with a release. */
export const REQUIRE_RELEASES: StoreAction = requireAction('stack-releases');

/** Reports whether the leader still executes a release. */
export function isRunning({ state }: Release): boolean {
  return RUNNING_STATES.includes(state);
}

export function runningReleases(view: ReadView): Release[] {
  return RUNNING_STATES.flatMap((state) => view.byKey('release', 'state', state));
}

/**
 * Returns the writes that end the releases that were in progress when a backup was taken. The restored cluster must
 * neither run their migrations nor roll them back, because its volumes are from another moment.
 */
export function interruptReleases(view: ReadView): StoreAction[] {
  const message = 'the cluster was restored from a backup that was taken during this release';
  return runningReleases(view).flatMap((release) => [
    REQUIRE_RELEASES,
    updateAction('release', { ...release, state: 'failed', message }),
  ]);
}
