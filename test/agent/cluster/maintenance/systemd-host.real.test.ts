import { createHash } from 'node:crypto';
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import test from 'ava';
import {
  SystemdHost,
  type SystemdHostOptions,
} from '../../../../agent/cluster/maintenance/io/systemd-host.ts';
import { PackageStore } from '../../../../agent/host/packages/io/package-store.ts';
import type { OutdatedProcess } from '../../../../agent/host/process/io/outdated-processes.ts';
import { NodeMaintenance } from '../../../../shared/gen/shoal/v1/maintenance.ts';
import { fakeSpace } from '../../../support/disk.ts';
import { fakePackage, fakePrograms } from '../../../support/fake-system.ts';

const root = mkdtempSync(join(tmpdir(), 'shoal-host-'));
process.env.PATH = `${fakePrograms(root)}:${process.env.PATH}`;
process.env.FAKE_SYSTEM = root;
// If this machine has systemd, the fake systemctl reports another process as shoald.service.
writeFileSync(join(root, 'pid'), '1');
test.after.always(() => rmSync(root, { recursive: true }));

function hostWith(options: Partial<SystemdHostOptions> = {}) {
  const packages = new PackageStore(mkdtempSync(join(root, 'packages-')), fakeSpace());
  const host = new SystemdHost({
    allowed: ['upgrade', 'reboot'],
    bootId: 'boot',
    packages,
    apiSocket: join(root, 'api.sock'),
    isManager: () => false,
    outdatedProcesses: () => [],
    clock: { monotonicMs: () => 0 },
    diskPressure: () => undefined,
    fetch: () => Readable.from([]),
    ...options,
  });
  return { host, packages };
}

test('a process that is not shoald.service refuses every plan', async (t) => {
  const reason = 'shoald does not run as the systemd unit shoald.service';
  t.deepEqual((await hostWith().host.state()).refusals, { upgrade: reason, reboot: reason });
});

test('a host needs a reboot while a process keeps a replaced library', async (t) => {
  let nowMs = 0;
  const processes: OutdatedProcess[] = [];
  const { host } = hostWith({
    outdatedProcesses: () => [...processes],
    clock: { monotonicMs: () => nowMs },
  });
  t.is((await host.state()).needsReboot, existsSync('/run/reboot-required'));
  processes.push({ kind: 'shim', libraries: [join(root, 'pid')] });
  nowMs += 300_000;
  const { needsReboot, needsRebootSinceMs = 0 } = await host.state();
  t.true(needsReboot && needsRebootSinceMs > 0);
});

test('the setting refuses a kind of plan', async (t) => {
  const { refusals } = await hostWith({ allowed: ['upgrade'] }).host.state();
  t.is(refusals.reboot, 'the host\'s setting "maintenance" refuses reboots');
});

test('download() tries the next source after a wrong digest, and checks the version', async (t) => {
  const bytes = readFileSync(await fakePackage(root, '0.4.0', '/run/none', ''));
  const packageDigest = createHash('sha256').update(bytes).digest('hex');
  const { host, packages } = hostWith({
    async *fetch(address) {
      yield address === 'good' ? bytes : bytes.subarray(1);
    },
  });
  const download = (sources: string[], version: string) =>
    host.download(
      NodeMaintenance.fromPartial({ packageDigest, sources, version }),
      AbortSignal.timeout(60_000),
    );
  await t.throwsAsync(download(['bad'], '0.4.0'), {
    message: /cannot download the package: .*wrong digest/,
  });
  t.deepEqual(readdirSync(packages.directory), []);
  await download(['bad', 'good'], '0.4.0');
  await t.throwsAsync(download([], '0.5.0'), {
    message: /the package is "shoal 0\.4\.0 \w+", but "shoal 0\.5\.0/,
  });
  await host.removeFiles(60_000);
  t.true(packages.has(packageDigest));
  await host.removeFiles(0);
  t.deepEqual(readdirSync(packages.directory), []);
});
