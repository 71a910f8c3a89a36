// Reads and fills the copies of the site's volumes in their guests.
import assert from 'node:assert/strict';
import { guests } from '../replicated/cluster.ts';
import { waitFor } from '../replicated/wait-for.ts';
import type { Site } from './site.ts';

export const MIB = 2 ** 20;
export const gibibytes = (bytes: number) => `${(bytes / 2 ** 30).toFixed(1)} GiB`;

export type Volume = Readonly<{ id: string; name: string; mount: string; file: string }>;
export type Holders = Readonly<{ primary: string; secondary: string; volumes: readonly Volume[] }>;

/** Waits for two current copies. Both volumes have them on the same guests. */
export async function holdersOf(site: Site): Promise<Holders> {
  const rows = await site.redundant();
  const withRole = (isPrimary: boolean) =>
    new Set(
      rows.map(
        ({ Nodes }) => Nodes.find(({ Role }) => (Role === 'primary') === isPrimary)?.Hostname,
      ),
    );
  const [[primary, ...others], [secondary, ...more]] = [withRole(true), withRole(false)];
  assert.ok(primary && secondary && others.length + more.length === 0, JSON.stringify(rows));
  const volumes = rows.map(({ ID: id, Name: name }) => ({
    id,
    name,
    mount: `/run/shoal/replicated/${id}/fs`,
    file: `/var/lib/shoal/replicated-files/shoal-${id}/data`,
  }));
  return { primary, secondary, volumes };
}

async function numbers(guest: string, script: string): Promise<number[]> {
  return (await guests('exec', guest, script)).split(/\s+/).map(Number);
}

export async function deviceBytes(guest: string, { id }: Volume): Promise<number> {
  const state = await guests('exec', guest, `drbdsetup events2 --now --statistics shoal-${id}`);
  return Number(/ size:(\d+)/.exec(state)?.[1]) * 1024;
}

export async function spaceOf(guest: string, path: string) {
  const [total = 0, free = 0, unit = 0] = await numbers(guest, `stat -f -c '%b %a %S' ${path}`);
  return { totalBytes: total * unit, freeBytes: free * unit };
}

/** Adds 256 MiB to a volume, waits for its file system to grow, and returns the requested size. */
export async function expand(site: Site, primary: string, volume: Volume): Promise<number> {
  const sizeBytes = (await deviceBytes(primary, volume)) + 256 * MIB;
  const { totalBytes } = await spaceOf(primary, volume.mount);
  await site.shoal('volume', 'expand', volume.name, `${sizeBytes / MIB}M`);
  await waitFor(
    'a larger file system',
    async () => (await spaceOf(primary, volume.mount)).totalBytes > totalBytes,
  );
  return sizeBytes;
}

/** Runs a command of drbdsetup on a volume's device. */
export function onDevice(guest: string, { id }: Volume, command: string): Promise<string> {
  const minor = `drbdsetup events2 --now shoal-${id} | grep -oP 'minor:\\K\\d+'`;
  const [verb, ...options] = command.split(' ');
  return guests('exec', guest, `drbdsetup ${verb} $(${minor}) ${options.join(' ')}`);
}

/** Allocates a file of `mebibytes` each second, until `bytes` or the first error. It writes no data, which an emulated link could not copy. */
export async function allocate(guest: string, { mount }: Volume, bytes: number, mebibytes: number) {
  const script = `mkdir -p ${mount}/load && cd ${mount}/load && start=\${EPOCHREALTIME/.}
    for ((count = 0; count < ${Math.ceil(bytes / (mebibytes * MIB))}; count++)); do
      fallocate -l ${mebibytes}M $start-$count 2>/dev/null || { rm -f $start-$count; break; }
      left=$((start + (count + 1) * 1000000 - \${EPOCHREALTIME/.}))
      [ $left -le 0 ] || sleep \${left}e-6
    done
    echo $count $((\${EPOCHREALTIME/.} - start))`;
  const [count = 0, microseconds = 1] = await numbers(guest, script);
  return {
    bytes: count * mebibytes * MIB,
    rate: `${Math.round((count * mebibytes * 1e6) / microseconds)} MiB/s`,
  };
}

/** Overwrites the first block of the newest allocated file. Returns its offset on the device, and a script that prints its checksum from a copy. */
export async function writeMarker(guest: string, { mount, file }: Volume) {
  const script = `cd ${mount}/load && name=$(ls -t | head -n 1)
    dd if=/dev/urandom of=$name bs=4k count=1 conv=notrunc,fsync status=none
    filefrag -v $name | awk '$1 == "0:" { print $4 + 0 }'`;
  const [block = 0] = await numbers(guest, script);
  const checksum = `dd if=${file} bs=4k skip=${block} count=1 iflag=direct status=none | cksum`;
  return { offset: block * 4096, checksum };
}

/** Waits until a copy's file has no holes. */
export function allocated(guest: string, { file }: Volume): Promise<boolean> {
  return waitFor(`the file on ${guest} to be allocated`, async () => {
    const [size = 1, blocks = 0] = await numbers(guest, `stat -c '%s %b' ${file}`);
    return blocks * 512 >= size;
  });
}

/** Returns the bytes that a guest has received on its link to the other hosts. */
export async function receivedBytes(guest: string): Promise<number> {
  return Number(await guests('exec', guest, 'cat /sys/class/net/eth0/statistics/rx_bytes'));
}
