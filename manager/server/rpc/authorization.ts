import { ShoalError } from '../../../shared/errors.ts';
import type { AccessService } from '../../../shared/gen/shoal/v1/access.ts';
import type { CertificateAuthorityService } from '../../../shared/gen/shoal/v1/ca.ts';
import type { ControlService } from '../../../shared/gen/shoal/v1/control.ts';
import type { DispatcherService } from '../../../shared/gen/shoal/v1/dispatcher.ts';
import { type Node, NodeRole } from '../../../shared/gen/shoal/v1/objects.ts';
import type { PeerService } from '../../../shared/gen/shoal/v1/peer.ts';
import type { Caller } from '../../../shared/rpc/caller.ts';

/**
 * The kind of caller. `none` has no certificate, and `worker` and `manager` have node certificates. `local` is on this
 * manager's Unix socket, and acts as both the node and its administrator.
 */
export type CallerKind = 'none' | 'worker' | 'manager' | 'local';

type PathOf<S> = { [K in keyof S]: S[K] extends { path: infer P } ? P : never }[keyof S];
export type MethodPath =
  | PathOf<typeof AccessService>
  | PathOf<typeof ControlService>
  | PathOf<typeof DispatcherService>
  | PathOf<typeof CertificateAuthorityService>
  | PathOf<typeof PeerService>;

const ANYONE: readonly CallerKind[] = ['none', 'worker', 'manager', 'local'];
const NODES: readonly CallerKind[] = ['worker', 'manager', 'local'];
const ADMINISTRATORS: readonly CallerKind[] = ['manager', 'local'];
const MANAGERS: readonly CallerKind[] = ['manager'];
const THIS_HOST: readonly CallerKind[] = ['local'];

/**
 * The complete table of which callers can use each method. Anything not listed is denied. A new method does not compile
 * until it is added here.
 */
export const ACCESS: Readonly<Record<MethodPath, readonly CallerKind[]>> = {
  '/shoal.v1.CertificateAuthority/GetRootCertificate': ANYONE,
  '/shoal.v1.CertificateAuthority/IssueNodeCertificate': ANYONE, // Authorized by the join token.
  '/shoal.v1.CertificateAuthority/RenewNodeCertificate': NODES,
  '/shoal.v1.CertificateAuthority/RecoverNodeCertificate': ANYONE, // Authorized by a former certificate's key.
  '/shoal.v1.CertificateAuthority/CancelJoin': NODES, // Only removes the caller itself.

  '/shoal.v1.Dispatcher/Session': NODES,
  '/shoal.v1.Dispatcher/PublishLogs': NODES,
  '/shoal.v1.Dispatcher/AttachNetwork': NODES, // Only for the node's own containers.
  '/shoal.v1.Dispatcher/DetachNetwork': NODES,
  '/shoal.v1.Dispatcher/MatchVolumeNames': NODES,
  '/shoal.v1.Dispatcher/ListVolumeUsers': NODES, // Only for the node's own copies.
  '/shoal.v1.Dispatcher/LocateImage': NODES,
  '/shoal.v1.Dispatcher/ListStandbyImages': NODES, // Only for the node's own copies.
  '/shoal.v1.Dispatcher/CheckInbound': NODES, // Only reports whether the caller itself is reachable.
  '/shoal.v1.Dispatcher/GetDriverSecret': NODES, // Only for the node's own tasks.
  '/shoal.v1.Dispatcher/ReportVolume': NODES, // Only for the node's own claims.
  '/shoal.v1.Dispatcher/RenewVolumeLeases': NODES,
  '/shoal.v1.Dispatcher/CheckIn': NODES,
  '/shoal.v1.Dispatcher/ReadOwnItems': THIS_HOST,
  '/shoal.v1.Dispatcher/ReportCopiedDisk': NODES, // Only about the node itself.
  '/shoal.v1.Dispatcher/ProposeReplication': NODES, // Only for the node's own copies.

  '/shoal.v1.Control/Get': ADMINISTRATORS,
  '/shoal.v1.Control/List': ADMINISTRATORS,
  '/shoal.v1.Control/Create': ADMINISTRATORS,
  '/shoal.v1.Control/Update': ADMINISTRATORS,
  '/shoal.v1.Control/Remove': ADMINISTRATORS,
  '/shoal.v1.Control/GetCluster': ADMINISTRATORS,
  '/shoal.v1.Control/UpdateCluster': ADMINISTRATORS,
  '/shoal.v1.Control/Watch': ADMINISTRATORS,
  '/shoal.v1.Control/GetAutoscaling': ADMINISTRATORS,
  '/shoal.v1.Control/ListProblems': ADMINISTRATORS,
  '/shoal.v1.Control/ListRoutes': ADMINISTRATORS,
  '/shoal.v1.Control/ServiceLogs': ADMINISTRATORS,
  '/shoal.v1.Control/ExplainService': ADMINISTRATORS,
  '/shoal.v1.Control/GetServiceFailures': ADMINISTRATORS,
  '/shoal.v1.Control/FindAccessLogs': THIS_HOST,
  '/shoal.v1.Control/FindUsageNodes': THIS_HOST,
  '/shoal.v1.Control/PlanService': ADMINISTRATORS,
  '/shoal.v1.Control/CheckChanges': ADMINISTRATORS,
  '/shoal.v1.Control/CreateRelease': ADMINISTRATORS,
  '/shoal.v1.Control/ListReleases': ADMINISTRATORS,
  '/shoal.v1.Control/ListOperations': ADMINISTRATORS,
  '/shoal.v1.Control/ListServerLoss': ADMINISTRATORS,
  '/shoal.v1.Control/ListImbalances': ADMINISTRATORS,
  '/shoal.v1.Control/CheckDeployment': ADMINISTRATORS,
  '/shoal.v1.Control/CancelRelease': ADMINISTRATORS,
  '/shoal.v1.Control/ListGitSources': ADMINISTRATORS,
  '/shoal.v1.Control/ChangeGitSource': ADMINISTRATORS,
  '/shoal.v1.Control/RemoveReleases': ADMINISTRATORS,
  '/shoal.v1.Control/ListStackData': ADMINISTRATORS,
  '/shoal.v1.Control/DeleteStackData': ADMINISTRATORS,
  '/shoal.v1.Control/GetStackValues': ADMINISTRATORS,
  '/shoal.v1.Control/UpdateStackValues': ADMINISTRATORS,
  '/shoal.v1.Control/PruneReleases': ADMINISTRATORS,
  '/shoal.v1.Control/ListCertificates': ADMINISTRATORS,
  '/shoal.v1.Control/RenewCertificate': ADMINISTRATORS,
  '/shoal.v1.Control/ListVolumeLocations': ADMINISTRATORS,
  '/shoal.v1.Control/ChangeVolumeLocation': ADMINISTRATORS,
  '/shoal.v1.Control/ReplaceVolumes': ADMINISTRATORS,
  '/shoal.v1.Control/ListBackups': ADMINISTRATORS,
  '/shoal.v1.Control/ChangeMaintenance': ADMINISTRATORS,
  '/shoal.v1.Control/ChangeOneOffTask': ADMINISTRATORS,
  '/shoal.v1.Control/ChangeRecovery': ADMINISTRATORS,
  '/shoal.v1.Control/ReadAcmeDirectory': ADMINISTRATORS,
  '/shoal.v1.Control/ListAlertSinks': ADMINISTRATORS,
  '/shoal.v1.Control/TestAlertSink': ADMINISTRATORS,
  '/shoal.v1.Control/GetUnlockKey': THIS_HOST,
  '/shoal.v1.Control/FollowUnlockKey': THIS_HOST,
  '/shoal.v1.Control/Backup': THIS_HOST, // A backup contains the cluster's CA key.
  '/shoal.v1.Control/GetMetrics': THIS_HOST,
  '/shoal.v1.Control/GetNodeLoads': ADMINISTRATORS,
  '/shoal.v1.Control/GetTaskSummary': ADMINISTRATORS,
  '/shoal.v1.Control/GetTaskPage': ADMINISTRATORS,
  '/shoal.v1.Control/IssueServerCertificate': THIS_HOST, // The call can issue a certificate for any name.
  '/shoal.v1.Control/FindTaskContainer': THIS_HOST,
  '/shoal.v1.Control/FindVolumeHost': THIS_HOST,

  // Calls on behalf of a user are also authorized by manager/api/control/permissions/method-permissions.ts.
  '/shoal.v1.Access/Identify': ADMINISTRATORS,
  '/shoal.v1.Access/GetSignInMethods': ADMINISTRATORS,
  '/shoal.v1.Access/BeginProviderSignIn': ADMINISTRATORS,
  '/shoal.v1.Access/SignIn': ADMINISTRATORS,
  '/shoal.v1.Access/ChangePassword': ADMINISTRATORS,
  '/shoal.v1.Access/SignOut': ADMINISTRATORS,
  '/shoal.v1.Access/ListUsers': ADMINISTRATORS,
  '/shoal.v1.Access/CreateUser': ADMINISTRATORS,
  '/shoal.v1.Access/UpdateUser': ADMINISTRATORS,
  '/shoal.v1.Access/RemoveUser': ADMINISTRATORS,
  '/shoal.v1.Access/CreateCredential': ADMINISTRATORS,
  '/shoal.v1.Access/RemoveCredential': ADMINISTRATORS,
  '/shoal.v1.Access/ReadAudit': ADMINISTRATORS,

  '/shoal.v1.Peer/JoinRaft': MANAGERS,
  '/shoal.v1.Peer/LeaveRaft': ADMINISTRATORS, // The local shoald also calls this when it leaves the cluster.
  '/shoal.v1.Peer/ReportTaskStatuses': MANAGERS,
  '/shoal.v1.Peer/ReportLiveness': MANAGERS,
  '/shoal.v1.Peer/AwaitApplied': MANAGERS,
  '/shoal.v1.Peer/ReportSamples': MANAGERS,
  '/shoal.v1.Peer/Logs': MANAGERS,
  '/shoal.v1.Peer/ReadAudit': MANAGERS,
};

export type Verdict =
  | Readonly<{ kind: 'allowed'; as: CallerKind }>
  | Readonly<{ kind: 'refused'; error: ShoalError }>
  /**
   * The caller's node is not in this replica, either because it was removed or because it has not been replicated yet.
   */
  | Readonly<{ kind: 'node-unknown'; nodeId: string }>;

/**
 * Authorizes one call. `node` is the caller's node in the store. A manager certificate stays valid for weeks after a
 * demotion, so it counts only while the node has the manager role or is still a Raft member.
 */
export function authorize(
  path: MethodPath,
  caller: Caller | undefined,
  node: Node | undefined,
  clusterId: string,
): Verdict {
  const allowed: readonly CallerKind[] = ACCESS[path] ?? [];
  if (allowed.includes('none'))
    return { kind: 'allowed', as: caller ? kindOf(caller, node) : 'none' };
  if (caller === undefined) {
    return refused(
      'unauthenticated',
      `${path} requires a client certificate issued by the cluster: join the cluster first`,
    );
  }
  if (caller.clusterId !== clusterId) {
    return refused(
      'permission-denied',
      `the certificate of node ${caller.nodeId} belongs to cluster ${caller.clusterId}, not ${clusterId}`,
    );
  }
  if (!caller.local && node === undefined) return { kind: 'node-unknown', nodeId: caller.nodeId };
  const as = kindOf(caller, node);
  if (allowed.includes(as)) return { kind: 'allowed', as };
  return refused('permission-denied', DENIAL_MESSAGES[as](path, caller.nodeId));
}

const DENIAL_MESSAGES: Readonly<Record<CallerKind, (path: string, nodeId: string) => string>> = {
  none: (path) => `${path} requires authentication`,
  worker: (path, nodeId) => `node ${nodeId} is a worker: only managers may call ${path}`,
  manager: (path) => `${path} can only be called through the manager's local socket`,
  local: (path) => `${path} can only be called by other managers, not through the local socket`,
};

function kindOf(caller: Caller, node: Node | undefined): CallerKind {
  if (caller.local) return 'local';
  const isManager =
    caller.role === 'manager' &&
    (node?.spec?.role === NodeRole.MANAGER || node?.managerStatus !== undefined);
  return isManager ? 'manager' : 'worker';
}

function refused(code: 'unauthenticated' | 'permission-denied', message: string): Verdict {
  return { kind: 'refused', error: new ShoalError(code, message) };
}
