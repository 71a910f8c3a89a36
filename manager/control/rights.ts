import type { Caller } from '../../shared/access/caller.ts';
import {
  type AccessKind,
  type AccessObject,
  type Action,
  missingRight,
} from '../../shared/access/can.ts';
import { ShoalError } from '../../shared/errors.ts';
import type { AccessService } from '../../shared/gen/shoal/v1/access.ts';
import type { ControlService } from '../../shared/gen/shoal/v1/control.ts';
import type { StoreObject } from '../../shared/gen/shoal/v1/objects.ts';
import { displayName } from '../model/find.ts';
import type { ReadView } from '../store/types.ts';

type PathOf<S> = { [K in keyof S]: S[K] extends { path: infer P } ? P : never }[keyof S];
export type JudgedPath = PathOf<typeof ControlService> | PathOf<typeof AccessService>;

/** `by-object`: `JudgedControl` looks at what is read or changed. */
type Rule = 'by-object' | 'nobody' | Readonly<{ action: Action; kind: AccessKind }>;

const CHANGES_CLUSTER: Rule = { action: 'change', kind: 'cluster' };
const CHANGES_USERS: Rule = { action: 'change', kind: 'user' };

/**
 * Rights that each call needs which is made in somebody's name: the whole of it. A new method does not compile until it stands
 * here. `nobody`: hosts call it for themselves alone.
 */
export const RIGHTS: Readonly<Record<JudgedPath, Rule>> = {
  '/shoal.v1.Control/Get': 'by-object',
  '/shoal.v1.Control/List': 'by-object',
  '/shoal.v1.Control/Create': 'by-object',
  '/shoal.v1.Control/Update': 'by-object',
  '/shoal.v1.Control/Remove': 'by-object',
  '/shoal.v1.Control/GetCluster': 'by-object', // without the join tokens
  '/shoal.v1.Control/UpdateCluster': 'by-object',
  '/shoal.v1.Control/Watch': 'by-object',
  '/shoal.v1.Control/GetAutoscaling': 'by-object',
  '/shoal.v1.Control/ServiceLogs': 'by-object',
  '/shoal.v1.Control/ExplainService': 'by-object',
  '/shoal.v1.Control/PlanService': 'by-object',
  '/shoal.v1.Control/GetUnlockKey': CHANGES_CLUSTER,
  '/shoal.v1.Control/FollowUnlockKey': 'nobody',
  '/shoal.v1.Control/Backup': 'nobody',
  '/shoal.v1.Control/GetMetrics': { action: 'use', kind: 'host' },
  '/shoal.v1.Control/GetNodeLoads': { action: 'read', kind: 'node' },
  '/shoal.v1.Control/IssueServerCertificate': 'nobody',
  '/shoal.v1.Control/FindTaskContainer': 'by-object', // refused calls are written down, too
  '/shoal.v1.Control/FindVolumeHost': 'by-object',

  '/shoal.v1.Access/Identify': 'nobody',
  '/shoal.v1.Access/BeginProviderSignIn': 'nobody',
  '/shoal.v1.Access/SignIn': 'nobody',
  '/shoal.v1.Access/ChangePassword': 'nobody',
  '/shoal.v1.Access/SignOut': 'nobody',
  '/shoal.v1.Access/ListUsers': { action: 'read', kind: 'user' },
  '/shoal.v1.Access/CreateUser': CHANGES_USERS,
  '/shoal.v1.Access/UpdateUser': CHANGES_USERS,
  '/shoal.v1.Access/RemoveUser': CHANGES_USERS,
  '/shoal.v1.Access/CreateCredential': CHANGES_USERS,
  '/shoal.v1.Access/RemoveCredential': CHANGES_USERS,
  '/shoal.v1.Access/ReadAudit': { action: 'read', kind: 'audit' },
};

/** Throws ShoalError `permission-denied` for a call that the caller may not make, whatever it is about. */
export function checkCall(caller: Caller, path: JudgedPath): void {
  if (caller.way === 'socket') return; // the host itself, as its certificate or socket proves
  const rule = RIGHTS[path];
  if (rule === 'by-object') return;
  if (rule !== 'nobody') {
    checkRight(caller, rule.action, nameless(rule.kind));
    return;
  }
  throw new ShoalError('permission-denied', `${path} is for the hosts of the cluster themselves`);
}

/** Throws ShoalError `permission-denied` with the right that is missing. */
export function checkRight(caller: Caller, action: Action, object: AccessObject): void {
  const missing = missingRight(caller, action, object);
  if (missing !== undefined) throw new ShoalError('permission-denied', missing);
}

export function nameless(kind: AccessKind): AccessObject {
  return { kind, name: '', labels: {} };
}

/** An object of the store as rights look at it. Memory of the autoscaler counts as its service. */
export function subjectOf(view: Pick<ReadView, 'get'>, object: StoreObject): AccessObject {
  const { kind } = object;
  switch (kind?.$case) {
    case 'service':
    case 'network':
    case 'secret':
    case 'config': {
      const { spec } = kind.value;
      return { kind: kind.$case, name: spec?.name ?? '', labels: spec?.labels ?? {} };
    }
    case 'task': {
      // The task's own copy of the labels dates from its creation.
      const labels = view.get('service', kind.value.serviceId)?.spec?.labels ?? {};
      return { kind: 'task', name: kind.value.serviceName, labels };
    }
    case 'node': {
      const name = displayName('node', kind.value);
      return { kind: 'node', name, labels: kind.value.spec?.labels ?? {} };
    }
    case 'autoscaling': {
      const labels = view.get('service', kind.value.id)?.spec?.labels ?? {};
      return { kind: 'service', name: kind.value.serviceName, labels };
    }
    case 'user':
    case 'credential':
      return nameless('user');
    default:
      return nameless('cluster');
  }
}
