// Compares the specs that releases have recorded with those of the services.

import type { Release, Service, ServiceSpec } from '../../../shared/gen/shoal/v1/objects.ts';
import { followsLoad } from '../../../shared/model/autoscale/labels.ts';
import { sameValue } from '../../../shared/model/equal.ts';
import { withSortedLists } from '../../../shared/model/service/list-order.ts';
import type { ReadView } from '../../store/types.ts';
import { isRunning, stateOf } from './releases.ts';

export function specOf(view: ReadView, specId: string): ServiceSpec | undefined {
  return view.get('releaseSpec', specId)?.service;
}

/** Returns a service's spec as a release records it. An autoscaled service has its declared count, not its current one. */
export function declaredSpec(service: Service | undefined): ServiceSpec | undefined {
  const spec = service?.spec;
  if (spec?.mode?.$case !== 'replicated' || !followsLoad(spec)) return spec;
  return { ...spec, mode: { $case: 'replicated', value: { replicas: service?.declaredReplicas } } };
}

/** Reports whether two specs are equal, apart from forced restarts, registry credentials and orders that have no effect. */
export function isEquivalent(a: ServiceSpec | undefined, b: ServiceSpec | undefined): boolean {
  return a === b || sameValue(comparable(a), comparable(b));
}

function comparable(spec: ServiceSpec | undefined): unknown {
  const task = spec?.task && withSortedLists(spec.task);
  const container = { ...task?.container, registryAuth: '' };
  return spec && { ...spec, task: { ...task, forceUpdate: 0, container } };
}

/** Reports whether a service has a recorded spec, apart from its replica count. An empty id stands for no service. */
export function hasSpec(view: ReadView, name: string, specId: string): boolean {
  const uncounted = (spec: ServiceSpec | undefined) => spec && { ...spec, mode: undefined };
  const live = view.byName('service', name)?.spec;
  return isEquivalent(uncounted(live), uncounted(specOf(view, specId)));
}

/** Returns the names of the services that have returned to their specs from before an unsuccessful release. */
export function rolledBackServices(view: ReadView, release: Release): string[] {
  if (isRunning(release) || stateOf(release) === 'deployed') return [];
  return release.services
    .filter(({ action, applied }) => action === 'update' && applied > 0)
    .filter(
      ({ name, specId, baseSpecId }) =>
        hasSpec(view, name, baseSpecId) && !hasSpec(view, name, specId),
    )
    .map(({ name }) => name);
}

/**
 * Returns the last successful release, if the rollbacks of single services have reverted all later changes. Finished jobs
 * are ignored, as in the rollback of a stack. `history` is newest first.
 */
export function revertedRelease(view: ReadView, history: readonly Release[]): Release | undefined {
  const [newest] = history;
  const at = history.findIndex((one) => stateOf(one) === 'deployed');
  const good = history[at];
  if (!newest || !good || rolledBackServices(view, newest).length === 0) return undefined;
  const next = history[at - 1];
  // A service can have been modified between the successful release and the next one.
  const before = next?.number === good.number + 1 ? next.services : [];
  const isBack = (name: string) =>
    hasSpec(view, name, good.services.find((one) => one.name === name)?.specId ?? '') ||
    before.some((one) => one.name === name && hasSpec(view, name, one.baseSpecId));
  const changes = history
    .slice(0, at)
    .flatMap(({ services }) => services)
    .filter(({ applied, runsOnce }) => applied > 0 && !runsOnce);
  return changes.every(({ name }) => isBack(name)) ? good : undefined;
}
