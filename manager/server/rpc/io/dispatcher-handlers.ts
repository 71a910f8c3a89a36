import type { Clock } from '../../../../shared/clock.ts';
import {
  type CheckInRequest,
  DispatcherService,
  type OwnItemsRequest,
} from '../../../../shared/gen/shoal/v1/dispatcher.ts';
import type { IdentitySource } from '../../../../shared/pki/identity.ts';
import { signImageTicket } from '../../../../shared/pki/io/image-ticket.ts';
import { DATA_PATH_PORT } from '../../../../shared/process/manager-start.ts';
import type { Random } from '../../../../shared/random.ts';
import {
  handleBidi,
  handleServerStream,
  handleUnary,
  type RpcServer,
} from '../../../../shared/rpc/io/server.ts';
import type { Control } from '../../../api/control/control.ts';
import type { LogBroker } from '../../../api/logs/broker.ts';
import { recordCopiedDisk } from '../../../nodes/dispatcher/copied-disk.ts';
import type { Dispatcher } from '../../../nodes/dispatcher/dispatcher.ts';
import { driverSecret, type PluginCall } from '../../../nodes/dispatcher/driver-secret.ts';
import { copySources, imageSources } from '../../../nodes/dispatcher/image-sources.ts';
import { probeOverlay, reachesNode } from '../../../nodes/dispatcher/io/reach-node.ts';
import { ownItems } from '../../../nodes/dispatcher/own-items.ts';
import { standbyTasks } from '../../../nodes/dispatcher/standby-tasks.ts';
import type { Consensus } from '../../../raft/client/consensus.ts';
import { currentCopyOf, isNeededCopy, usesOfCopy } from '../../../safety/needed-copies.ts';
import { renewLeases, reportVolume } from '../../../scheduling/volumes/node-calls.ts';
import { proposeReplication } from '../../../scheduling/volumes/replicated/proposals.ts';
import type { WatchableStore, Writer } from '../../../store/types.ts';
import type { Methods } from './methods.ts';

/**
 * The server's definition of the Dispatcher service, with the same wire format and two differences. `session` yields
 * pre-encoded ManagerMessages. `publishLogs` is bidirectional, so that it can respond before the upload ends if the
 * logs have no subscriber left.
 */
export const DISPATCHER_ON_SERVER = {
  session: {
    ...DispatcherService.session,
    responseSerialize: (bytes: Uint8Array): Buffer =>
      Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength),
    responseDeserialize: (bytes: Buffer): Uint8Array => bytes,
  },
  publishLogs: { ...DispatcherService.publishLogs, responseStream: true as const },
  attachNetwork: DispatcherService.attachNetwork,
  detachNetwork: DispatcherService.detachNetwork,
  matchVolumeNames: DispatcherService.matchVolumeNames,
  listVolumeUsers: DispatcherService.listVolumeUsers,
  locateImage: DispatcherService.locateImage,
  listStandbyImages: DispatcherService.listStandbyImages,
  getDriverSecret: DispatcherService.getDriverSecret,
  checkInbound: DispatcherService.checkInbound,
  reportVolume: DispatcherService.reportVolume,
  proposeReplication: DispatcherService.proposeReplication,
  renewVolumeLeases: DispatcherService.renewVolumeLeases,
  checkIn: DispatcherService.checkIn,
  reportCopiedDisk: DispatcherService.reportCopiedDisk,
  readOwnItems: DispatcherService.readOwnItems,
} as const;

/**
 * Lifetime of an image ticket, which allows a node to fetch an image from another node. It is long enough to transfer a
 * whole image over a slow link. Each task requests a new ticket.
 */
const TICKET_LIFETIME_MS = 4 * 3_600_000;

type DispatcherHandlerDeps = Readonly<{
  control: Control;
  dispatcher: Dispatcher;
  logs: LogBroker;
  store: WatchableStore;
  writer: Writer;
  consensus: Pick<Consensus, 'readBarrier' | 'status'>;
  identity: IdentitySource;
  clock: Clock;
  random: Random;
  callPlugin: PluginCall;
}>;

/** Returns the handlers of the Dispatcher service, which agents call. */
export function dispatcherHandlers(methods: Methods, deps: DispatcherHandlerDeps) {
  const { control, dispatcher, logs, store, identity, clock, random, callPlugin } = deps;
  const { session, publishLogs, locateImage, getDriverSecret, checkInbound } = DISPATCHER_ON_SERVER;
  return {
    checkInbound: handleUnary(
      methods.here(checkInbound.path, async (request, _signal, { nodeId }) => {
        if (!request.probeOverlay) {
          return { reachable: await reachesNode(nodeId, request, identity.current(), clock) };
        }
        const probedPort = store.cluster()?.dataPathPort || DATA_PATH_PORT;
        await probeOverlay(request.address, probedPort, clock);
        return { reachable: false, probedPort };
      }),
    ),
    getDriverSecret: handleUnary(
      methods.here(getDriverSecret.path, (request, _signal, { nodeId }) =>
        driverSecret(store, callPlugin, nodeId, request),
      ),
    ),
    matchVolumeNames: handleUnary(
      methods.here(DispatcherService.matchVolumeNames.path, ({ names }) => ({
        names: names.filter((name) => store.byName('volume', name) !== undefined),
      })),
    ),
    listVolumeUsers: handleUnary(
      methods.here(DispatcherService.listVolumeUsers.path, ({ volume }, _signal, { nodeId }) => ({
        services: usesOfCopy(store, volume, nodeId).map(({ service }) => service),
        isNeeded: isNeededCopy(store, volume, nodeId),
        currentCopy: currentCopyOf(store, volume, nodeId),
      })),
    ),
    locateImage: handleUnary(
      methods.here(locateImage.path, (request, _signal, { nodeId }) => {
        const { digest, ...sources } =
          request.digest === undefined
            ? imageSources(store, nodeId, request.taskId, random)
            : copySources(store, nodeId, request.digest, random);
        if (digest === undefined) return { ...sources, ticket: undefined };
        const claim = { nodeId, digest, untilMs: clock.now() + TICKET_LIFETIME_MS };
        return { ...sources, ticket: signImageTicket(claim, identity.current()) };
      }),
    ),
    listStandbyImages: handleUnary(
      methods.here(
        DISPATCHER_ON_SERVER.listStandbyImages.path,
        (_request, _signal, { nodeId }) => ({
          images: standbyTasks(store, nodeId).map(({ id, spec }) => ({
            taskId: id,
            image: spec?.container?.image ?? '',
            registryAuth: spec?.container?.registryAuth ?? '',
          })),
        }),
      ),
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
    reportVolume: handleUnary(
      methods.onLeader(DispatcherService.reportVolume, async (report, signal, { nodeId }) => {
        await reportVolume(deps, nodeId, report, signal);
        return {};
      }),
    ),
    proposeReplication: handleUnary(
      methods.onLeader(DispatcherService.proposeReplication, (proposal, signal, { nodeId }) =>
        proposeReplication(deps, nodeId, proposal, signal),
      ),
    ),
    checkIn: handleUnary((request: CheckInRequest, context) =>
      methods.here(DispatcherService.checkIn.path, (_request, _signal, { nodeId }) => ({
        ...dispatcher.checkIn(nodeId, request),
        callerAddress: context.peer?.replace(/^(::ffff:)?(.*):\d+$/, '$2') ?? '',
      }))(request, context),
    ),
    reportCopiedDisk: handleUnary(
      methods.onLeader(DispatcherService.reportCopiedDisk, (request, signal, { nodeId }) =>
        recordCopiedDisk(deps, nodeId, request, signal),
      ),
    ),
    readOwnItems: handleServerStream(
      methods.stream(
        DispatcherService.readOwnItems.path,
        async function* (request: OwnItemsRequest, _signal, { nodeId }) {
          const replica = { view: store, status: deps.consensus.status(), nowMs: clock.now() };
          yield* ownItems(replica, nodeId, request);
        },
      ),
    ),
    renewVolumeLeases: handleUnary(
      methods.here(DispatcherService.renewVolumeLeases.path, (_request, signal, { nodeId }) =>
        renewLeases(deps, nodeId, signal),
      ),
    ),
  } satisfies Parameters<typeof RpcServer.prototype.serve<typeof DISPATCHER_ON_SERVER>>[1];
}
