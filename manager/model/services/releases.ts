import type { ReleaseKind, ReleaseState } from '../../../shared/docker/api/release.ts';
import type { Release, ReleaseService, Service } from '../../../shared/gen/shoal/v1/objects.ts';
import type { StoreAction } from '../../../shared/gen/shoal/v1/store.ts';
import { updateAction } from '../../store/tables.ts';
import type { ReadView } from '../../store/types.ts';

const RUNNING_STATES: readonly ReleaseState[] = ['deploying', 'paused'];

export const stateOf = ({ state }: Release) => state as ReleaseState;
export const kindOf = ({ kind }: Release) => kind as ReleaseKind;

/** Reports whether the leader still executes a release. */
export function isRunning(release: Release): boolean {
  return RUNNING_STATES.includes(stateOf(release));
}

/** Returns the write that changes the state of a release. */
export function stateAction(release: Release, state: ReleaseState, message: string): StoreAction {
  return updateAction('release', { ...release, state, message });
}

/** Reports whether a release has removed a service in order to create it again with its new spec. */
export function isRecreation({ action, baseSpecId }: ReleaseService): boolean {
  return action === 'create' && baseSpecId !== '';
}

export function runningReleases(view: Pick<ReadView, 'byKey'>): Release[] {
  return RUNNING_STATES.flatMap((state) => view.byKey('release', 'state', state));
}

/** Reports whether a release in progress would roll back the failure of a service's new version, or is doing so. */
export function isGuardedByRelease(view: Pick<ReadView, 'byKey'>, { id }: Service): boolean {
  return runningReleases(view).some((release) => {
    const entry = release.services.find((one) => one.serviceId === id && one.action === 'update');
    if (entry === undefined) return false;
    return kindOf(release) === 'undo' || (release.atomic && entry.applied > 0);
  });
}

/** Returns the conditions for which the other services of a stack wait on a service. Only a release records them. */
export function waitsOn(view: ReadView, stack: string, serviceName: string): string[] {
  const [release] = view.byKey('release', 'stack', stack).toSorted((a, b) => b.number - a.number);
  const needs = release ? declaredNeeds(view, release) : [];
  return needs.filter(({ on }) => on === serviceName).map(({ until }) => until);
}

/** The key in a release's baseline for a service that already returned server errors. */
export const failingKey = (serviceName: string): string => `failing ${serviceName}`;

/** Reports whether a release in progress has found that a service returned server errors before its change. */
export function hasFailedBeforeRelease(view: ReadView, serviceName: string): boolean {
  const key = failingKey(serviceName);
  return runningReleases(view).some(({ respondingAddresses }) => respondingAddresses.includes(key));
}

/**
 * Returns the writes that end the releases that were in progress when a backup was taken. The restored cluster must
 * neither run their migrations nor roll them back, because its volumes are from another moment.
 */
export function interruptReleases(view: ReadView): StoreAction[] {
  const message = 'the cluster was restored from a backup that was taken during this release';
  return runningReleases(view).flatMap((release) => [stateAction(release, 'failed', message)]);
}

/** Returns the dependencies of a deployment, or of the deployment to which a rollback has returned. */
export function declaredNeeds(view: ReadView, release: Release): Release['needs'] {
  if (kindOf(release) === 'deploy') return release.needs;
  const target = view
    .byKey('release', 'stack', release.stack)
    .find(({ number }) => number === release.rollbackTo);
  return target ? declaredNeeds(view, target) : [];
}
