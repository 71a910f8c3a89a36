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
import { updatableLibrary } from '../../../../../support/library.ts';
import { until } from '../../../../../support/until.ts';

test('containerd moves to an updated binary or library without failing a call', async (t) => {
  const directory = mkdtempSync(`${tmpdir()}/shoal-`);
  const install = (version: string) => {
    copyFileSync(`${containerdFolder(version)}/containerd`, `${directory}/bin/new`);
    renameSync(`${directory}/bin/new`, `${directory}/bin/containerd`);
  };
  mkdirSync(`${directory}/bin`);
  install('1.7');
  process.env.PATH = `${directory}/bin:${process.env.PATH}`;
  const library = updatableLibrary(t, `${directory}/bin/containerd`, 'libc.so.6');
  process.env.LD_LIBRARY_PATH = library.directory;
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

  const failures: unknown[] = [];
  const version = () =>
    client.call(VersionService.version, {}).then(
      (reply) => reply.version,
      (error) => void failures.push(error),
    );
  const first = readPid(paths.containerdPidFile);
  library.update();
  await until('a new process', async () => {
    await version();
    return ![0, first].includes(readPid(paths.containerdPidFile));
  });
  install('2');
  await until('the new version', async () => /^v?2/.test((await version()) ?? ''));
  t.deepEqual(failures, []);
});
