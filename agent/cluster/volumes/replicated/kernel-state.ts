// Parses the output of drbdsetup for DRBD 8.4.
import { ShoalError } from '../../../../shared/errors.ts';
import type { DiskState, Resource } from '../../../../shared/replication/types.ts';

export type KernelState = Omit<Resource, 'secret'> &
  Readonly<{
    /** Undefined if the resource has no device yet. */
    minor: number | undefined;
    /** Bytes that a running resync still has to copy. Undefined if there is no resync. */
    resyncBytes: number | undefined;
  }>;

/** A configured connection. The addresses have the form that drbdsetup accepts. */
export type Connection = Readonly<{ local: string; remote: string; secret: string }>;

/** The fields of one resource, as `object.field`. */
type Fields = ReadonlyMap<string, string>;

const DISK_STATES = new Map<string, DiskState>([
  ['Diskless', 'Diskless'],
  ['Failed', 'Diskless'],
  ['Detaching', 'Diskless'],
  ['Inconsistent', 'Inconsistent'],
  ['Outdated', 'Outdated'],
  ['Consistent', 'Consistent'],
  ['UpToDate', 'UpToDate'],
]);
const TRANSIENT = ['Attaching', 'Negotiating'];

/** Returns the resources in the output of `drbdsetup events2 --now`, by name. Throws if the output is incomplete. */
export function parseResources(output: string): Map<string, Fields> {
  const resources = new Map<string, Map<string, string>>();
  for (const line of output.split('\n')) {
    const [verb, object, ...words] = line.trim().split(' ');
    if (verb !== 'exists') continue;
    if (object === '-') return resources;
    const name = resourceOfEvent(line);
    if (name === undefined) continue;
    const fields = resources.get(name) ?? new Map<string, string>();
    resources.set(name, fields);
    for (const word of words) {
      const colon = word.indexOf(':');
      if (colon > 0) fields.set(`${object}.${word.slice(0, colon)}`, word.slice(colon + 1));
    }
  }
  throw new ShoalError('unavailable', 'drbdsetup returned an incomplete state');
}

/** Returns the name of the resource that a line of `drbdsetup events2` describes. */
export function resourceOfEvent(line: string): string | undefined {
  return / name:(\S+)/.exec(line)?.[1];
}

/** Returns the state of a resource, or `changing` during an attach. Throws on a value that it does not recognize. */
export function stateOf(fields: Fields): KernelState | 'changing' {
  const unexpected = (key: string): never => {
    throw new ShoalError('internal', `drbdsetup reported an unexpected ${key}: ${fields.get(key)}`);
  };
  const count = (key: string) => {
    const text = fields.get(key) ?? '0';
    return /^\d{1,12}$/.test(text) ? Number(text) : unexpected(key);
  };
  const disk = fields.get('device.disk') ?? 'Diskless';
  const peerDisk = fields.get('peer-device.peer-disk') ?? 'DUnknown';
  if (TRANSIENT.includes(disk)) return 'changing';
  const role = fields.get('resource.role');
  const peerRole = fields.get('connection.role');
  const connection = fields.get('connection.connection') ?? unexpected('connection.connection');
  const replication = fields.get('peer-device.replication') ?? 'Off';
  // The connection is reported as established before the copies have compared their data.
  const isConnected = connection === 'Connected' && replication !== 'Off';
  const isResyncing = replication !== 'Off' && replication !== 'Established';
  return {
    role: role === 'Primary' || role === 'Secondary' ? role : unexpected('resource.role'),
    disk: DISK_STATES.get(disk) ?? unexpected('device.disk'),
    connection: isConnected ? 'Connected' : connection === 'StandAlone' ? connection : 'Connecting',
    peerRole: peerRole === 'Primary' || peerRole === 'Secondary' ? peerRole : 'Unknown',
    peerDisk: DISK_STATES.get(peerDisk) ?? 'DUnknown',
    suspended: (fields.get('resource.suspended') ?? unexpected('resource.suspended')) !== 'no',
    minor: fields.has('device.minor') ? count('device.minor') : undefined,
    sizeBytes: count('device.size') * 1024,
    resyncBytes: isResyncing ? count('peer-device.out-of-sync') * 1024 : undefined,
  };
}

/** Returns the connection in the output of `drbdsetup show`, or undefined if there is none. */
export function parseConnection(output: string): Connection | undefined {
  const remote = /_remote_host \{\s+address\s+(ipv[46]) ([\da-f.:[\]]+);/.exec(output);
  const local = /_this_host \{\s+address\s+(ipv[46]) ([\da-f.:[\]]+);/.exec(output);
  if (remote === null || local === null) return undefined;
  return {
    local: `${local[1]}:${local[2]}`,
    remote: `${remote[1]}:${remote[2]}`,
    secret: /shared-secret\s+"([^"]*)";/.exec(output)?.[1] ?? '',
  };
}
