import type { Caller } from '../../../../shared/access/caller.ts';
import { can } from '../../../../shared/access/can.ts';
import type { Service } from '../../../../shared/gen/shoal/v1/objects.ts';
import { find } from '../../../model/find.ts';
import { toStoreObject } from '../../../store/tables.ts';
import type { ReadView } from '../../../store/types.ts';
import { checkPermission, subjectOf } from './method-permissions.ts';

/** Finds a service that the caller is allowed to read. Throws ShoalError `not-found` or `permission-denied`. */
export function readableService(view: ReadView, caller: Caller, reference: string): Service {
  const service = find(view, 'service', reference);
  checkPermission(caller, 'read', subjectOf(view, toStoreObject('service', service)));
  return service;
}

/** Returns those services with the given ids that exist and that the caller is allowed to read. */
export function readableServices(
  view: ReadView,
  caller: Caller,
  ids: readonly string[],
): Service[] {
  return ids
    .flatMap((id) => view.get('service', id) ?? [])
    .filter((service) => can(caller, 'read', subjectOf(view, toStoreObject('service', service))));
}
