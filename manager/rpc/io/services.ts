import type { Clock } from '../../../shared/clock.ts';
import { messageOf, ShoalError } from '../../../shared/errors.ts';
import { AccessService } from '../../../shared/gen/shoal/v1/access.ts';
import { CertificateAuthorityService } from '../../../shared/gen/shoal/v1/ca.ts';
import { ControlService } from '../../../shared/gen/shoal/v1/control.ts';
import { DispatcherService } from '../../../shared/gen/shoal/v1/dispatcher.ts';
import { PeerService } from '../../../shared/gen/shoal/v1/peer.ts';
import { listeningPorts } from '../../../shared/io/listening-ports.ts';
import { processMetrics } from '../../../shared/io/process-metrics.ts';
import type { Log } from '../../../shared/log.ts';
import type { IdentitySource } from '../../../shared/pki/identity.ts';
import { signImageTicket } from '../../../shared/pki/io/image-ticket.ts';
import type { Random } from '../../../shared/random.ts';
import {
  handleBidi,
  handleServerStream,
  handleUnary,
  type RpcServer,
} from '../../../shared/rpc/io/server.ts';
import { AccessControl } from '../../access/access-control.ts';
import { oidcClient } from '../../access/io/oidc-client.ts';
import { systemSecrets } from '../../access/io/secrets.ts';
import { ProviderSignIn } from '../../access/provider.ts';
import type { AuditLog } from '../../audit/audit-log.ts';
import { mergeLines } from '../../audit/entries.ts';
import { Autoscaler } from '../../autoscaler/autoscaler.ts';
import { decide } from '../../autoscaler/decide.ts';
import { createOutsideReader } from '../../autoscaler/sources/io/outside-reader.ts';
import { CertificateAuthority } from '../../ca/authority.ts';
import { localSigner } from '../../ca/io/signer.ts';
import { type BackupDeps, backup } from '../../control/backup.ts';
import type { Control } from '../../control/control.ts';
import { JudgedControl } from '../../control/judged-control.ts';
import { autoscaleMetrics, managerMetrics } from '../../control/metrics.ts';
import { findTaskContainer } from '../../control/task-container.ts';
import { findVolumeHost } from '../../control/volume-host.ts';
import { Dispatcher } from '../../dispatcher/dispatcher.ts';
import { driverSecret, type PluginCall } from '../../dispatcher/driver-secret.ts';
import { imageSources } from '../../dispatcher/image-sources.ts';
import { reachesNode } from '../../dispatcher/io/reach-node.ts';
import { tcpConnections } from '../../dispatcher/io/tcp-connections.ts';
import { LeaderLiveness } from '../../dispatcher/leader-liveness.ts';
import { LogBroker } from '../../logs/broker.ts';
import { toMessages } from '../../logs/wire.ts';
import { runMembers } from '../../members/loop.ts';
import { Members } from '../../members/members.ts';
import type { ExternalDeps } from '../../model/external-signer.ts';
import { factsOf, touchesFacts } from '../../model/facts.ts';
import type { Consensus, StateMachine } from '../../raft/client/consensus.ts';
import type { WatchableStore, Writer } from '../../store/types.ts';
import { type Admitted, Guard } from '../guard.ts';
import { leaderLink, leaderSide } from '../leader-link.ts';
import { ManagerChannels } from './manager-channels.ts';
import { Methods } from './methods.ts';

export type ManagerServicesDeps = Readonly<{
  identity: IdentitySource;
  store: WatchableStore & Pick<StateMachine, 'snapshot'>;
  writer: Writer;
  consensus: Consensus;
  control: Control;
  audit: AuditLog;
  clock: Clock;
  random: Random;
  log: Log;
  callPlugin: PluginCall;
  /** Reports whether shoald is running on this host. */
  isAgentAlive: () => boolean;
  /** Yields the unlock key for this host's TLS key, initially and after each change. Undefined means no encryption. */
  tlsKeys: (signal: AbortSignal) => AsyncIterable<Uint8Array | undefined>;
}> &
  ExternalDeps;

/** The wire representation of "no unlock key". */
const NO_KEY = new Uint8Array(0);

type LeaderLoop = Readonly<{ name: string; run: (signal: AbortSignal) => Promise<void> }>;

export type ManagerServices = Readonly<{
  /** Registers all services. Call it before the server listens. */
  register(server: RpcServer): void;
  /** The loops to run while this manager is the leader. Each exits when its signal aborts. */
  leaderLoops: readonly LeaderLoop[];
  /**
   * Runs agent sessions and reports to the leader for the manager's lifetime. When the signal aborts, it ends all
   * streams.
   */
  run(signal: AbortSignal): Promise<void>;
  dispatcher: Dispatcher;
  liveness: LeaderLiveness;
  members: Members;
  authority: CertificateAuthority;
  logs: LogBroker;
}>;

/** Creates and connects the manager's RPC services. */
export function createManagerServices(deps: ManagerServicesDeps): ManagerServices {
  const { identity, store, writer, consensus, control, audit, clock, random, log } = deps;
  const { nodeId, clusterId } = identity.current().holder;
  const stop = new AbortController();
  const channels = new ManagerChannels(identity);
  const liveness = new LeaderLiveness({
    store,
    writer,
    consensus,
    clock,
    log: log.with({ part: 'liveness' }),
  });
  const members = new Members({
    store,
    writer,
    consensus,
    clock,
    random,
    log: log.with({ part: 'members' }),
  });
  const authority = new CertificateAuthority({
    store,
    writer,
    signer: localSigner,
    external: deps.external,
    clock,
    random,
    log: log.with({ part: 'ca' }),
  });
  const autoscalerLog = log.with({ part: 'autoscaler' });
  const autoscaler = new Autoscaler({
    store,
    writer,
    clock,
    random,
    log: autoscalerLog,
    decide,
    openOutside: () => createOutsideReader({ store, clock, random, log: autoscalerLog }),
  });
  const side = leaderSide(writer, liveness, autoscaler, (networkIds) =>
    dispatcher.followers(networkIds),
  );
  const dispatcher = new Dispatcher({
    nodeId,
    store,
    consensus,
    leader: leaderLink(consensus, side, channels),
    connections: tcpConnections,
    isAgentAlive: deps.isAgentAlive,
    clock,
    random,
    log: log.with({ part: 'dispatcher' }),
  });
  const logs = new LogBroker({
    nodeId,
    store,
    sessions: dispatcher,
    peers: channels,
    clock,
    random,
    log: log.with({ part: 'logs' }),
  });
  const people = new AccessControl({
    store,
    writer,
    consensus,
    clock,
    random,
    secrets: systemSecrets(),
    provider: new ProviderSignIn(store, oidcClient),
  });
  const hostOf = (id: string) => store.get('node', id)?.description?.hostname || id;
  const readListeners = async () => ({ nodeId, ports: await listeningPorts() });
  const judged = ({ user, nodeId: host }: Admitted) =>
    new JudgedControl(
      { control, store, consensus, audit: audit.by(hostOf(host)), readListeners },
      user,
    );
  const guard = new Guard({ store, consensus, clusterId, clock });
  const methods = new Methods({ nodeId, guard, channels, consensus, clock, stop: stop.signal });

  function register(server: RpcServer): void {
    server.serve(
      CONTROL_ON_SERVER,
      controlHandlers(
        methods,
        { control, judged, hostOf, autoscaler, logs, liveness, authority },
        deps,
      ),
    );
    server.serve(AccessService, accessHandlers(methods, { people, hostOf, channels }, deps));
    server.serve(
      DISPATCHER_ON_SERVER,
      dispatcherHandlers(methods, { control, dispatcher, logs }, deps),
    );
    server.serve(CertificateAuthorityService, authorityHandlers(methods, authority));
    server.serve(PeerService, peerHandlers(methods, { members, side, logs, audit }));
  }

  async function run(signal: AbortSignal): Promise<void> {
    const unsubscribe = store.onCommit((batch) => {
      if (!touchesFacts(batch)) return;
      channels.keepOnly(new Set(factsOf(store).managers.map(({ address }) => address)));
    });
    try {
      await dispatcher.run(signal);
    } finally {
      unsubscribe();
      stop.abort(new ShoalError('unavailable', 'this manager stops: use another one'));
      channels.close();
    }
  }

  return {
    register,
    run,
    leaderLoops: [
      { name: 'liveness', run: (signal) => liveness.run(signal) },
      { name: 'autoscaler', run: (signal) => autoscaler.run(signal) },
      { name: 'members', run: (signal) => runMembers({ members, store, clock }, signal) },
    ],
    dispatcher,
    liveness,
    members,
    authority,
    logs,
  };
}

/**
 * The server's definition of the Control service. It has the same wire format, but `list` yields pre-encoded messages.
 */
const CONTROL_ON_SERVER = {
  ...ControlService,
  list: {
    ...ControlService.list,
    responseSerialize: (bytes: Buffer): Buffer => bytes,
    responseDeserialize: (bytes: Buffer): Buffer => bytes,
  },
} as const;

function controlHandlers(
  methods: Methods,
  {
    control,
    judged,
    hostOf,
    autoscaler,
    logs,
    liveness,
    authority,
  }: Readonly<{
    control: Control;
    judged: (admitted: Admitted) => JudgedControl;
    hostOf: (nodeId: string) => string;
    autoscaler: Autoscaler;
    logs: LogBroker;
    liveness: LeaderLiveness;
    authority: CertificateAuthority;
  }>,
  deps: BackupDeps & Pick<ManagerServicesDeps, 'tlsKeys' | 'consensus' | 'audit'>,
) {
  const path = {
    get: ControlService.get.path,
    list: ControlService.list.path,
    getCluster: ControlService.getCluster.path,
    getUnlockKey: ControlService.getUnlockKey.path,
    watch: ControlService.watch.path,
    serviceLogs: ControlService.serviceLogs.path,
  };
  return {
    get: handleUnary(
      methods.here(path.get, (request, signal, by) => judged(by).get(request, signal)),
    ),
    list: handleServerStream(
      methods.stream(path.list, async function* (request, signal, by) {
        yield* await judged(by).listChunks(request, signal);
      }),
    ),
    create: handleUnary(
      methods.onLeader(ControlService.create, (request, signal, by) =>
        judged(by).create(request, signal),
      ),
    ),
    update: handleUnary(
      methods.onLeader(ControlService.update, (request, signal, by) =>
        judged(by).update(request, signal),
      ),
    ),
    remove: handleUnary(
      methods.onLeader(ControlService.remove, async (request, signal, by) => {
        await judged(by).remove(request, signal);
        return {};
      }),
    ),
    getCluster: handleUnary(
      methods.here(path.getCluster, (request, signal, by) =>
        judged(by).getCluster(request, signal),
      ),
    ),
    updateCluster: handleUnary(
      methods.onLeader(ControlService.updateCluster, (request, signal, by) =>
        judged(by).updateCluster(request, signal),
      ),
    ),
    getUnlockKey: handleUnary(
      methods.here(path.getUnlockKey, (_request, signal) => control.getUnlockKey(signal)),
    ),
    followUnlockKey: handleServerStream(
      methods.stream(ControlService.followUnlockKey.path, async function* (_request, signal) {
        for await (const key of deps.tlsKeys(signal)) yield { key: Buffer.from(key ?? NO_KEY) };
      }),
    ),
    watch: handleServerStream(
      methods.stream(path.watch, (request, signal, by) => judged(by).watch(request, signal)),
    ),
    getAutoscaling: handleUnary(
      methods.onLeader(ControlService.getAutoscaling, async (request, signal, by) => {
        await deps.consensus.readBarrier(signal);
        return judged(by).autoscaling(autoscaler.describe(request));
      }),
    ),
    explainService: handleUnary(
      methods.here(ControlService.explainService.path, (request, signal, by) =>
        judged(by).explainService(request, signal),
      ),
    ),
    planService: handleUnary(
      methods.here(ControlService.planService.path, (request, signal, by) =>
        judged(by).planService(request, signal),
      ),
    ),
    serviceLogs: handleServerStream(
      methods.stream(path.serviceLogs, async function* (request, signal, by) {
        await deps.consensus.readBarrier(signal);
        const batches = judged(by).logs(request, signal, (...args) => logs.subscribe(...args));
        yield* toMessages(batches, request.batched);
      }),
    ),
    backup: handleServerStream(
      methods.stream(ControlService.backup.path, (_request, signal) => backup(deps, signal)),
    ),
    getMetrics: handleUnary(
      methods.here(ControlService.getMetrics.path, () => {
        const { store, consensus, clock } = deps;
        const status = consensus.status();
        const now = { wallMs: clock.now(), monotonicMs: clock.monotonicMs() };
        const all = { services: [], records: false, replay: false };
        return {
          metrics: [
            ...managerMetrics(store, status, now),
            ...(autoscaler.isLeading ? autoscaleMetrics(autoscaler.describe(all).services) : []),
            ...processMetrics('shoal-manager'),
          ],
        };
      }),
    ),
    getNodeLoads: handleUnary(
      methods.onLeader(ControlService.getNodeLoads, async () => ({ loads: liveness.loads() })),
    ),
    issueServerCertificate: handleUnary(
      methods.here(ControlService.issueServerCertificate.path, async (request) => ({
        certificatePem: await authority.issueServer(request),
      })),
    ),
    // This runs locally and works without a leader, because users need to inspect containers when the cluster is
    // unhealthy.
    findTaskContainer: handleUnary(
      methods.here(ControlService.findTaskContainer.path, (request, signal, by) => {
        const { store, consensus, audit } = deps;
        const trail = audit.by(hostOf(by.nodeId));
        return findTaskContainer({ store, consensus, audit: trail }, by.user, request, signal);
      }),
    ),
    findVolumeHost: handleUnary(
      methods.here(ControlService.findVolumeHost.path, (request, _signal, by) =>
        findVolumeHost(
          { store: deps.store, audit: deps.audit.by(hostOf(by.nodeId)) },
          by.user,
          request,
        ),
      ),
    ),
  } satisfies Parameters<typeof RpcServer.prototype.serve<typeof CONTROL_ON_SERVER>>[1];
}

type PeopleDeps = Readonly<{
  people: AccessControl;
  hostOf: (nodeId: string) => string;
  channels: ManagerChannels;
}>;

function accessHandlers(
  methods: Methods,
  { people, hostOf, channels }: PeopleDeps,
  { audit, store, identity, log }: ManagerServicesDeps,
) {
  const service = AccessService;
  const follow = <T>(by: Admitted, [action, kind, name]: string[], change: () => Promise<T>) => {
    const subject = { action: action ?? '', kind: kind ?? '', name: name ?? '', id: '' };
    return audit.by(hostOf(by.nodeId)).follow(by.user, () => subject, change);
  };
  return {
    identify: handleUnary(
      methods.here(service.identify.path, (request, signal) => people.identify(request, signal)),
    ),
    beginProviderSignIn: handleUnary(
      methods.here(service.beginProviderSignIn.path, ({ redirectUrl }, signal) =>
        people.beginProviderSignIn(redirectUrl, signal),
      ),
    ),
    signIn: handleUnary(
      methods.onLeader(service.signIn, (request, signal, by) => {
        const { proof, from } = request;
        // For a link or provider sign-in, the name is known only after authentication succeeds.
        let name = proof?.$case === 'password' ? proof.value.name : '';
        const subject = () => ({ action: 'sign-in', kind: proof?.$case ?? '', name, id: '' });
        const user = { ...by.user, name, way: 'session', from } as const;
        return audit.by(hostOf(by.nodeId)).follow(user, subject, async () => {
          const session = await people.signIn(request, signal);
          name = session.identity?.name ?? name;
          return session;
        });
      }),
    ),
    changePassword: handleUnary(
      methods.onLeader(service.changePassword, (request, signal, by) => {
        const { current, from } = request;
        const name = current?.name ?? '';
        const subject = () => ({ action: 'update', kind: 'password', name, id: '' });
        const user = { ...by.user, name, way: 'session', from } as const;
        return audit
          .by(hostOf(by.nodeId))
          .follow(user, subject, () => people.changePassword(request, signal));
      }),
    ),
    signOut: handleUnary(
      methods.onLeader(service.signOut, async ({ secret }, signal) => {
        await people.signOut(secret, signal);
        return {};
      }),
    ),
    listUsers: handleUnary(
      methods.here(service.listUsers.path, (_request, signal) => people.list(signal)),
    ),
    createUser: handleUnary(
      methods.onLeader(service.createUser, (request, signal, by) =>
        follow(by, ['create', 'user', request.spec?.name ?? ''], () =>
          people.createUser(request, signal),
        ),
      ),
    ),
    updateUser: handleUnary(
      methods.onLeader(service.updateUser, (request, signal, by) =>
        follow(by, ['update', 'user', request.user], () => people.updateUser(request, signal)),
      ),
    ),
    removeUser: handleUnary(
      methods.onLeader(service.removeUser, async ({ user }, signal, by) => {
        await follow(by, ['remove', 'user', user], () => people.removeUser(user, signal));
        return {};
      }),
    ),
    createCredential: handleUnary(
      methods.onLeader(service.createCredential, (request, signal, by) => {
        const { kind, user, name } = request;
        return follow(by, ['create', kind, name === '' ? user : `${user}/${name}`], () =>
          people.createCredential(request, signal),
        );
      }),
    ),
    removeCredential: handleUnary(
      methods.onLeader(service.removeCredential, async ({ credential }, signal, by) => {
        await follow(by, ['remove', 'token', credential], () =>
          people.removeCredential(credential, signal),
        );
        return {};
      }),
    ),
    readAudit: handleUnary(
      methods.here(service.readAudit.path, async (query, signal) => {
        const { nodeId } = identity.current().holder;
        const others = factsOf(store).managers.filter((manager) => manager.nodeId !== nodeId);
        const missing: string[] = [];
        const asked = others.map(async ({ nodeId: id, address }) => {
          try {
            return (await channels.readAudit(address, query, signal)).lines;
          } catch (error) {
            signal.throwIfAborted();
            log.debug('a manager does not send its audit log', { id, error: messageOf(error) });
            missing.push(hostOf(id));
            return [];
          }
        });
        const lists = await Promise.all([audit.read(query), ...asked]);
        return { lines: mergeLines(lists, query.limit), missing: missing.sort() };
      }),
    ),
  } satisfies Parameters<typeof RpcServer.prototype.serve<typeof service>>[1];
}

/**
 * The server's definition of the Dispatcher service, with the same wire format and two differences. `session` yields
 * pre-encoded ManagerMessages. `publishLogs` is bidirectional, so that it can respond before the upload ends if the
 * logs have no subscriber left.
 */
const DISPATCHER_ON_SERVER = {
  session: {
    ...DispatcherService.session,
    responseSerialize: (bytes: Uint8Array): Buffer =>
      Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength),
    responseDeserialize: (bytes: Buffer): Uint8Array => bytes,
  },
  publishLogs: { ...DispatcherService.publishLogs, responseStream: true as const },
  attachNetwork: DispatcherService.attachNetwork,
  detachNetwork: DispatcherService.detachNetwork,
  locateImage: DispatcherService.locateImage,
  getDriverSecret: DispatcherService.getDriverSecret,
  checkInbound: DispatcherService.checkInbound,
} as const;

/**
 * Lifetime of an image ticket, long enough to transfer a whole image over a slow link. Each task requests a new ticket.
 */
const TICKET_MS = 4 * 3_600_000;

function dispatcherHandlers(
  methods: Methods,
  {
    control,
    dispatcher,
    logs,
  }: Readonly<{ control: Control; dispatcher: Dispatcher; logs: LogBroker }>,
  { store, identity, clock, random, callPlugin }: ManagerServicesDeps,
) {
  const { session, publishLogs, locateImage, getDriverSecret, checkInbound } = DISPATCHER_ON_SERVER;
  return {
    checkInbound: handleUnary(
      methods.here(checkInbound.path, async (request, _signal, { nodeId }) => ({
        reachable: await reachesNode(nodeId, request, identity.current(), clock),
      })),
    ),
    getDriverSecret: handleUnary(
      methods.here(getDriverSecret.path, (request, _signal, { nodeId }) =>
        driverSecret(store, callPlugin, nodeId, request),
      ),
    ),
    locateImage: handleUnary(
      methods.here(locateImage.path, ({ taskId }, _signal, { nodeId }) => {
        const { digest, ...sources } = imageSources(store, nodeId, taskId, random);
        if (digest === undefined) return { ...sources, ticket: undefined };
        const claim = { nodeId, digest, untilMs: clock.now() + TICKET_MS };
        return { ...sources, ticket: signImageTicket(claim, identity.current()) };
      }),
    ),
    session: handleBidi(
      methods.stream(session.path, (requests, signal, { nodeId }, peer) =>
        dispatcher.session(nodeId, requests, signal, peer),
      ),
    ),
    publishLogs: handleBidi(
      methods.stream(publishLogs.path, async function* (publications, _signal, { nodeId }) {
        await logs.publish(nodeId, publications);
        yield {};
      }),
    ),
    attachNetwork: handleUnary(
      methods.onLeader(DispatcherService.attachNetwork, (request, signal, { nodeId }) =>
        control.attachNetwork(nodeId, request, signal),
      ),
    ),
    detachNetwork: handleUnary(
      methods.onLeader(DispatcherService.detachNetwork, async (request, signal, { nodeId }) => {
        await control.detachNetwork(nodeId, request, signal);
        return {};
      }),
    ),
  } satisfies Parameters<typeof RpcServer.prototype.serve<typeof DISPATCHER_ON_SERVER>>[1];
}

function authorityHandlers(methods: Methods, authority: CertificateAuthority) {
  const service = CertificateAuthorityService;
  return {
    getRootCertificate: handleUnary(
      methods.here(service.getRootCertificate.path, () => authority.getRootCertificate()),
    ),
    issueNodeCertificate: handleUnary(
      methods.onLeader(service.issueNodeCertificate, (request, signal) =>
        authority.issue(request, signal),
      ),
    ),
    renewNodeCertificate: handleUnary(
      methods.onLeader(service.renewNodeCertificate, ({ csrPem }, signal, { nodeId }) =>
        authority.renew(nodeId, csrPem, signal),
      ),
    ),
    recoverNodeCertificate: handleUnary(
      methods.onLeader(service.recoverNodeCertificate, (request, signal) =>
        authority.recover(request, signal),
      ),
    ),
  } satisfies Parameters<typeof RpcServer.prototype.serve<typeof service>>[1];
}

type PeerDeps = Readonly<{
  members: Members;
  side: ReturnType<typeof leaderSide>;
  logs: LogBroker;
  audit: AuditLog;
}>;

function peerHandlers(methods: Methods, { members, side, logs, audit }: PeerDeps) {
  const own = (what: string, claimed: string, nodeId: string): void => {
    if (claimed === nodeId) return;
    const why = `${what}: node ${nodeId} cannot speak for node ${claimed}`;
    throw new ShoalError('permission-denied', why);
  };
  return {
    joinRaft: handleUnary(
      methods.onLeader(PeerService.joinRaft, async (request, signal, { nodeId }) => {
        own('node_id', request.nodeId, nodeId);
        return members.join(request, signal);
      }),
    ),
    leaveRaft: handleUnary(
      methods.onLeader(PeerService.leaveRaft, async (request, signal, { nodeId }) => {
        await members.leave(request.nodeId || nodeId, signal);
        return {};
      }),
    ),
    // Managers send these four calls directly to the leader, so they are never forwarded.
    reportTaskStatuses: handleUnary(
      methods.here(PeerService.reportTaskStatuses.path, async (request, signal) => {
        await side.takeStatuses(request, signal);
        return {};
      }),
    ),
    reportLiveness: handleUnary(
      methods.here(PeerService.reportLiveness.path, (request, _signal, { nodeId }) => {
        own('manager_id', request.managerId, nodeId);
        side.takeDigest(request);
        return {};
      }),
    ),
    reportSamples: handleUnary(
      methods.here(PeerService.reportSamples.path, (request) => {
        side.takeSamples(request);
        return {};
      }),
    ),
    awaitApplied: handleUnary(
      methods.here(PeerService.awaitApplied.path, (request, signal) =>
        side.awaitApplied(request, signal),
      ),
    ),
    readAudit: handleUnary(
      methods.here(PeerService.readAudit.path, async (query) => ({
        lines: await audit.read(query),
        missing: [],
      })),
    ),
    logs: handleServerStream(
      methods.stream(PeerService.logs.path, (request, signal) =>
        toMessages(logs.local(request, signal), request.batched),
      ),
    ),
  } satisfies Parameters<typeof RpcServer.prototype.serve<typeof PeerService>>[1];
}
