import { connect } from 'node:net';
import type { Caller } from '../../../../shared/access/caller.ts';
import { claimOf } from '../../../../shared/access/claim.ts';
import { ShoalError } from '../../../../shared/errors.ts';
import {
  ControlService,
  ListRequest,
  type ServiceStatusCount,
  type WatchRequest,
} from '../../../../shared/gen/shoal/v1/control.ts';
import { StoreObject } from '../../../../shared/gen/shoal/v1/objects.ts';
import {
  type Channel,
  localCredentials,
  openChannel,
  type RpcOptions,
  serverStream,
} from '../../../../shared/rpc/io/client.ts';
import { LinkClient } from '../../../../shared/rpc/io/link-client.ts';
import { linkPathOf } from '../../../../shared/rpc/io/link-socket.ts';
import type { Reads } from '../../http/http.ts';
import { type ListPart, splitChunk } from '../lists/list-chunk.ts';
import { linesOf } from '../streams/log-blocks.ts';
import type {
  ControlClient,
  ListFilters,
  ObjectKind,
  ObjectOf,
  WatchedKind,
  WatchStart,
} from '../types.ts';

/** Timeout for a hung manager. A healthy manager responds or fails much sooner. */
const RESPONSE_TIMEOUT_MS = 30_000;
/** Maximum number of objects in one part of a list. */
const MAX_PART_OBJECTS = 256;
/** Error for the short periods after a promotion or a restart, and during a demotion. */
const MANAGER_UNAVAILABLE =
  'the manager on this host is starting or stopping: try again in a moment. If the error persists, see the shoald log';

/** Creates clients that call this host's manager on behalf of a caller. */
export type ManagerControl = Readonly<{ by(caller: Caller): ControlClient; close(): void }>;

/**
 * Returns a client factory for this host's manager, which listens on Unix sockets. Short calls use Shoal's lightweight
 * RPC protocol (`shared/rpc/link-frames.ts`), and long-lived streams use gRPC. Connections are opened on first use and
 * reopened after a failure.
 */
export function managerControl(socketPath: string): ManagerControl {
  const link = new LinkClient(() => connect(linkPathOf(socketPath)), {
    notConnected: MANAGER_UNAVAILABLE,
  });
  let channel: Channel | undefined;
  const streams = () => {
    channel ??= openChannel(`unix://${socketPath}`, localCredentials());
    return channel;
  };
  return {
    by: (caller) => controlClient(link, streams, claimOf(caller)),
    close: () => {
      link.close();
      channel?.close();
    },
  };
}

function controlClient(
  link: LinkClient,
  streams: () => Channel,
  metadata: RpcOptions['metadata'],
): ControlClient {
  const read = (signal: AbortSignal | undefined) => ({
    signal,
    deadlineMs: RESPONSE_TIMEOUT_MS,
    metadata,
  });
  const write = (signal: AbortSignal | undefined) => ({ ...read(signal), mutates: true });
  async function* listParts<K extends ObjectKind>(
    kind: K,
    request: ListFilters,
    signal?: AbortSignal,
    reads?: Reads,
  ): AsyncGenerator<ListPart<ObjectOf<K>>> {
    const message = ListRequest.fromPartial({ ...request, kind, stale: reads?.stale ?? false });
    const decode = (entry: Buffer) => objectOf(kind, StoreObject.decode(entry));
    let isFirst = true;
    for await (const bytes of link.stream(ControlService.list, message, read(signal))) {
      const { entries, serviceStatus, index } = splitChunk(bytes);
      reads?.note(index);
      for (let start = 0; start < entries.length; start += MAX_PART_OBJECTS) {
        // Several messages can arrive at once, so let other requests run between the parts.
        if (!isFirst) await new Promise(setImmediate);
        isFirst = false;
        const end = start + MAX_PART_OBJECTS;
        const counts = serviceStatus.slice(start, end);
        yield { entries: entries.slice(start, end), serviceStatus: counts, decode };
      }
    }
  }
  return {
    get: async (kind, id, signal, reads) => {
      const request = { kind, id, stale: reads?.stale ?? false };
      const { object, index } = await link.unary(ControlService.get, request, read(signal));
      reads?.note(index);
      return objectOf(kind, object);
    },

    list: async <K extends ObjectKind>(
      kind: K,
      request: ListFilters,
      signal?: AbortSignal,
      reads?: Reads,
    ) => {
      const objects: ObjectOf<K>[] = [];
      const serviceStatus: ServiceStatusCount[] = [];
      for await (const part of listParts(kind, request, signal, reads)) {
        for (const entry of part.entries) objects.push(part.decode(entry));
        serviceStatus.push(...part.serviceStatus);
      }
      return { objects, serviceStatus };
    },
    listParts,

    create: (object, signal) => link.unary(ControlService.create, { object }, write(signal)),
    update: (request, signal) => link.unary(ControlService.update, request, write(signal)),
    remove: async (kind, id, force, signal) => {
      await link.unary(ControlService.remove, { kind, id, force }, write(signal));
    },
    getCluster: (signal, reads) =>
      link.unary(ControlService.getCluster, { stale: reads?.stale ?? false }, read(signal)),
    updateCluster: (request, signal) =>
      link.unary(ControlService.updateCluster, request, write(signal)),
    autoscaling: (request, signal) =>
      link.unary(ControlService.getAutoscaling, request, read(signal)),
    explainService: (service, signal) =>
      link.unary(ControlService.explainService, { service }, read(signal)),
    serviceFailures: (service, signal) =>
      link.unary(ControlService.getServiceFailures, { service }, read(signal)),
    findAccessLogs: (signal) => link.unary(ControlService.findAccessLogs, {}, read(signal)),
    findUsageNodes: (request, signal) =>
      link.unary(ControlService.findUsageNodes, request, read(signal)),
    checkChanges: (changes, signal) =>
      link.unary(ControlService.checkChanges, { changes }, read(signal)),
    createRelease: (request, signal) =>
      link.unary(ControlService.createRelease, request, write(signal)),
    listOperations: (request, signal) =>
      link.unary(ControlService.listOperations, request, read(signal)),
    listImbalances: (request, signal) =>
      link.unary(ControlService.listImbalances, request, read(signal)),
    listServerLoss: (request, signal) =>
      link.unary(ControlService.listServerLoss, request, read(signal)),
    listReleases: (request, signal) =>
      link.unary(ControlService.listReleases, request, read(signal)),
    checkDeployment: (request, signal) =>
      link.unary(ControlService.checkDeployment, request, read(signal)),
    listGitSources: (request, signal) =>
      link.unary(ControlService.listGitSources, request, read(signal)),
    changeGitSource: (request, signal) =>
      link.unary(ControlService.changeGitSource, request, write(signal)),
    cancelRelease: (stack, signal) =>
      link.unary(ControlService.cancelRelease, { stack }, write(signal)),
    pruneReleases: (request, signal) =>
      link.unary(ControlService.pruneReleases, request, write(signal)),
    listStackData: (request, signal) =>
      link.unary(ControlService.listStackData, request, write(signal)),
    getStackValues: (request, signal) =>
      link.unary(ControlService.getStackValues, request, read(signal)),
    updateStackValues: (request, signal) =>
      link.unary(ControlService.updateStackValues, request, write(signal)),
    deleteStackData: (request, signal) =>
      link.unary(ControlService.deleteStackData, request, write(signal)),
    removeReleases: (stack, signal) =>
      link.unary(ControlService.removeReleases, { stack }, write(signal)),
    planService: (change, signal) =>
      link.unary(ControlService.planService, { change }, read(signal)),
    metrics: async (signal) =>
      (await link.unary(ControlService.getMetrics, {}, read(signal))).metrics,
    nodeLoads: (signal) => link.unary(ControlService.getNodeLoads, {}, read(signal)),
    certificates: (signal) => link.unary(ControlService.listCertificates, {}, read(signal)),
    renewCertificate: async (host, signal) => {
      await link.unary(ControlService.renewCertificate, { host }, write(signal));
    },
    alertSinks: async (signal) =>
      (await link.unary(ControlService.listAlertSinks, {}, read(signal))).sinks,
    testAlertSink: async (name, signal) => {
      await link.unary(ControlService.testAlertSink, { name }, write(signal));
    },
    readAcmeDirectory: (settings, signal) =>
      link.unary(ControlService.readAcmeDirectory, settings, read(signal)),
    listVolumeLocations: (request, signal) =>
      link.unary(ControlService.listVolumeLocations, request, read(signal)),
    changeMaintenance: (request, signal) =>
      link.unary(ControlService.changeMaintenance, request, write(signal)),
    changeOneOffTask: (request, signal) =>
      link.unary(ControlService.changeOneOffTask, request, write(signal)),
    changeRecovery: (request, signal) =>
      link.unary(ControlService.changeRecovery, request, write(signal)),
    replaceVolumes: (request, signal) =>
      link.unary(ControlService.replaceVolumes, request, write(signal)),
    listBackups: (request, signal) => link.unary(ControlService.listBackups, request, read(signal)),
    changeVolumeLocation: (request, signal) =>
      link.unary(ControlService.changeVolumeLocation, request, write(signal)),
    problems: (signal) => link.unary(ControlService.listProblems, {}, read(signal)),
    listRoutes: (signal, probedServiceIds = []) =>
      link.unary(ControlService.listRoutes, { probedServiceIds }, read(signal)),
    taskSummary: (signal) => link.unary(ControlService.getTaskSummary, {}, read(signal)),
    taskPage: (request, signal) => link.unary(ControlService.getTaskPage, request, read(signal)),
    issueServerCertificate: async (csrPem, names) => {
      const request = { csrPem, names: [...names] };
      const answer = await link.unary(
        ControlService.issueServerCertificate,
        request,
        read(undefined),
      );
      return answer.certificatePem;
    },
    findTaskContainer: (request, signal) =>
      link.unary(ControlService.findTaskContainer, request, read(signal)),
    findVolumeHost: (request, signal) =>
      link.unary(ControlService.findVolumeHost, request, read(signal)),
    unlockKey: async (signal) => {
      const { key } = await link.unary(ControlService.getUnlockKey, {}, read(signal));
      return key;
    },
    watch: (kinds, start, signal) =>
      serverStream(streams(), ControlService.watch, watchRequest(kinds, start), {
        signal,
        metadata,
      }),
    serviceLogs: async function* (subscription, signal) {
      const request = { ...subscription, batched: true, acceptsBlocks: true };
      const messages = serverStream(streams(), ControlService.serviceLogs, request, {
        signal,
        metadata,
      });
      for await (const message of messages) yield* linesOf(message);
    },
  };
}

export function watchRequest(kinds: readonly WatchedKind[], start: WatchStart): WatchRequest {
  return {
    kinds: [...kinds],
    sinceMs: start !== 'now' && start.kind === 'since' ? start.ms : 0,
    afterIndex: start !== 'now' && start.kind === 'after' ? start.index : 0,
  };
}

function objectOf<K extends ObjectKind>(kind: K, object: StoreObject | undefined): ObjectOf<K> {
  const found = object?.kind;
  if (found?.$case !== kind) {
    throw new ShoalError(
      'internal',
      `unexpected response from the manager: got ${found?.$case ?? 'nothing'}, expected a ${kind}`,
    );
  }
  return found.value as ObjectOf<K>;
}
