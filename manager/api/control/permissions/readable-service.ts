import type { Caller } from '../../../../shared/access/caller.ts';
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
