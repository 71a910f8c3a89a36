// Reads the releases of a stack, and compares them with its services.
import type {
  Release,
  ReleaseService,
  Service,
  ServiceSpec,
} from '../../../shared/gen/shoal/v1/objects.ts';
import { STACK_LABEL } from '../../../shared/labels/names.ts';
import { declaredSpec, isEquivalent, specOf } from '../../model/services/release-specs.ts';
import { isRunning, stateOf } from '../../model/services/releases.ts';
import { objectsOf } from '../../model/services/stack-objects.ts';
import type { ReadView } from '../../store/types.ts';

export { declaredSpec, isEquivalent, specOf } from '../../model/services/release-specs.ts';
export { objectsOf };

/** Returns the stored releases of a stack, newest first. */
export function storedReleases(view: ReadView, stack: string): Release[] {
  return view.byKey('release', 'stack', stack).toSorted((a, b) => b.number - a.number);
}

/** Like `storedReleases`, but returns nothing if the releases belong to an earlier stack with this name. */
export function historyOf(view: ReadView, stack: string): Release[] {
  const releases = storedReleases(view, stack);
  return releases[0] && isAbandoned(view, releases[0]) ? [] : releases;
}

/**
 * Reports whether the stack of a newest release was removed object by object, as `docker stack rm` does. A remaining
 * network shows that only services were removed, which a rollback can create again. Objects are identified by id, so a
 * later stack with the same name inherits neither the history nor the expiry.
 */
function isAbandoned(view: ReadView, release: Release): boolean {
  const expected = release.services.filter((one) => one.serviceId !== '' && !isRemoved(one));
  if (expected.length > 0)
    return (
      expected.every(({ serviceId }) => !view.get('service', serviceId)) &&
      !hasNetwork(view, release)
    );
  return !isRunning(release) && objectsOf(view, 'service', release.stack).length > 0;
}

/** Reports whether one of the stack's own networks that a release uses still exists. */
function hasNetwork(view: ReadView, release: Release): boolean {
  return [...specsOf(view, release).values()]
    .flatMap(({ task }) => task?.networks ?? [])
    .some(({ target }) => view.get('network', target)?.spec?.labels[STACK_LABEL] === release.stack);
}

const isRemoved = ({ action, applied }: ReleaseService) => action === 'remove' && applied > 0;

/** Returns the services of a stack by name. */
export function servicesOf(view: ReadView, stack: string): Map<string, Service> {
  return new Map(objectsOf(view, 'service', stack).map((one) => [one.spec?.name ?? '', one]));
}

/** Returns the specs that a release deploys, by service name. */
export function specsOf(view: ReadView, { services }: Release): Map<string, ServiceSpec> {
  return new Map(
    services.flatMap(({ name, specId }) => {
      const spec = specOf(view, specId);
      return spec ? [[name, spec] as const] : [];
    }),
  );
}

/** Returns the names of the services that something other than the newest release has changed, removed or added. */
export function modifiedServices(view: ReadView, release: Release): string[] {
  const live = servicesOf(view, release.stack);
  const entries = new Map(release.services.map((entry) => [entry.name, entry]));
  return [...new Set([...entries.keys(), ...live.keys()])].sort().filter((name) => {
    const entry = entries.get(name);
    if (entry === undefined) return true;
    // Unless the release has succeeded, a service can still have its earlier spec, or have rolled back to it.
    const ids = stateOf(release) === 'deployed' ? [entry.specId] : [entry.specId, entry.baseSpecId];
    return !ids.some((id) => isEquivalent(specOf(view, id), declaredSpec(live.get(name))));
  });
}

/** Reports whether a service's update or rollback has begun and has not completed. */
export function isUpdating(service: Service | undefined): boolean {
  return service?.updateStatus?.state.endsWith('completed') === false;
}
