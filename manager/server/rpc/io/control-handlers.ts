import { ControlService } from '../../../../shared/gen/shoal/v1/control.ts';
import { STACK_LABEL } from '../../../../shared/labels/names.ts';
import { processMetrics } from '../../../../shared/metrics/io/process-metrics.ts';
import { NO_PROXIES, type ProxySettings } from '../../../../shared/model/network/http-proxy.ts';
import {
  handleServerStream,
  handleUnary,
  type RpcServer,
} from '../../../../shared/rpc/io/server.ts';
import type { NodeGet } from '../../../../shared/volumes/node-report.ts';
import type { AuditLog } from '../../../api/audit/audit-log.ts';
import type { AuthorizedControl } from '../../../api/control/authorized-control.ts';
import { type BackupDeps, backup } from '../../../api/control/backups/backup.ts';
import type { Control } from '../../../api/control/control.ts';
import { accessLogSources } from '../../../api/control/ingress/access-log-sources.ts';
import {
  currentLoads,
  nodeAccounts,
  nodeMemoryMetrics,
} from '../../../api/control/nodes/node-accounts.ts';
import { findUsageNodes } from '../../../api/control/nodes/usage-nodes.ts';
import { readableService } from '../../../api/control/permissions/readable-service.ts';
import { concealedMessages, masksFor } from '../../../api/control/reads/conceal-values.ts';
import { autoscaleMetrics, managerMetrics } from '../../../api/control/reads/metrics.ts';
import { readProblems } from '../../../api/control/reads/problems.ts';
import { findTaskContainer } from '../../../api/control/reads/task-container.ts';
import { serviceFailures } from '../../../api/control/services/service-failures.ts';
import { findVolumeHost } from '../../../api/control/volumes/volume-host.ts';
import type { LogBroker } from '../../../api/logs/broker.ts';
import { maskedLogs } from '../../../api/logs/io/masked-logs.ts';
import { toMessages } from '../../../api/logs/wire.ts';
import type { Autoscaler } from '../../../autoscaler/autoscaler.ts';
import { readDirectory } from '../../../integrations/certificates/io/directory.ts';
import type { AlertSinks } from '../../../integrations/events/alert-sinks.ts';
import { routeMetrics } from '../../../integrations/traffic/metrics.ts';
import type { TrafficMonitor } from '../../../integrations/traffic/monitor.ts';
import { listRoutes, withVisits } from '../../../integrations/traffic/route-status.ts';
import type { CertificateAuthority } from '../../../nodes/ca/authority.ts';
import type { LeaderLiveness } from '../../../nodes/dispatcher/leader-liveness.ts';
import type { OpenBackupStore } from '../../../operations/backups/backup-store.ts';
import { copyTimeOf } from '../../../operations/backups/io/open-backup.ts';
import { listBackups } from '../../../operations/backups/listing.ts';
import type { GitSources } from '../../../operations/git/sources.ts';
import { listOperations } from '../../../operations/progress/list-operations.ts';
import type { Releases } from '../../../operations/releases/releases.ts';
import { serverLossOf } from '../../../problems/server-loss.ts';
import type { Consensus } from '../../../raft/client/consensus.ts';
import { imbalancesOf } from '../../../scheduling/rebalancer/requests.ts';
import type { Account } from '../../../scheduling/scheduler/account.ts';
import type { Admitted } from '../guard.ts';
import type { Methods } from './methods.ts';

/**
 * The server's definition of the Control service. It has the same wire format, but `list` yields pre-encoded messages.
 */
export const CONTROL_ON_SERVER = {
  ...ControlService,
  list: {
    ...ControlService.list,
    responseSerialize: (bytes: Buffer): Buffer => bytes,
    responseDeserialize: (bytes: Buffer): Buffer => bytes,
  },
} as const;

type ControlHandlerDeps = BackupDeps &
  Readonly<{
    control: Control;
    /** Returns the control API restricted to the caller's permissions. */
    controlFor: (caller: Admitted) => AuthorizedControl;
    releasesFor: (caller: Admitted) => Releases;
    gitSourcesFor: (caller: Admitted) => GitSources;
    hostnameOf: (nodeId: string) => string;
    autoscaler: Autoscaler;
    account: Account;
    alertSinks: AlertSinks;
    traffic: TrafficMonitor;
    openStore: OpenBackupStore;
    logs: LogBroker;
    liveness: LeaderLiveness;
    authority: CertificateAuthority;
    consensus: Consensus;
    getFromNode: NodeGet;
    audit: AuditLog;
    proxies?: ProxySettings | undefined;
    tlsKeys: (signal: AbortSignal) => AsyncIterable<Uint8Array | undefined>;
  }>;

/** Slightly less than a full list message, so that a long list takes one turn of the event loop per message. */
const LIST_BYTES_PER_TURN = 40 * 1024;

/** The wire representation of "no unlock key". */
const NO_KEY = new Uint8Array(0);

/** Returns the handlers of the Control service, which reads and changes the cluster's objects. */
export function controlHandlers(methods: Methods, deps: ControlHandlerDeps) {
  const { control, controlFor, hostnameOf, autoscaler, logs, liveness, authority } = deps;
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
      methods.here(path.get, (request, signal, caller) => controlFor(caller).get(request, signal)),
    ),
    list: handleServerStream(
      methods.stream(path.list, async function* (request, signal, caller) {
        let bytes = 0;
        for (const chunk of await controlFor(caller).listChunks(request, signal)) {
          yield chunk;
          bytes += chunk.length;
          if (bytes < LIST_BYTES_PER_TURN) continue;
          // Let other work run between the messages of a long list, even if the client applies no backpressure.
          bytes = 0;
          await new Promise(setImmediate);
          signal.throwIfAborted();
        }
      }),
    ),
    getTaskSummary: handleUnary(
      methods.here(ControlService.getTaskSummary.path, (_request, signal, caller) =>
        controlFor(caller).taskSummary(signal),
      ),
    ),
    getTaskPage: handleUnary(
      methods.here(ControlService.getTaskPage.path, (request, signal, caller) =>
        controlFor(caller).taskPage(request, signal),
      ),
    ),
    create: handleUnary(
      methods.onLeader(ControlService.create, (request, signal, caller) =>
        controlFor(caller).create(request, signal),
      ),
    ),
    update: handleUnary(
      methods.onLeader(ControlService.update, (request, signal, caller) =>
        controlFor(caller).update(request, signal),
      ),
    ),
    remove: handleUnary(
      methods.onLeader(ControlService.remove, async (request, signal, caller) => {
        await controlFor(caller).remove(request, signal);
        return {};
      }),
    ),
    getCluster: handleUnary(
      methods.here(path.getCluster, (request, signal, caller) =>
        controlFor(caller).getCluster(request, signal),
      ),
    ),
    updateCluster: handleUnary(
      methods.onLeader(ControlService.updateCluster, (request, signal, caller) =>
        controlFor(caller).updateCluster(request, signal),
      ),
    ),
    listCertificates: handleUnary(
      methods.here(ControlService.listCertificates.path, (_request, signal, caller) =>
        controlFor(caller).certificates(signal),
      ),
    ),
    renewCertificate: handleUnary(
      methods.onLeader(ControlService.renewCertificate, async ({ host }, signal, caller) => {
        await controlFor(caller).renewCertificate(host, signal);
        return {};
      }),
    ),
    listVolumeLocations: handleUnary(
      methods.here(ControlService.listVolumeLocations.path, (request, signal) =>
        control.listVolumeLocations(request, signal),
      ),
    ),
    changeVolumeLocation: handleUnary(
      methods.onLeader(ControlService.changeVolumeLocation, (request, signal, caller) =>
        controlFor(caller).changeVolumeLocation(request, signal),
      ),
    ),
    replaceVolumes: handleUnary(
      methods.onLeader(ControlService.replaceVolumes, (request, signal, caller) =>
        controlFor(caller).replaceVolumes(request, signal),
      ),
    ),
    listBackups: handleUnary(
      methods.onLeader(ControlService.listBackups, async ({ volume, backup }, signal) =>
        backup === ''
          ? { names: await listBackups(deps, volume, signal) }
          : { names: [backup], copiedAtMs: await copyTimeOf(deps, backup, signal) },
      ),
    ),
    changeMaintenance: handleUnary(
      methods.onLeader(ControlService.changeMaintenance, (request, signal, caller) =>
        controlFor(caller).changeMaintenance(request, signal),
      ),
    ),
    changeOneOffTask: handleUnary(
      methods.onLeader(ControlService.changeOneOffTask, (request, signal, caller) =>
        controlFor(caller).changeOneOffTask(request, signal),
      ),
    ),
    changeRecovery: handleUnary(
      methods.onLeader(ControlService.changeRecovery, (request, signal, caller) =>
        controlFor(caller).changeRecovery(request, signal),
      ),
    ),
    listAlertSinks: handleUnary(
      methods.onLeader(ControlService.listAlertSinks, async () => ({
        sinks: deps.alertSinks.list(),
      })),
    ),
    testAlertSink: handleUnary(
      methods.onLeader(ControlService.testAlertSink, async ({ name }, signal) => {
        await deps.alertSinks.test(name, signal);
        return {};
      }),
    ),
    readAcmeDirectory: handleUnary(
      methods.onLeader(ControlService.readAcmeDirectory, (settings, signal) =>
        readDirectory(settings, deps.proxies ?? NO_PROXIES, signal),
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
      methods.stream(path.watch, (request, signal, caller) =>
        controlFor(caller).watch(request, signal),
      ),
    ),
    getAutoscaling: handleUnary(
      methods.onLeader(ControlService.getAutoscaling, async (request, signal, caller) => {
        await deps.consensus.readBarrier(signal);
        const shown = controlFor(caller).autoscaling(autoscaler.describe(request));
        if (!request.sources || request.services.length === 0) return shown;
        const services = shown.services.map(async (service) => ({
          ...service,
          sources: await autoscaler.readSources(service.serviceId),
        }));
        return { services: await Promise.all(services) };
      }),
    ),
    listRoutes: handleUnary(
      methods.onLeader(ControlService.listRoutes, async (request, signal, caller) => {
        const { store, traffic } = deps;
        await deps.consensus.readBarrier(signal);
        const visible = controlFor(caller).routes(listRoutes(store, traffic));
        const visited = controlFor(caller).readableServices(request.probedServiceIds);
        return withVisits(store, traffic, visible, visited, signal);
      }),
    ),
    listProblems: handleUnary(
      methods.here(ControlService.listProblems.path, async (_request, signal, caller) =>
        concealedMessages(deps.store, caller.user, await readProblems(deps, caller.user, signal)),
      ),
    ),
    explainService: handleUnary(
      methods.here(ControlService.explainService.path, (request, signal, caller) =>
        controlFor(caller).explainService(request, signal),
      ),
    ),
    getServiceFailures: handleUnary(
      methods.here(ControlService.getServiceFailures.path, async ({ service }, signal, caller) => {
        await deps.consensus.readBarrier(signal);
        const found = readableService(deps.store, caller.user, service);
        const failures = serviceFailures(deps.store, found, deps.clock.now());
        return concealedMessages(deps.store, caller.user, failures);
      }),
    ),
    findAccessLogs: handleUnary(
      methods.here(ControlService.findAccessLogs.path, async (_request, signal, caller) => {
        await deps.consensus.readBarrier(signal);
        return accessLogSources(deps.store, caller.user);
      }),
    ),
    findUsageNodes: handleUnary(
      methods.here(ControlService.findUsageNodes.path, (request, _signal, caller) =>
        findUsageNodes(deps.store, caller.user, request, deps.clock.now()),
      ),
    ),
    checkChanges: handleUnary(
      methods.here(ControlService.checkChanges.path, (request, signal, caller) =>
        controlFor(caller).checkChanges(request, signal),
      ),
    ),
    createRelease: handleUnary(
      methods.onLeader(ControlService.createRelease, (request, signal, caller) =>
        deps.releasesFor(caller).create(request, signal),
      ),
    ),
    listOperations: handleUnary(
      methods.here(ControlService.listOperations.path, async ({ stale }, signal, caller) => {
        if (!stale) await deps.consensus.readBarrier(signal);
        return { operations: listOperations(deps.store, caller.user) };
      }),
    ),
    listImbalances: handleUnary(
      methods.here(
        ControlService.listImbalances.path,
        async ({ includesMinor }, signal, caller) => {
          await deps.consensus.readBarrier(signal);
          return {
            imbalances: await imbalancesOf(deps, caller.user, includesMinor, signal),
          };
        },
      ),
    ),
    listServerLoss: handleUnary(
      methods.onLeader(ControlService.listServerLoss, async (request, signal, caller) => {
        await deps.consensus.readBarrier(signal);
        const { members } = deps.consensus.status();
        const source = { ...deps, mirror: deps.account.mirror, members };
        return { stacks: await serverLossOf(source, caller.user, request, signal) };
      }),
    ),
    listReleases: handleUnary(
      methods.here(ControlService.listReleases.path, (request, signal, caller) =>
        deps.releasesFor(caller).list(request, signal),
      ),
    ),
    checkDeployment: handleUnary(
      methods.onLeader(ControlService.checkDeployment, (request, signal, caller) =>
        deps.releasesFor(caller).check(request, signal),
      ),
    ),
    listGitSources: handleUnary(
      methods.here(ControlService.listGitSources.path, (request, signal, caller) =>
        deps.gitSourcesFor(caller).list(request, signal),
      ),
    ),
    changeGitSource: handleUnary(
      methods.onLeader(ControlService.changeGitSource, (request, signal, caller) =>
        deps.gitSourcesFor(caller).change(request, signal),
      ),
    ),
    cancelRelease: handleUnary(
      methods.onLeader(ControlService.cancelRelease, (request, signal, caller) =>
        deps.releasesFor(caller).cancel(request, signal),
      ),
    ),
    listStackData: handleUnary(
      methods.onLeader(ControlService.listStackData, (request, signal, caller) =>
        deps.releasesFor(caller).listData(request, signal),
      ),
    ),
    deleteStackData: handleUnary(
      methods.onLeader(ControlService.deleteStackData, (request, signal, caller) =>
        deps.releasesFor(caller).deleteData(request, signal),
      ),
    ),
    getStackValues: handleUnary(
      methods.onLeader(ControlService.getStackValues, (request, signal, caller) =>
        deps.releasesFor(caller).getValues(request, signal),
      ),
    ),
    updateStackValues: handleUnary(
      methods.onLeader(ControlService.updateStackValues, (request, signal, caller) =>
        deps.releasesFor(caller).updateValues(request, signal),
      ),
    ),
    pruneReleases: handleUnary(
      methods.onLeader(ControlService.pruneReleases, (request, signal, caller) =>
        deps.releasesFor(caller).prune(request, signal),
      ),
    ),
    removeReleases: handleUnary(
      methods.onLeader(ControlService.removeReleases, (request, signal, caller) =>
        deps.releasesFor(caller).remove(request, signal),
      ),
    ),
    planService: handleUnary(
      methods.here(ControlService.planService.path, (request, signal, caller) =>
        controlFor(caller).planService(request, signal),
      ),
    ),
    serviceLogs: handleServerStream(
      methods.stream(path.serviceLogs, async function* (request, signal, caller) {
        await deps.consensus.readBarrier(signal);
        const batches = controlFor(caller).logs(request, signal, (...args) =>
          logs.subscribe(...args),
        );
        const maskOf = (id: string) =>
          masksFor(
            deps.store,
            caller.user,
            deps.store.get('service', id)?.spec?.labels[STACK_LABEL],
          )?.log;
        yield* toMessages(caller.user.role === 'viewer' ? maskedLogs(batches, maskOf) : batches);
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
        const { mirror } = deps.account;
        return {
          metrics: [
            ...managerMetrics(store, status, now),
            ...(autoscaler.isLeading ? autoscaleMetrics(autoscaler.describe(all).services) : []),
            ...(deps.traffic.isLeading ? routeMetrics(store, deps.traffic) : []),
            ...(mirror ? nodeMemoryMetrics(mirror, currentLoads(store, liveness.loads())) : []),
            ...processMetrics('shoal-manager'),
          ],
        };
      }),
    ),
    getNodeLoads: handleUnary(
      methods.onLeader(ControlService.getNodeLoads, async () => ({
        loads: currentLoads(deps.store, liveness.loads()),
        accounts: nodeAccounts(deps.account.mirror),
      })),
    ),
    issueServerCertificate: handleUnary(
      methods.here(ControlService.issueServerCertificate.path, async (request) => ({
        certificatePem: await authority.issueServer(request),
      })),
    ),
    // This runs locally and works without a leader, because users need to inspect containers when the cluster is
    // unhealthy.
    findTaskContainer: handleUnary(
      methods.here(ControlService.findTaskContainer.path, (request, signal, caller) => {
        const { store, consensus, audit } = deps;
        const trail = audit.by(hostnameOf(caller.nodeId));
        return findTaskContainer({ store, consensus, audit: trail }, caller.user, request, signal);
      }),
    ),
    findVolumeHost: handleUnary(
      methods.here(ControlService.findVolumeHost.path, (request, _signal, caller) =>
        findVolumeHost(
          { store: deps.store, audit: deps.audit.by(hostnameOf(caller.nodeId)) },
          caller.user,
          request,
        ),
      ),
    ),
  } satisfies Parameters<typeof RpcServer.prototype.serve<typeof CONTROL_ON_SERVER>>[1];
}
