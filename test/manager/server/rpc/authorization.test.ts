// Tests every method against every kind of caller. The expected table is maintained separately from the code, so that a
// worker's permissions cannot change by accident.
import test from 'ava';
import {
  ACCESS,
  authorize,
  type CallerKind,
  type MethodPath,
} from '../../../../manager/server/rpc/authorization.ts';
import { FORWARDED_BY, FORWARDED_FOR, Guard } from '../../../../manager/server/rpc/guard.ts';
import { createAction } from '../../../../manager/store/tables.ts';
import { SOCKET_CALLER } from '../../../../shared/access/caller.ts';
import { claimOf } from '../../../../shared/access/claim.ts';
import { isShoalError } from '../../../../shared/errors.ts';
import { AccessService } from '../../../../shared/gen/shoal/v1/access.ts';
import { CertificateAuthorityService } from '../../../../shared/gen/shoal/v1/ca.ts';
import { ControlService } from '../../../../shared/gen/shoal/v1/control.ts';
import { DispatcherService } from '../../../../shared/gen/shoal/v1/dispatcher.ts';
import { Credential, type Node, NodeRole, User } from '../../../../shared/gen/shoal/v1/objects.ts';
import { PeerService } from '../../../../shared/gen/shoal/v1/peer.ts';
import type { Caller } from '../../../../shared/rpc/caller.ts';
import { clusterFixture, nodeFixture } from '../../../support/objects.ts';
import { storeFixture } from '../../../support/store.ts';

const EXPECTED: Readonly<Record<string, string>> = {
  //                                               none worker manager local
  'CertificateAuthority/GetRootCertificate': '        yes yes yes yes',
  'CertificateAuthority/IssueNodeCertificate': '      yes yes yes yes',
  'CertificateAuthority/RenewNodeCertificate': '      no  yes yes yes',
  'CertificateAuthority/RecoverNodeCertificate': '    yes yes yes yes',
  'CertificateAuthority/CancelJoin': '                no  yes yes yes',
  'Dispatcher/Session': '                             no  yes yes yes',
  'Dispatcher/PublishLogs': '                         no  yes yes yes',
  'Dispatcher/AttachNetwork': '                       no  yes yes yes',
  'Dispatcher/ListVolumeUsers': '                     no  yes yes yes',
  'Dispatcher/MatchVolumeNames': '                    no  yes yes yes',
  'Dispatcher/DetachNetwork': '                       no  yes yes yes',
  'Dispatcher/LocateImage': '                         no  yes yes yes',
  'Dispatcher/ListStandbyImages': '                   no  yes yes yes',
  'Dispatcher/CheckInbound': '                        no  yes yes yes',
  'Dispatcher/ReportVolume': '                        no  yes yes yes',
  'Dispatcher/CheckIn': '                             no  yes yes yes',
  'Dispatcher/ReadOwnItems': '                        no  no  no  yes',
  'Dispatcher/ReportCopiedDisk': '                    no  yes yes yes',
  'Dispatcher/ProposeReplication': '                  no  yes yes yes',
  'Dispatcher/RenewVolumeLeases': '                   no  yes yes yes',
  'Dispatcher/GetDriverSecret': '                     no  yes yes yes',
  'Control/Get': '                                    no  no  yes yes',
  'Control/List': '                                   no  no  yes yes',
  'Control/Create': '                                 no  no  yes yes',
  'Control/Update': '                                 no  no  yes yes',
  'Control/Remove': '                                 no  no  yes yes',
  'Control/GetCluster': '                             no  no  yes yes',
  'Control/UpdateCluster': '                          no  no  yes yes',
  'Control/Watch': '                                  no  no  yes yes',
  'Control/ListProblems': '                           no  no  yes yes',
  'Control/ListRoutes': '                             no  no  yes yes',
  'Control/GetAutoscaling': '                         no  no  yes yes',
  'Control/ServiceLogs': '                            no  no  yes yes',
  'Control/ExplainService': '                         no  no  yes yes',
  'Control/GetServiceFailures': '                     no  no  yes yes',
  'Control/FindAccessLogs': '                         no  no  no  yes',
  'Control/FindUsageNodes': '                         no  no  no  yes',
  'Control/CheckChanges': '                           no  no  yes yes',
  'Control/CreateRelease': '                          no  no  yes yes',
  'Control/ListReleases': '                           no  no  yes yes',
  'Control/ListOperations': '                         no  no  yes yes',
  'Control/ListServerLoss': '                         no  no  yes yes',
  'Control/ListImbalances': '                         no  no  yes yes',
  'Control/CheckDeployment': '                        no  no  yes yes',
  'Control/CancelRelease': '                          no  no  yes yes',
  'Control/ListGitSources': '                         no  no  yes yes',
  'Control/ChangeGitSource': '                        no  no  yes yes',
  'Control/RemoveReleases': '                         no  no  yes yes',
  'Control/ListStackData': '                          no  no  yes yes',
  'Control/DeleteStackData': '                        no  no  yes yes',
  'Control/GetStackValues': '                         no  no  yes yes',
  'Control/UpdateStackValues': '                      no  no  yes yes',
  'Control/PruneReleases': '                          no  no  yes yes',
  'Control/PlanService': '                            no  no  yes yes',
  'Control/ListCertificates': '                       no  no  yes yes',
  'Control/ListVolumeLocations': '                    no  no  yes yes',
  'Control/ChangeVolumeLocation': '                   no  no  yes yes',
  'Control/ReplaceVolumes': '                         no  no  yes yes',
  'Control/ListBackups': '                            no  no  yes yes',
  'Control/ChangeMaintenance': '                      no  no  yes yes',
  'Control/ChangeOneOffTask': '                       no  no  yes yes',
  'Control/ChangeRecovery': '                         no  no  yes yes',
  'Control/RenewCertificate': '                       no  no  yes yes',
  'Control/ReadAcmeDirectory': '                      no  no  yes yes',
  'Control/ListAlertSinks': '                         no  no  yes yes',
  'Control/TestAlertSink': '                          no  no  yes yes',
  'Control/GetUnlockKey': '                           no  no  no  yes',
  'Control/FollowUnlockKey': '                        no  no  no  yes',
  'Control/Backup': '                                 no  no  no  yes',
  'Control/GetMetrics': '                             no  no  no  yes',
  'Control/GetNodeLoads': '                           no  no  yes yes',
  'Control/GetTaskSummary': '                         no  no  yes yes',
  'Control/GetTaskPage': '                            no  no  yes yes',
  'Control/IssueServerCertificate': '                 no  no  no  yes',
  'Control/FindTaskContainer': '                      no  no  no  yes',
  'Control/FindVolumeHost': '                         no  no  no  yes',
  'Access/Identify': '                             no  no  yes yes',
  'Access/GetSignInMethods': '                     no  no  yes yes',
  'Access/BeginProviderSignIn': '                  no  no  yes yes',
  'Access/SignIn': '                               no  no  yes yes',
  'Access/ChangePassword': '                               no  no  yes yes',
  'Access/SignOut': '                              no  no  yes yes',
  'Access/ListUsers': '                            no  no  yes yes',
  'Access/CreateUser': '                           no  no  yes yes',
  'Access/UpdateUser': '                           no  no  yes yes',
  'Access/RemoveUser': '                           no  no  yes yes',
  'Access/CreateCredential': '                     no  no  yes yes',
  'Access/RemoveCredential': '                     no  no  yes yes',
  'Access/ReadAudit': '                            no  no  yes yes',
  'Peer/JoinRaft': '                                  no  no  yes no',
  'Peer/LeaveRaft': '                                 no  no  yes yes',
  'Peer/ReportTaskStatuses': '                        no  no  yes no',
  'Peer/ReportLiveness': '                            no  no  yes no',
  'Peer/ReportSamples': '                             no  no  yes no',
  'Peer/AwaitApplied': '                              no  no  yes no',
  'Peer/Logs': '                                      no  no  yes no',
  'Peer/ReadAudit': '                                 no  no  yes no',
};
const KINDS: readonly CallerKind[] = ['none', 'worker', 'manager', 'local'];

const worker = nodeFixture({ id: 'w', spec: { role: NodeRole.WORKER } });
const manager = nodeFixture({ id: 'm', spec: { role: NodeRole.MANAGER } });

function callerOf(kind: CallerKind, clusterId = 'c'): [Caller | undefined, Node | undefined] {
  switch (kind) {
    case 'none':
      return [undefined, undefined];
    case 'worker':
      return [{ nodeId: 'w', role: 'worker', clusterId, local: false }, worker];
    case 'manager':
      return [{ nodeId: 'm', role: 'manager', clusterId, local: false }, manager];
    case 'local':
      return [{ nodeId: 'm', role: 'manager', clusterId, local: true }, manager];
  }
}

test('the authorization table lists exactly the methods of all services', (t) => {
  const services = [
    AccessService,
    ControlService,
    DispatcherService,
    CertificateAuthorityService,
    PeerService,
  ];
  const paths = services.flatMap((service) => Object.values(service).map(({ path }) => path));
  t.deepEqual(Object.keys(ACCESS).sort(), paths.sort());
  t.deepEqual(
    Object.keys(EXPECTED)
      .map((name) => `/shoal.v1.${name}`)
      .sort(),
    paths.sort(),
  );
});

for (const [method, row] of Object.entries(EXPECTED)) {
  test(`${method} is allowed for: ${row.trim().replaceAll(/\s+/g, ' ')}`, (t) => {
    const words = row.trim().split(/\s+/);
    for (const [i, kind] of KINDS.entries()) {
      const [caller, node] = callerOf(kind);
      const verdict = authorize(`/shoal.v1.${method}` as MethodPath, caller, node, 'c');
      t.is(verdict.kind, words[i] === 'yes' ? 'allowed' : 'refused', kind);
    }
  });
}

test('a method that is not in the table is denied to all callers', (t) => {
  for (const kind of KINDS) {
    const [caller, node] = callerOf(kind);
    t.is(authorize('/shoal.v1.Control/Explode' as MethodPath, caller, node, 'c').kind, 'refused');
  }
});

test('denials include the remedy and the correct status code', (t) => {
  const path = '/shoal.v1.Control/Create';
  const refusal = (...args: Parameters<typeof authorize>) => {
    const verdict = authorize(...args);
    return verdict.kind === 'refused' ? `${verdict.error.code}: ${verdict.error.message}` : '';
  };
  t.regex(refusal(path, undefined, undefined, 'c'), /^unauthenticated: .*join the cluster first/);
  t.regex(refusal(path, ...callerOf('worker'), 'c'), /^permission-denied: node w is a worker/);
  t.regex(
    refusal(path, ...callerOf('manager', 'd'), 'c'),
    /^permission-denied: .* belongs to cluster d, not/,
  );
});

test('a manager certificate is accepted while its node has the manager role or is still a member', (t) => {
  const [caller] = callerOf('manager');
  const as = (node: Node) => {
    const verdict = authorize('/shoal.v1.Dispatcher/Session', caller, node, 'c');
    return verdict.kind === 'allowed' ? verdict.as : verdict.kind;
  };
  t.is(as(manager), 'manager');
  t.is(as(worker), 'worker', 'demoted, and out of consensus');
  t.is(
    as({
      ...worker,
      managerStatus: { raftId: '1', address: '', raftAddress: '', leader: false, reachable: true },
    }),
    'manager',
  );
  const [byWorker] = callerOf('worker');
  const promoted = authorize('/shoal.v1.Control/Get', byWorker, manager, 'c');
  t.is(promoted.kind, 'refused', 'promoted, but without a manager’s certificate yet');
});

async function guardWith(nodes: readonly Node[]) {
  const fixture = await storeFixture({ cluster: [clusterFixture({ id: 'c' })], node: nodes });
  const guard = new Guard({ ...fixture, clusterId: 'c' });
  const admit = (caller: Caller | undefined, metadata: Record<string, string> = {}) =>
    guard.admit('/shoal.v1.CertificateAuthority/RenewNodeCertificate', {
      caller,
      metadata: (key) => metadata[key],
      signal: new AbortController().signal,
    });
  return { ...fixture, admit };
}

test('a stream is closed when its token expires', async (t) => {
  const { store, writer, clock, consensus } = await storeFixture({});
  const user = User.fromPartial({ id: 'u', spec: { name: 'vic', role: 'viewer' } });
  const expiresAtMs = clock.now() + 90_000;
  const token = Credential.fromPartial({ id: 't', userId: 'u', kind: 'token', expiresAtMs });
  await writer.write([createAction('user', user), createAction('credential', token)]);
  const guard = new Guard({ store, consensus, clock, clusterId: 'c' });
  const claim = claimOf({ ...SOCKET_CALLER, name: 'vic', way: 'token', credentialId: 't' });
  const origin = {
    caller: callerOf('local')[0],
    metadata: (key: string) => claim?.[key],
    signal: new AbortController().signal,
  };
  const path = '/shoal.v1.Control/Watch';
  const { signal } = guard.follow(path, origin, (await guard.admit(path, origin)).user);
  await clock.advance(89_999);
  t.false(signal.aborted);
  await clock.advance(1);
  t.true(isShoalError(signal.reason, 'unauthenticated'));
});

test('a removed node is rejected after a read barrier', async (t) => {
  const { admit, consensus } = await guardWith([]);
  const error = await t.throwsAsync(() => admit(callerOf('worker')[0]));
  t.true(isShoalError(error, 'permission-denied'));
  t.regex(error?.message ?? '', /node w was removed/);
  t.is(consensus.barriers, 1);
});

test('a replica without cluster state never reports a node as removed', async (t) => {
  const fixture = await storeFixture({});
  const guard = new Guard({ ...fixture, clusterId: 'c' });
  const origin = { metadata: () => undefined, signal: new AbortController().signal };
  for (const kind of ['worker', 'manager'] as const) {
    const call = guard.admit('/shoal.v1.Dispatcher/Session', {
      caller: callerOf(kind)[0],
      ...origin,
    });
    const error = await t.throwsAsync(call);
    t.true(isShoalError(error, 'unavailable'), error?.message);
  }
});

test('a lagging replica accepts a node that has just joined through the leader', async (t) => {
  const { admit, consensus, writer } = await guardWith([]);
  consensus.readBarrier = async () => {
    await writer.write([createAction('node', worker)]);
    return 1;
  };
  t.like(await admit(callerOf('worker')[0]), { as: 'worker', nodeId: 'w', isForwarded: false });
});

test('only managers can call on behalf of another node', async (t) => {
  const { admit } = await guardWith([worker, manager]);
  const metadata = { [FORWARDED_BY]: 'x', [FORWARDED_FOR]: 'victim' };
  t.like(await admit(callerOf('manager')[0], metadata), { nodeId: 'victim', isForwarded: true });
  t.like(await admit(callerOf('worker')[0], metadata), { nodeId: 'w', isForwarded: false });
  t.like(await admit(callerOf('local')[0], metadata), { nodeId: 'm', isForwarded: false });
});
