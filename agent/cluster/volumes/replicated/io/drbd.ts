// The commands of DRBD 8.4. They take every option as an argument, so no configuration file is involved.
import { readFile, writeFile } from 'node:fs/promises';
import { type Connection, parseConnection, parseResources } from '../kernel-state.ts';
import type { BackingDevices } from '../ports.ts';
import { tool } from './tool.ts';

const DISK_OPTIONS = [
  '--fencing=resource-and-stonith',
  '--on-io-error=detach',
  // With the defaults, a resync under load runs at 250 KiB/s. The rate also counts the blocks of zeros that are not sent.
  '--c-fill-target=2048s',
  '--c-min-rate=40960k',
];
/** A resync sends no block of 64 KiB that has only zeros, and the receiver zeroes it instead. With LVM, fstrim would then write zeros too. */
const SKIP_ZEROS_OPTIONS = ['--rs-discard-granularity=65536', '--discard-zeroes-if-aligned=no'];
/** A silent peer is detected after at most 5 s. The two timeouts are in tenths of a second. */
const NET_OPTIONS = [
  '--protocol=C',
  '--ping-int=3',
  '--ping-timeout=20',
  '--timeout=25',
  '--connect-int=3',
  '--max-buffers=8000',
  '--cram-hmac-alg=sha256',
];

export async function drbdsetup(...args: (string | number)[]): Promise<void> {
  await tool('drbdsetup', args, { untimed: true });
}

/** Returns all resources. The event stream can lag behind the kernel, so decisions use this snapshot. */
export async function readResources() {
  return parseResources(await tool('drbdsetup', ['events2', '--now', '--statistics', 'all']));
}

export async function readConnection(name: string): Promise<Connection | undefined> {
  return parseConnection(await tool('drbdsetup', ['show', name]));
}

export async function drbdmeta(
  minor: number,
  { metadata }: BackingDevices,
  command: 'create-md' | 'apply-al',
): Promise<void> {
  const force = command === 'create-md' ? ['--force'] : [];
  await tool('drbdmeta', [...force, minor, 'v08', metadata, 'flex-external', command], {
    untimed: true,
  });
}

export async function attach(
  minor: number,
  devices: BackingDevices,
  sizeBytes: number,
  usesFiles: boolean,
): Promise<void> {
  await drbdmeta(minor, devices, 'apply-al');
  const args = [
    minor,
    devices.data,
    devices.metadata,
    'flexible',
    sizeOption(sizeBytes),
    ...DISK_OPTIONS,
  ];
  if (!usesFiles) return drbdsetup('attach', ...args);
  await drbdsetup('attach', ...args, ...SKIP_ZEROS_OPTIONS);
  await disableDiscards(minor);
}

/** Keeps fstrim from releasing the space of a file. Before Linux 6.9, DRBD resets the limit at each connection and resize. */
export async function disableDiscards(minor: number): Promise<void> {
  const path = `/sys/block/drbd${minor}/queue/discard_max_bytes`;
  // In later kernels, a write would wait for frozen I/O.
  if (Number(await readFile(path, 'utf8')) > 0) await writeFile(path, '0');
}

/** DRBD truncates the device if `sizeBytes` is less than its size. The added space must be zeroed on both copies. */
export async function resize(minor: number, sizeBytes: number, isAlone: boolean): Promise<void> {
  // Without a connection, DRBD rejects `--assume-clean`, so the next resync includes the added space.
  const option = isAlone ? '--assume-peer-has-space' : '--assume-clean';
  await drbdsetup('resize', minor, sizeOption(sizeBytes), option);
}

export async function connect(
  name: string,
  { local, remote, secret }: Connection,
  discard: boolean,
): Promise<void> {
  const options = [
    ...NET_OPTIONS,
    `--shared-secret=${secret}`,
    ...(discard ? ['--discard-my-data'] : []),
  ];
  await tool('drbdsetup', ['connect', name, local, remote, ...options], { secret, untimed: true });
}

/** Without this option, DRBD would use all of the backing device, including a part that has not been zeroed yet. */
function sizeOption(sizeBytes: number): string {
  return `--size=${sizeBytes / 512}s`;
}
