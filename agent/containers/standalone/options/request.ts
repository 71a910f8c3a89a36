import { ShoalError } from '../../../../shared/errors.ts';
import { struct } from '../../../../shared/json/codec.ts';
import { isObject } from '../../../../shared/json/fields.ts';
import { withLargeIntegers } from '../../common/large-integers.ts';
import type { DockerJson, StandaloneRecord } from '../../runtime/standalone-record.ts';
import { checkConfig, checkHostConfig } from './check.ts';
import { type ConfigRequest, config } from './config.ts';
import { type HostConfigRequest, hostConfig } from './host-config.ts';
import { anyJson, withEmptiesOf } from './json.ts';
import { checkNetworking, type NetworkingRequest, networkingConfig } from './networks.ts';

/** The body of `POST /containers/create`. */
export type CreateRequest = Readonly<{
  config: ConfigRequest;
  hostConfig: HostConfigRequest;
  networking: NetworkingRequest;
  /** The original JSON, which lets inspect return the request as it was sent. Absent once the request has been stored. */
  sent?: Readonly<{
    config: unknown;
    hostConfig: unknown;
    largeIntegers: StandaloneRecord['largeIntegers'];
  }>;
}>;

const parts = struct<{ hostConfig: unknown; networking: unknown }>({
  hostConfig: ['HostConfig', anyJson],
  networking: ['NetworkingConfig', anyJson],
});

/**
 * Parses and validates the body of `POST /containers/create`. Throws ShoalError `invalid-argument` with Docker's
 * messages.
 */
export function checkRequest(body: unknown): CreateRequest {
  if (!isObject(body)) {
    throw new ShoalError(
      'invalid-argument',
      'config cannot be empty in order to create a container',
    );
  }
  const sent = parts.decode(body, '');
  const { largeIntegers, ...host } = withLargeIntegers(hostConfig).decode(
    sent.hostConfig,
    'HostConfig',
  );
  const request = {
    config: config.decode(body, ''),
    hostConfig: host,
    networking: networkingConfig.decode(sent.networking, 'NetworkingConfig'),
    sent: { config: body, hostConfig: sent.hostConfig, largeIntegers },
  };
  checkConfig(request.config);
  checkHostConfig(request.config, request.hostConfig);
  checkNetworking(request);
  return request;
}

/** Encodes the request as inspect shows it. */
export function requestJson(request: CreateRequest) {
  const { sent } = request;
  return {
    config: withEmptiesOf(sent?.config, config.encode(request.config), CONFIG_COLLECTIONS),
    hostConfig: hostConfigJson(request.hostConfig, sent?.hostConfig),
    ...(sent?.largeIntegers && { largeIntegers: sent.largeIntegers }),
    networkingConfig: networkingConfig.encode(request.networking) as DockerJson,
  };
}

/** Lists and maps that Docker returns as null if the client left them out, and as empty if it sent them empty. */
const CONFIG_COLLECTIONS = ['Env', 'Cmd', 'Entrypoint', 'OnBuild'];
const HOST_COLLECTIONS = [
  ...[
    'Binds',
    'PortBindings',
    'VolumesFrom',
    'CapAdd',
    'CapDrop',
    'Dns',
    'DnsOptions',
    'DnsSearch',
  ],
  ...[
    'ExtraHosts',
    'GroupAdd',
    'SecurityOpt',
    'Devices',
    'DeviceCgroupRules',
    'DeviceRequests',
    'Ulimits',
  ],
  ...[
    'BlkioWeightDevice',
    'BlkioDeviceReadBps',
    'BlkioDeviceWriteBps',
    'BlkioDeviceReadIOps',
    'BlkioDeviceWriteIOps',
  ],
];

/**
 * Encodes a `HostConfig`. `sent` is an earlier JSON form of the same value. It determines whether an empty list or map
 * is encoded as empty or as null.
 */
export function hostConfigJson(value: HostConfigRequest, sent: unknown): DockerJson {
  return withEmptiesOf(sent, hostConfig.encode(value), HOST_COLLECTIONS);
}

/** Decodes the request that `requestJson` stored with a container. */
export function requestOf(record: StandaloneRecord): CreateRequest {
  return {
    config: config.decode(record.config, ''),
    hostConfig: hostConfig.decode(record.hostConfig, 'HostConfig'),
    networking: {
      ...networkingConfig.decode(record.networkingConfig, 'NetworkingConfig'),
      isOff: record.isOffNetworks ?? false,
    },
  };
}
