// Reads `gpus` and `deploy.resources.reservations.devices`, which have the same entries.
import type { ResourcesJson } from '../../docker/api/service-spec.ts';
import { GPU_RESOURCE, isCdiName } from '../../model/container/devices.ts';
import { Entry, invalidValue, PlaceError } from './reader.ts';
import type { StackContext } from './stack-context.ts';

/** The devices that a service requests. Only a count is a reservation. Other devices are shared. */
export type DeviceRequests = Readonly<{
  /** `all`, or device IDs. */
  gpus: readonly string[];
  cdiDevices: readonly string[];
  reservedGpus: number;
}>;

/** The capabilities for which Docker selects a GPU driver. */
const GPU_CAPABILITY = /^(gpu|nvidia|amd|compute|compat32|graphics|utility|video|display)$/;

export function readDeviceRequests(service: Entry): DeviceRequests {
  const reserved = service.at('deploy').at('resources').at('reservations').at('devices');
  const requests = [
    ...gpuEntries(service.at('gpus')).map((entry) => requestOf(entry, true)),
    ...(reserved.isGiven ? reserved.list : []).map((entry) => requestOf(entry, false)),
  ];
  return {
    gpus: [...new Set(requests.flatMap(({ gpus = [] }) => gpus))],
    cdiDevices: requests.flatMap(({ cdiDevices = [] }) => cdiDevices),
    reservedGpus: requests.reduce((sum, { reservedGpus = 0 }) => sum + reservedGpus, 0),
  };
}

/** Returns the reservations with the number of GPUs that the service requests. */
export function withReservedGpus(
  reservations: ResourcesJson,
  service: Entry,
  { meaning }: StackContext,
): ResourcesJson {
  const count = meaning !== 'swarm' ? readDeviceRequests(service).reservedGpus : 0;
  if (count === 0) return reservations;
  const gpus = { DiscreteResourceSpec: { Kind: GPU_RESOURCE, Value: count } };
  return { ...reservations, GenericResources: [...(reservations.GenericResources ?? []), gpus] };
}

function gpuEntries(gpus: Entry): readonly Entry[] {
  if (!gpus.isGiven) return [];
  return gpus.value === 'all' ? [new Entry({}, gpus.path)] : gpus.list;
}

function requestOf(entry: Entry, isGpu: boolean): Partial<DeviceRequests> {
  const texts = (key: string) => (entry.at(key).isGiven ? entry.at(key).texts : []);
  const [[driver = ''], ids, count] = [texts('driver'), texts('device_ids'), entry.at('count')];
  if (count.isGiven && ids.length > 0) {
    throw new PlaceError(entry.path, 'count and device_ids cannot be combined: remove one of them');
  }
  if (driver === 'cdi') {
    if (ids.length > 0 && ids.every(isCdiName)) return { cdiDevices: ids };
    throw invalidValue(entry.at('device_ids').path, 'CDI devices, for example nvidia.com/gpu=all');
  }
  if (!isGpu && ![driver, ...texts('capabilities')].some((each) => GPU_CAPABILITY.test(each))) {
    throw invalidValue(entry.path, 'the capability gpu, or the driver cdi with device_ids');
  }
  if (ids.length > 0) return { gpus: ids };
  return !count.isGiven || ['all', '-1'].includes(count.text)
    ? { gpus: ['all'] }
    : { reservedGpus: count.count };
}
