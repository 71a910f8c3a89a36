// Replaces the binary of a supervised containerd. Requires root.

import { copyFileSync, mkdirSync, mkdtempSync, renameSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import test from 'ava';
import { waitReady } from '../../../../../../agent/containers/runtime/containerd/io/containerd-daemon.ts';
import { ContainerdProcess } from '../../../../../../agent/containers/runtime/containerd/io/containerd-process.ts';
import { ContainerdClient } from '../../../../../../agent/host/containerd/io/containerd.ts';
import { killProcess } from '../../../../../../agent/host/process/io/processes.ts';
import { readPid } from '../../../../../../agent/host/process/io/supervisor.ts';
import { VersionService } from '../../../../../../shared/gen/containerd/version.ts';
import { systemClock } from '../../../../../../shared/io/system.ts';
import { silentLog } from '../../../../../../shared/log.ts';
import { containerdFolder } from '../../../../../support/containerd.ts';
import { until } from '../../../../../support/until.ts';

test('an updated containerd takes over without failing a call', async (t) => {
  const directory = mkdtempSync(`${tmpdir()}/shoal-`);
  const install = (version: string) => {
    copyFileSync(`${containerdFolder(version)}/containerd`, `${directory}/bin/new`);
    renameSync(`${directory}/bin/new`, `${directory}/bin/containerd`);
  };
  mkdirSync(`${directory}/bin`);
  install('1.7');
  process.env.PATH = `${directory}/bin:${process.env.PATH}`;
  const paths = {
    containerdLog: `${directory}/log`,
    containerdPidFile: `${directory}/pid`,
    containerdRoot: `${directory}/root`,
    containerdRun: `${directory}/run`,
    containerdSocket: `${directory}/c.sock`,
    logger: `${directory}/no-logger`,
  };
  const clock = {
    ...systemClock,
    after: (delayMs: number, run: () => void) => systemClock.after(Math.min(delayMs, 100), run),
  };
  const containerd = new ContainerdProcess({
    paths,
    cgroupParent: '/unused',
    clock,
    log: silentLog,
  });
  const client = new ContainerdClient({ address: paths.containerdSocket, namespace: 'test' });
  const stop = new AbortController();
  await containerd.supervise(false);
  const following = containerd.followUpdates(client, stop.signal);
  t.teardown(async () => {
    stop.abort();
    await Promise.all([following, containerd.release()]);
    client.close();
    const pid = readPid(paths.containerdPidFile);
    if (pid !== 0) killProcess(pid);
    rmSync(directory, { recursive: true, force: true, maxRetries: 5 });
  });
  t.regex(await waitReady(paths.containerdSocket, stop.signal), /^v?1\.7/);

  install('2');
  const failures: unknown[] = [];
  await until('the new version', async () => {
    const reply = await client
      .call(VersionService.version, {})
      .catch((error) => void failures.push(error));
    return /^v?2/.test(reply?.version ?? '');
  });
  t.deepEqual(failures, []);
});
