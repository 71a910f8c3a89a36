// The steps in which the volumes grow, or a copy is built again.
import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { nearlyFullLevels } from '../../../shared/disk/pressure.ts';
import { guests, run } from '../replicated/cluster.ts';
import { waitFor } from '../replicated/wait-for.ts';
import {
  allocate,
  allocated,
  deviceBytes,
  expand,
  gibibytes,
  holdersOf,
  MIB,
  onDevice,
  receivedBytes,
  spaceOf,
  writeMarker,
} from './holders.ts';
import { GUESTS, NEW_GUEST, type Scenario, seconds } from './site.ts';

/** On a link as slow as an emulated one, DRBD's controller requests parts of blocks, whose zeros are then sent. */
const STEADY_RESYNC = 'disk-options --c-plan-ahead=0 --resync-rate=15360k';

const since = (startMs: number) => seconds((performance.now() - startMs) / 1_000);

async function kernel({ site }: Scenario): Promise<string> {
  const script = await readFile(join(import.meta.dirname, 'drbd-sizes.sh'), 'utf8');
  const { primary, volumes } = await holdersOf(site);
  for (const { mount } of volumes)
    await assert.rejects(guests('exec', primary, `fstrim ${mount}`), /not supported/);
  return guests('exec', primary, script);
}

/** A drain moves the second copies. Their resync is paused, so that the step does not depend on its speed. */
async function resync({ site, orders, uploads }: Scenario): Promise<string> {
  const { primary, secondary, volumes } = await holdersOf(site);
  const target = GUESTS.find((guest) => guest !== primary && guest !== secondary) ?? '';
  const [volume] = volumes;
  assert.ok(volume);
  await site.docker('node', 'update', '--availability', 'drain', secondary);
  for (const each of volumes) {
    // Before the disk is attached, pause-sync deadlocks the kernel.
    await waitFor('the new copy', async () => (await deviceBytes(target, each)) > 0);
    await onDevice(target, each, 'pause-sync');
  }
  const progress = async () =>
    (await site.copyStates(volume.name)).find(({ Resync }) => Resync?.RemainingBytes);
  const { Disk, Resync } = await waitFor('the progress of the resync', progress);
  assert.equal(Disk, 'Inconsistent');
  assert.match(await site.problemOf(volume.name), new RegExp(`${target} is synchronizing .* left`));

  const sizeBytes = await expand(site, primary, volume);
  await waitFor('a larger copy', async () => (await deviceBytes(target, volume)) === sizeBytes);
  await waitFor('the resync to continue', progress);

  await guests('cut', primary);
  await site.nodeIs(primary, 'down');
  assert.doesNotMatch(await site.problemOf(volume.name), /volume promote/);
  await assert.rejects(
    site.shoal('volume', 'promote', volume.name, target, '--accept-data-loss'),
    /cannot promote.*inconsistent/,
  );
  await guests('boot', primary);
  for (const each of volumes) {
    await onDevice(target, each, STEADY_RESYNC);
    await onDevice(target, each, 'resume-sync');
  }
  await Promise.all([orders.resumed(), uploads.resumed()]);
  await site.docker('node', 'update', '--availability', 'active', secondary);
  await site.redundant();
  return `${gibibytes(Resync?.RemainingBytes ?? 0)} were shown as remaining, the volume grew, and the promotion was refused`;
}

async function replace({ site, orders }: Scenario): Promise<string> {
  const { primary, secondary, volumes } = await holdersOf(site);
  await guests('cut', primary);
  const [server] = await Promise.all([site.addServer(), orders.resumed()]);
  await site.nodeIs(primary, 'down');
  const others = [...GUESTS, NEW_GUEST].filter((guest) => guest !== primary && guest !== secondary);
  const received = async () =>
    (await Promise.all(others.map(receivedBytes))).reduce((sum, bytes) => sum + bytes);
  const [startMs, before] = [performance.now(), await received()];
  await site.shoal('node', 'replace', primary, server);
  const duration = since(startMs);
  for (const { Name, Health } of await site.replicated()) assert.equal(Health, 'healthy', Name);
  const after = await holdersOf(site);
  assert.ok(others.includes(after.secondary));
  const sizes = await Promise.all(volumes.map((volume) => deviceBytes(after.secondary, volume)));
  const [sentBytes, totalBytes] = [
    (await received()) - before,
    sizes.reduce((sum, size) => sum + size),
  ];
  assert.ok(sentBytes < totalBytes / 4, `${gibibytes(sentBytes)} were sent`);
  for (const volume of volumes) await allocated(after.secondary, volume);
  return `two current copies after ${duration}, ${Math.round(sentBytes / MIB)} MiB sent for devices of ${gibibytes(totalBytes)}`;
}

/** The other holder is off. It returns with too little space, and gets that later. */
async function growAlone({ site, orders }: Scenario): Promise<string> {
  const { primary, secondary, volumes } = await holdersOf(site);
  await guests('cut', secondary);
  await orders.resumed();
  const growing = volumes.map(async (volume) => {
    const oldBytes = await deviceBytes(primary, volume);
    const { bytes } = await allocate(primary, volume, 1.6 * oldBytes, 40);
    assert.ok(bytes >= 1.6 * oldBytes, `${volume.name} was full after ${gibibytes(bytes)}`);
    const marker = await writeMarker(primary, volume);
    assert.ok(marker.offset > oldBytes, `the marker is at ${marker.offset}`);
    const newBytes = await waitFor('three times the size', async () => {
      const size = await deviceBytes(primary, volume);
      return size >= 3 * oldBytes && size;
    });
    return { volume, oldBytes, newBytes, marker };
  });
  const grown = await Promise.all(growing);

  await run('env', ['VM_SHOALD=no', 'test/vm/guests.sh', 'boot', secondary]);
  const { freeBytes } = await spaceOf(secondary, '/');
  await guests('exec', secondary, `fallocate -l ${freeBytes - 3_584 * MIB} /filler`);
  await guests('restart', secondary);
  for (const { volume, oldBytes, newBytes } of grown) {
    await waitFor('the lack of space to be reported', async () =>
      /too little free space/.test(await site.problemOf(volume.name)),
    );
    assert.equal(await deviceBytes(secondary, volume), oldBytes);
    assert.ok((await deviceBytes(primary, volume)) >= newBytes, 'the device has shrunk');
  }
  for (const volume of volumes) await onDevice(secondary, volume, STEADY_RESYNC);
  await guests('exec', secondary, 'rm /filler');
  const startMs = performance.now();
  await site.redundant();
  const duration = since(startMs);
  for (const { volume, marker } of grown) {
    assert.equal(
      await guests('exec', secondary, marker.checksum),
      await guests('exec', primary, marker.checksum),
    );
    for (const guest of [primary, secondary]) await allocated(guest, volume);
    await guests('exec', primary, `rm -r ${volume.mount}/load`);
  }
  const sizes = grown.map(
    ({ oldBytes, newBytes }) => `${gibibytes(oldBytes)} to ${gibibytes(newBytes)}`,
  );
  return `from ${sizes.join(' and ')}, two current copies ${duration} after the space was freed`;
}

async function fill({ site }: Scenario): Promise<string> {
  const { primary, secondary, volumes } = await holdersOf(site);
  // PostgreSQL would stop if its own volume were full.
  const volume = volumes.find(({ name }) => !name.includes('pgdata'));
  assert.ok(volume);
  const oldBytes = await deviceBytes(primary, volume);
  const { bytes, rate } = await allocate(primary, volume, 2 ** 40, 100);
  const disks = await Promise.all([primary, secondary].map((guest) => spaceOf(guest, '/')));
  await guests('exec', primary, `rm -r ${volume.mount}/load`);
  const [disk] = disks.toSorted((a, b) => a.freeBytes - b.freeBytes);
  assert.ok(disk);
  const level = nearlyFullLevels({ ...disk, freeInodes: 0, totalInodes: 0 }, {}).bytes;
  const result = `${gibibytes(bytes)} at ${rate} into a volume of ${gibibytes(oldBytes)}, until a disk had ${gibibytes(disk.freeBytes)} free. It is nearly full at ${gibibytes(level)}`;
  assert.ok(disk.freeBytes > level && disk.freeBytes < level + 1_024 * MIB, result);
  return result;
}

/** Orders are committed less often during these steps, which leaves the emulated guests the time to grow and to resync. */
export const throttled =
  (step: (scenario: Scenario) => Promise<string>) => async (scenario: Scenario) => {
    const result = step(scenario);
    await scenario.orders.throttledDuring(result);
    return result;
  };

export const GROWTH_STEPS = {
  kernel: throttled(kernel),
  resync: throttled(resync),
  replace: throttled(replace),
  'grow-alone': throttled(growAlone),
  fill: throttled(fill),
};
