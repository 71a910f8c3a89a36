import { Client, credentials, type MethodDefinition, status } from '@grpc/grpc-js';
import {
  ControllerService,
  IdentityService,
  NodeService,
  type ServiceCapabilities,
} from '../../../../../shared/gen/csi/csi.ts';
import type { CsiRelayResponse } from '../../../../../shared/gen/shoal/v1/csi_relay.ts';
import type { DriverEndpoint, ReadyDriver } from '../types.ts';

const PROBE_TIMEOUT_MS = 10_000;

const CONTROLLER_CAPABILITIES: Readonly<Record<number, string>> = {
  1: 'CREATE_DELETE_VOLUME',
  2: 'PUBLISH_UNPUBLISH_VOLUME',
  5: 'CREATE_DELETE_SNAPSHOT',
  9: 'EXPAND_VOLUME',
};
const NODE_STAGE_UNSTAGE_VOLUME = 1;
const NODE_GET_VOLUME_STATS = 2;
const NODE_EXPAND_VOLUME = 3;
const EXPANSION_ONLINE = 1;
const EXPANSION_OFFLINE = 2;

/**
 * Sends an encoded message to a driver. Each call has its own connection, so a restarted driver is reached at once.
 * The connection sends no keepalive pings, because Go's gRPC servers close connections that do.
 */
export function sendToDriver(
  socket: string,
  path: string,
  message: Buffer,
  timeoutMs: number,
): Promise<CsiRelayResponse> {
  const client = new Client(`unix://${socket}`, credentials.createInsecure(), {
    'grpc.use_local_subchannel_pool': 1,
    'grpc.enable_channelz': 0,
    'grpc.enable_http_proxy': 0,
    'grpc.enable_retries': 0,
  });
  const same = (bytes: Buffer) => bytes;
  const options = { deadline: Date.now() + timeoutMs };
  return new Promise((resolve) => {
    client.makeUnaryRequest(path, same, same, message, options, (error, response) => {
      client.close();
      resolve({
        status: error ? (status[error.code] ?? 'UNKNOWN') : 'OK',
        error: error?.details ?? '',
        message: response ?? Buffer.alloc(0),
      });
    });
  });
}

/** Calls a driver. The error names the method and the gRPC status, and has the status as its `cause`. */
export async function callDriver<Req, Res>(
  { socket }: DriverEndpoint,
  method: MethodDefinition<Req, Res>,
  request: Req,
  timeoutMs: number,
): Promise<Res> {
  const { path } = method;
  const response = await sendToDriver(socket, path, method.requestSerialize(request), timeoutMs);
  if (response.status === 'OK') return method.responseDeserialize(response.message);
  const name = path.slice(path.lastIndexOf('/') + 1);
  throw new Error(`${name} failed with ${response.status}: ${response.error}`, {
    cause: response.status,
  });
}

export async function probeDriver(
  endpoint: DriverEndpoint,
  known: ReadyDriver | undefined,
): Promise<ReadyDriver> {
  const query = <Res>(method: MethodDefinition<object, Res>) =>
    callDriver(endpoint, method, {}, PROBE_TIMEOUT_MS);
  const { ready } = await query(IdentityService.probe);
  if (ready?.value === false) throw new Error('the driver is still initializing');
  if (known !== undefined) return known;

  const capabilities: string[] = [];
  if (endpoint.controller) {
    const types = typesOf(await query(ControllerService.controllerGetCapabilities));
    capabilities.push(...types.flatMap((type) => CONTROLLER_CAPABILITIES[type] ?? []));
    const plugin = await query(IdentityService.getPluginCapabilities);
    const expansion = plugin.capabilities.map(({ volumeExpansion }) => volumeExpansion?.type);
    if (expansion.includes(EXPANSION_OFFLINE) && !expansion.includes(EXPANSION_ONLINE))
      capabilities.push('OFFLINE');
  }
  const nodeTypes = endpoint.node ? typesOf(await query(NodeService.nodeGetCapabilities)) : [];
  const info = endpoint.node ? await query(NodeService.nodeGetInfo) : undefined;
  if (info?.nodeId === '') throw new Error('NodeGetInfo returned no node id');
  const maxVolumes = Number(info?.maxVolumesPerNode);
  const { name, controller, fencesByDetach } = endpoint;
  return {
    endpoint,
    stages: nodeTypes.includes(NODE_STAGE_UNSTAGE_VOLUME),
    reportsUsage: nodeTypes.includes(NODE_GET_VOLUME_STATS),
    description: {
      name,
      controller,
      capabilities,
      fencesByDetach,
      node: info && {
        nodeId: info.nodeId,
        maxVolumes: Number.isSafeInteger(maxVolumes) && maxVolumes > 0 ? maxVolumes : 0,
        topology: info.accessibleTopology,
        expands: nodeTypes.includes(NODE_EXPAND_VOLUME),
      },
    },
  };
}

function typesOf({ capabilities }: ServiceCapabilities): number[] {
  return capabilities.flatMap(({ rpc }) => rpc?.type ?? []);
}
