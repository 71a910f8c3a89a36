import type { Clock } from '../../../../shared/clock.ts';
import { ShoalError } from '../../../../shared/errors.ts';
import { AccessService } from '../../../../shared/gen/shoal/v1/access.ts';
import { CertificateAuthorityService } from '../../../../shared/gen/shoal/v1/ca.ts';
import { PeerService, type SampleBatch } from '../../../../shared/gen/shoal/v1/peer.ts';
import { listeningPorts } from '../../../../shared/io/listening-ports.ts';
import type { Log } from '../../../../shared/log.ts';
import type { ProxySettings } from '../../../../shared/model/network/http-proxy.ts';
import type { IdentitySource } from '../../../../shared/pki/identity.ts';
import { rootDigest } from '../../../../shared/pki/io/x509.ts';
import type { Random } from '../../../../shared/random.ts';
import type { RpcServer } from '../../../../shared/rpc/io/server.ts';
import { AccessControl } from '../../../api/access/access-control.ts';
import { oidcClient } from '../../../api/access/io/oidc-client.ts';
import { systemSecrets } from '../../../api/access/io/secrets.ts';
import { ProviderSignIn } from '../../../api/access/provider.ts';
import type { AuditLog } from '../../../api/audit/audit-log.ts';
import { AuthorizedControl } from '../../../api/control/authorized-control.ts';
import type { Control } from '../../../api/control/control.ts';
import { LogBroker } from '../../../api/logs/broker.ts';
import { Autoscaler } from '../../../autoscaler/autoscaler.ts';
import { decide } from '../../../autoscaler/decide.ts';
import { createExternalReader } from '../../../autoscaler/sources/io/external-reader.ts';
import { AlertSinks } from '../../../integrations/events/alert-sinks.ts';
import { messageSender } from '../../../integrations/events/io/messages.ts';
import { nodeClient } from '../../../integrations/outbound/io/node-get.ts';
import { taskPortClient } from '../../../integrations/outbound/io/task-port.ts';
import { TrafficMonitor } from '../../../integrations/traffic/monitor.ts';
import {
  affectsAgentClusterInfo,
  agentClusterInfo,
} from '../../../model/nodes/agent-cluster-info.ts';
import type { ExternalDeps } from '../../../model/nodes/external-signer.ts';
import { CertificateAuthority } from '../../../nodes/ca/authority.ts';
import { localSigner } from '../../../nodes/ca/io/signer.ts';
import { Dispatcher } from '../../../nodes/dispatcher/dispatcher.ts';
import type { PluginCall } from '../../../nodes/dispatcher/driver-secret.ts';
import { tcpConnections } from '../../../nodes/dispatcher/io/tcp-connections.ts';
import { LeaderLiveness } from '../../../nodes/dispatcher/leader-liveness.ts';
import { Members } from '../../../nodes/members/members.ts';
import type { OpenBackupStore } from '../../../operations/backups/backup-store.ts';
import { GitSources } from '../../../operations/git/sources.ts';
import { Releases } from '../../../operations/releases/releases.ts';
import type { Consensus, StateMachine } from '../../../raft/client/consensus.ts';
import { Account } from '../../../scheduling/scheduler/account.ts';
import type { WatchableStore, Writer } from '../../../store/types.ts';
import type { SharedComponents } from '../../leader/loops.ts';
import { type Admitted, Guard } from '../guard.ts';
import { leaderHandlers, leaderLink } from '../leader-link.ts';
import { accessHandlers } from './access-handlers.ts';
import { caHandlers } from './ca-handlers.ts';
import { CONTROL_ON_SERVER, controlHandlers } from './control-handlers.ts';
import { DISPATCHER_ON_SERVER, dispatcherHandlers } from './dispatcher-handlers.ts';
import { ManagerChannels } from './manager-channels.ts';
import { Methods } from './methods.ts';
import { peerHandlers } from './peer-handlers.ts';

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
  openStore: OpenBackupStore;
  /** The host's outbound proxies. */
  proxies?: ProxySettings | undefined;
  /** Identifies the shoald process that is running on this host. */
  agentProcess: () => string | undefined;
  /** Yields the unlock key for this host's TLS key, initially and after each change. Undefined means no encryption. */
  tlsKeys: (signal: AbortSignal) => AsyncIterable<Uint8Array | undefined>;
}> &
  ExternalDeps;

export type ManagerServices = Readonly<{
  /** Registers all services. Call it before the server listens. */
  register(server: RpcServer): void;
  /** The components that the leader's loops use too. */
  shared: SharedComponents;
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
  const getFromNode = nodeClient(identity);
  const traffic = new TrafficMonitor({ store, clock, log, getFromNode });
  const autoscalerLog = log.with({ part: 'autoscaler' });
  const account = new Account();
  const autoscaler = new Autoscaler({
    account,
    store,
    writer,
    clock,
    random,
    log: autoscalerLog,
    decide,
    traffic,
    openOutside: () =>
      createExternalReader({
        store,
        openTaskPort: taskPortClient(identity, clock),
        clock,
        random,
        log: autoscalerLog,
      }),
  });
  const report = (batch: SampleBatch) => {
    // The autoscaler is first because it throws on a follower. The batch is then sent again and must not count twice.
    autoscaler.report(batch);
    traffic.report(batch);
  };
  const leader = leaderHandlers({ store, writer }, liveness, { report }, (networkIds) =>
    dispatcher.followers(networkIds),
  );
  const dispatcher = new Dispatcher({
    nodeId,
    store,
    consensus,
    leader: leaderLink(consensus, leader, channels),
    connections: tcpConnections,
    agentProcess: deps.agentProcess,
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
  const access = new AccessControl({
    store,
    writer,
    consensus,
    clock,
    random,
    secrets: systemSecrets(),
    rootDigest,
    provider: new ProviderSignIn(store, oidcClient),
  });
  const sendMessage = messageSender(store, clock);
  const alertSinks = new AlertSinks({ store, writer, consensus, clock, random, log, sendMessage });
  const hostnameOf = (id: string) => store.get('node', id)?.description?.hostname || id;
  const readListeners = async () => ({ nodeId, ports: await listeningPorts() });
  const controlFor = ({ user, nodeId: host }: Admitted) =>
    new AuthorizedControl(
      { control, store, consensus, audit: audit.by(hostnameOf(host)), readListeners },
      user,
    );
  const releasesFor = ({ user, nodeId: host }: Admitted) =>
    new Releases(
      {
        control,
        store,
        consensus,
        clock,
        getFromNode,
        audit: audit.by(hostnameOf(host)),
        readListeners,
      },
      user,
    );
  const gitSourcesFor = ({ user, nodeId: host }: Admitted) =>
    new GitSources({ control, store, consensus, audit: audit.by(hostnameOf(host)) }, user);
  const guard = new Guard({ store, consensus, clusterId, clock });
  const methods = new Methods({ nodeId, guard, channels, consensus, clock, stop: stop.signal });

  function register(server: RpcServer): void {
    const all = {
      ...deps,
      controlFor,
      releasesFor,
      gitSourcesFor,
      getFromNode,
      hostnameOf,
      access,
      alertSinks,
      authority,
      autoscaler,
      account,
      traffic,
      channels,
      dispatcher,
      liveness,
      logs,
    };
    server.onConnection(() => dispatcher.connectionAccepted());
    server.serve(CONTROL_ON_SERVER, controlHandlers(methods, all));
    server.serve(AccessService, accessHandlers(methods, all));
    server.serve(DISPATCHER_ON_SERVER, dispatcherHandlers(methods, all));
    server.serve(CertificateAuthorityService, caHandlers(methods, authority));
    server.serve(PeerService, peerHandlers(methods, { members, leader, logs, audit }));
  }

  async function run(signal: AbortSignal): Promise<void> {
    const unsubscribe = store.onCommit((batch) => {
      if (!affectsAgentClusterInfo(batch)) return;
      channels.keepOnly(new Set(agentClusterInfo(store).managers.map(({ address }) => address)));
    });
    try {
      await dispatcher.run(signal);
    } finally {
      unsubscribe();
      stop.abort(
        new ShoalError('unavailable', 'this manager is shutting down: use another manager'),
      );
      channels.close();
    }
  }

  return {
    register,
    run,
    shared: {
      control,
      // The node's hostname is unknown until the store has the node, so it is read for each change.
      audit: { follow: (...change) => audit.by(hostnameOf(nodeId)).follow(...change) },
      liveness,
      traffic,
      autoscaler,
      account,
      members,
      alertSinks,
      logs,
    },
    dispatcher,
    liveness,
    members,
    authority,
    logs,
  };
}
