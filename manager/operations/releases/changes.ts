// Applies the changes of a release through the control API's own functions, so that they are validated and authorized
// like any other change.

import type { AuthMethod, Caller } from '../../../shared/access/caller.ts';
import { can } from '../../../shared/access/can.ts';
import { parseRole } from '../../../shared/access/roles.ts';
import { isShoalError } from '../../../shared/errors.ts';
import {
  type ReleaseAuthor,
  Service,
  type ServiceSpec,
  type StoreObject,
} from '../../../shared/gen/shoal/v1/objects.ts';
import type { StoreAction } from '../../../shared/gen/shoal/v1/store.ts';
import type { ControlDeps } from '../../api/control/deps.ts';
import { authorizeFields } from '../../api/control/permissions/authorize.ts';
import {
  checkPermission,
  nameless,
  subjectOf,
} from '../../api/control/permissions/method-permissions.ts';
import type { NodeListeners } from '../../api/control/permissions/rules.ts';
import {
  createService,
  removeService,
  updateService,
} from '../../api/control/services/services.ts';
import { DraftStore } from '../../store/draft-store.ts';
import { toStoreObject } from '../../store/tables.ts';

/** Control dependencies whose writes go to a draft of the store. `actions` collects them for one real transaction. */
export type Draft = ControlDeps & Readonly<{ store: DraftStore; actions: readonly StoreAction[] }>;

/** On whose behalf a change is made. */
export type Actor = Readonly<{ caller: Caller; listeners?: NodeListeners | undefined }>;

/** The change of one service. `before` is absent for a creation, and `spec` is absent for a removal. */
export type Change = Readonly<{
  before: Service | undefined;
  spec: ServiceSpec | undefined;
  isRollback: boolean;
  /** If true, a spec without `autoscale` removes the stored setting. */
  isComplete: boolean;
  /** The specs that the release has replaced. The change needs no permission for the restricted settings of one of them. */
  replaced?: readonly (ServiceSpec | undefined)[];
}>;

export function draftOf(deps: ControlDeps): Draft {
  const store = new DraftStore(deps.store);
  const actions: StoreAction[] = [];
  const write = async (more: readonly StoreAction[]) => {
    const index = store.write(more, deps.clock.now());
    actions.push(...more);
    return index;
  };
  return { ...deps, store, writer: { write }, actions };
}

/** Authorizes, validates and writes a change. Returns the id of the service. */
export async function applyChange(
  draft: Draft,
  actor: Actor,
  { before, spec, isRollback, isComplete, replaced = [] }: Change,
): Promise<string> {
  const { caller } = actor;
  const after = spec && toStoreObject('service', { ...(before ?? Service.create()), spec });
  const stored = before && toStoreObject('service', before);
  const restored = replaced
    .flatMap((one) => (one ? [toStoreObject('service', { ...Service.create(), spec: one })] : []))
    .find((one) => after && isAuthorized(draft, actor, one, after));
  if (restored && stored) checkPermission(caller, 'change', subjectOf(draft.store, stored));
  authorize(draft, actor, restored ?? stored, after);
  const inScope =
    caller.scope.length === 0
      ? undefined
      : (other: ServiceSpec | undefined) => canChange(caller, other);
  if (before === undefined)
    return spec
      ? createService(draft, spec, undefined, inScope, { rollback: isRollback, isDeployment: true })
      : '';
  if (spec === undefined) {
    await removeService(draft, before.id);
    return before.id;
  }
  return updateService(draft, before.id, spec, {
    version: before.meta?.version ?? 0,
    rollback: isRollback,
    ...(isRollback && { rollbackTo: spec }),
    registryAuthFrom: '',
    removeAutoscale: isComplete,
    isDeployment: true,
    confinesLogin: !can(caller, 'use', nameless('host')),
    inScope,
  });
}

/** Throws ShoalError `permission-denied` unless the actor is allowed to turn `before` into `after`. */
export function authorize(
  { store }: Pick<ControlDeps, 'store'>,
  actor: Actor,
  before: StoreObject | undefined,
  after: StoreObject | undefined,
): void {
  for (const object of [before, after])
    if (object !== undefined) checkPermission(actor.caller, 'change', subjectOf(store, object));
  authorizeFields({ view: store, ...actor }, before, after);
}

export function isAuthorized(...change: Parameters<typeof authorize>): boolean {
  try {
    authorize(...change);
    return true;
  } catch (error) {
    if (isShoalError(error, 'permission-denied')) return false;
    throw error;
  }
}

export function canChange(caller: Caller, spec: ServiceSpec | undefined): boolean {
  return can(caller, 'change', subjectOfSpec(spec));
}

export function subjectOfSpec(spec: ServiceSpec | undefined) {
  return { kind: 'service', name: spec?.name ?? '', labels: spec?.labels ?? {} } as const;
}

export function authorOf({ name, role, scope, mayUseHosts, way, from }: Caller): ReleaseAuthor {
  const limits = scope.map((one) => ({ prefixes: [...one.prefixes], labels: [...one.labels] }));
  return { name, role, scope: limits, mayUseHosts, way, from };
}

export function callerOfAuthor(author: ReleaseAuthor | undefined): Caller {
  const { name = '', role = 'viewer', scope = [], mayUseHosts = false, from = '' } = author ?? {};
  const way = (author?.way ?? 'token') as AuthMethod;
  return { name, role: parseRole(role), scope, mayUseHosts, way, from, credentialId: '' };
}
