import { once } from 'node:events';
import { connect } from 'node:tls';
import type { MethodDefinition } from '@grpc/grpc-js';
import { storageNameOf } from '../../../../shared/csi/existing-volume.ts';
import {
  CSI_RELAY_PROTOCOL,
  frame,
  REQUEST_WINDOW_MS,
  readFrame,
} from '../../../../shared/csi/io/relay-frames.ts';
import { capabilityOf, redactError } from '../../../../shared/csi/requests.ts';
import { messageOf } from '../../../../shared/errors.ts';
import type { ControllerService } from '../../../../shared/gen/csi/csi.ts';
import {
  CsiRelayRequest,
  CsiRelayResponse,
  type CsiSlowCall,
} from '../../../../shared/gen/shoal/v1/csi_relay.ts';
import type { Node, Volume } from '../../../../shared/gen/shoal/v1/objects.ts';
import { peerAddress } from '../../../../shared/model/network/mesh.ts';
import type { IdentitySource } from '../../../../shared/pki/identity.ts';
import { holderOf } from '../../../../shared/pki/roles.ts';
import { clientContext } from '../../../../shared/rpc/io/credentials.ts';
import { type ControllerCall, type CsiController, DriverError } from '../controller.ts';

const CONNECT_TIMEOUT_MS = 5_000;
/** After these statuses, the driver can still be working on the call. */
const UNFINISHED = ['DEADLINE_EXCEEDED', 'CANCELLED'];
/** The deadline of a call that can copy or delete all of a volume's data. */
const DATA_CALL_TIMEOUT_MS = 6 * 3_600_000;
/** The deadline of a call that only allocates storage. */
const ALLOCATION_TIMEOUT_MS = 600_000;

type Deps = Readonly<{ identity: IdentitySource; node: (id: string) => Node | undefined }>;

/** Returns a controller that sends each call to the agent of the driver's node, over mutual TLS. */
export function relayedController(deps: Deps): CsiController {
  async function send<Req, Res>(
    call: ControllerCall,
    select: (service: ControllerService) => MethodDefinition<Req, Res>,
    request: Omit<Req, 'secrets'>,
    slow?: CsiSlowCall,
  ): Promise<Res> {
    const method = select((await import('../../../../shared/gen/csi/csi.ts')).ControllerService);
    const message = method.requestSerialize({ ...request, secrets: call.secrets } as Req);
    const response = await relay(deps, call, { path: method.path, message, slow });
    if (response.status === 'OK') return method.responseDeserialize(response.message);
    const error = redactError(response.error, call.secrets);
    if (UNFINISHED.includes(response.status)) throw new Error(`${response.status}: ${error}`);
    throw new DriverError(response.status, error);
  }
  return {
    async createVolume(call) {
      const { id, spec } = call.volume;
      const { requisite = [], preferred = [], requiredBytes = 0, limitBytes = 0 } = spec ?? {};
      const snapshotId = spec?.source?.driverSnapshotId;
      const { volume } = await send(
        call,
        (service) => service.createVolume,
        {
          name: storageNameOf(call.volume),
          capacityRange: requiredBytes + limitBytes > 0 ? { requiredBytes, limitBytes } : undefined,
          volumeCapabilities: [capabilityOf(spec?.access)],
          parameters: spec?.driverOptions ?? {},
          volumeContentSource: snapshotId ? { snapshot: { snapshotId } } : undefined,
          accessibilityRequirements:
            requisite.length + preferred.length > 0 ? { requisite, preferred } : undefined,
        },
        { key: id, timeoutMs: snapshotId ? DATA_CALL_TIMEOUT_MS : ALLOCATION_TIMEOUT_MS },
      );
      if (!volume?.volumeId) throw new DriverError('INTERNAL', 'the driver returned no volume id');
      const { volumeId, capacityBytes, volumeContext, accessibleTopology } = volume;
      return { volumeId, capacityBytes, context: volumeContext, accessible: accessibleTopology };
    },
    async deleteVolume(call) {
      await send(
        call,
        (service) => service.deleteVolume,
        { id: driverIdOf(call.volume) },
        dataCall(call.volume.id),
      );
    },
    async publish(call, claim) {
      const response = await send(call, (service) => service.controllerPublishVolume, {
        volumeId: driverIdOf(call.volume),
        nodeId: claim.driverNodeId,
        volumeCapability: capabilityOf(call.volume.spec?.access),
        volumeContext: call.volume.info?.context ?? {},
      });
      return response.publishContext;
    },
    async unpublish(call, claim) {
      // Without a node id, the driver would detach the volume from all nodes.
      if (claim.driverNodeId === '')
        throw new DriverError('INVALID_ARGUMENT', 'the claim has no node id of the driver');
      await send(call, (service) => service.controllerUnpublishVolume, {
        volumeId: driverIdOf(call.volume),
        nodeId: claim.driverNodeId,
      });
    },
    expand(call) {
      const { requiredBytes = 0, limitBytes = 0, access } = call.volume.spec ?? {};
      return send(
        call,
        (service) => service.controllerExpandVolume,
        {
          volumeId: driverIdOf(call.volume),
          capacityRange: { requiredBytes, limitBytes },
          volumeCapability: capabilityOf(access),
        },
        { key: `${call.volume.id} ${requiredBytes}`, timeoutMs: ALLOCATION_TIMEOUT_MS },
      );
    },
    async createSnapshot(call, { id }) {
      const { snapshot } = await send(
        call,
        (service) => service.createSnapshot,
        {
          sourceVolumeId: driverIdOf(call.volume),
          name: id,
        },
        dataCall(id),
      );
      if (!snapshot?.snapshotId)
        throw new DriverError('INTERNAL', 'the driver returned no snapshot id');
      const { snapshotId, sizeBytes, readyToUse } = snapshot;
      return { driverSnapshotId: snapshotId, sizeBytes, ready: readyToUse };
    },
    async deleteSnapshot(call, snapshot) {
      await send(
        call,
        (service) => service.deleteSnapshot,
        { id: snapshot.driverSnapshotId },
        dataCall(snapshot.id),
      );
    },
  };
}

function dataCall(key: string): CsiSlowCall {
  return { key, timeoutMs: DATA_CALL_TIMEOUT_MS };
}

function driverIdOf(volume: Volume): string {
  return volume.info?.volumeId ?? '';
}

async function relay(
  deps: Deps,
  call: ControllerCall,
  request: Pick<CsiRelayRequest, 'path' | 'message' | 'slow'>,
): Promise<CsiRelayResponse> {
  const startedMs = performance.now();
  const node = deps.node(call.nodeId);
  const unreachable = (why: string) =>
    new DriverError(
      'UNAVAILABLE',
      `cannot reach the CSI controller on node ${node?.description?.hostname ?? call.nodeId}: ${why}`,
    );
  const host = peerAddress(node);
  const port = node?.description?.imagePort;
  if (!host || !port) throw unreachable('the node does not listen on its image port');
  call.signal.throwIfAborted();
  const identity = deps.identity.current();
  const socket = connect({
    secureContext: clientContext(identity),
    host,
    port,
    ALPNProtocols: [CSI_RELAY_PROTOCOL],
    checkServerIdentity: (_name, { subject }) => {
      const holder = holderOf(subject);
      return holder?.nodeId === call.nodeId && holder.clusterId === identity.holder.clusterId
        ? undefined
        : new Error('a different node is listening at its address');
    },
  });
  socket.on('error', () => undefined); // The pending read reports the error.
  const timeOut = (ms: number) =>
    setTimeout(() => socket.destroy(new Error(`no response within ${ms / 1_000} seconds`)), ms);
  const abort = () => socket.destroy(new Error('the call was cancelled'));
  call.signal.addEventListener('abort', abort);
  const connecting = timeOut(CONNECT_TIMEOUT_MS);
  const calling = timeOut(call.timeoutMs);
  try {
    try {
      await once(socket, 'secureConnect');
      await readFrame(socket);
    } catch (error) {
      throw unreachable(messageOf(error));
    }
    clearTimeout(connecting);
    const elapsedMs = performance.now() - startedMs;
    const timeoutMs = Math.floor(call.timeoutMs - elapsedMs - REQUEST_WINDOW_MS);
    if (timeoutMs <= 0) throw unreachable('the connection took too long');
    const driver = call.volume.spec?.driver ?? '';
    socket.write(frame(CsiRelayRequest.encode({ ...request, driver, timeoutMs }).finish()));
    return CsiRelayResponse.decode(await readFrame(socket));
  } finally {
    clearTimeout(connecting);
    clearTimeout(calling);
    call.signal.removeEventListener('abort', abort);
    socket.destroy();
  }
}
