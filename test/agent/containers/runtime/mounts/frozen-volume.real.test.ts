// Tests that a cluster volume whose file system does not respond blocks neither shoald nor other containers.
import { execFileSync } from 'node:child_process';
import { closeSync, mkdirSync, mkdtempSync, openSync, readFileSync, rmSync } from 'node:fs';
import { readdir } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import test, { type ExecutionContext } from 'ava';
import { syncContainerFiles } from '../../../../../agent/containers/files/io/sync-files.ts';
import { shimGroups } from '../../../../../agent/containers/runtime/containerd/shim-group.ts';
import type { ContainerMount } from '../../../../../agent/containers/runtime/types.ts';
import type { LocalVolumes } from '../../../../../agent/containers/volume/io/local-volumes.ts';
import { VolumeArchives } from '../../../../../agent/containers/volume/io/volume-archives.ts';
import { VolumeUsage } from '../../../../../agent/containers/volume/io/volume-usage.ts';
import { FileTool } from '../../../../../agent/host/file-tool/io/file-tool.ts';
import { systemClock } from '../../../../../shared/io/system.ts';
import { sanitized } from '../../../../support/c-programs.ts';
import { soon, TestHost } from '../../../../support/container-host.ts';
import { partialFake } from '../../../../support/partial-fake.ts';
import { until } from '../../../../support/until.ts';

/** The number of Node's I/O threads. */
const IO_THREADS = 4;

let host: TestHost;
test.before(async () => {
  host = await TestHost.start({ startConcurrency: 1, shimGroup: shimGroups(() => 'all', 'x', 1) });
});
test.after.always('nothing is left', async (t) => {
  if (host !== undefined) t.deepEqual(await host.daemon.stop(), []);
});

/** Mounts a FUSE file system. Every access blocks until the returned descriptor is closed, and then fails. */
function mountWithoutServer(path: string): number {
  const device = openSync('/dev/fuse', 'r+');
  const options = 'fd=3,rootmode=40000,user_id=0,group_id=0,allow_other';
  execFileSync('mount', ['-i', '-c', '-t', 'fuse', '-o', options, 'frozen', path], {
    stdio: ['ignore', 'ignore', 'inherit', device],
  });
  return device;
}

/** Creates a directory `healthy`, with a FUSE mount `healthy/frozen` in it that has no server, so every access blocks. */
function frozenFileSystem(t: ExecutionContext) {
  const directory = mkdtempSync(join(tmpdir(), 'shoal-frozen-'));
  const [healthy, frozen] = [join(directory, 'healthy'), join(directory, 'healthy/frozen')];
  mkdirSync(frozen, { recursive: true });
  const device = mountWithoutServer(frozen);
  const pending: Promise<unknown>[] = [];
  t.teardown(async () => {
    closeSync(device); // Fails the blocked calls.
    await Promise.all(pending);
    for (const { config } of await host.runtime.list())
      await host.runtime.remove(config.id, { force: true });
    execFileSync('umount', ['--lazy', '-c', frozen]);
    rmSync(directory, { recursive: true });
  });
  let blockedCount = 0;
  /** Starts operations that block, and waits until as many processes are blocked. */
  const block = async (...operations: Promise<unknown>[]) => {
    pending.push(Promise.allSettled(operations));
    const count = blockedCount + operations.length;
    await until(
      `${count} blocked processes`,
      async () => (await blockedProcesses(directory)) >= count,
    );
    blockedCount = count;
  };
  return { healthy, frozen, block };
}

/** Counts this test's processes that are in uninterruptible sleep. Listing them needs the event loop and an I/O thread. */
async function blockedProcesses(directory: string): Promise<number> {
  const isBlocked = (pid: string) => {
    try {
      if (!readFileSync(`/proc/${pid}/stat`, 'utf8').includes(') D ')) return false;
      const command = readFileSync(`/proc/${pid}/cmdline`, 'utf8');
      return [directory, host.daemon.folder, 'runc\0init'].some((part) => command.includes(part));
    } catch {
      return false; // The process has exited, or the entry is not a process.
    }
  };
  return (await readdir('/proc')).filter(isBlocked).length;
}

function mountOf(id: string, path: string, fields: object = {}): ContainerMount {
  const common = { name: id, target: '/v', readOnly: false, driver: 'cluster', noCopy: true };
  const clusterVolume = { id, name: id, path };
  return { type: 'volume', source: path, clusterVolume, ...common, ...fields };
}

test.serial('containers that start on a frozen volume delay no other container', async (t) => {
  const { healthy, frozen, block } = frozenFileSystem(t);
  const start = (id: string, fields: object) =>
    host.run('true', { mounts: [mountOf(id, frozen, fields)] });
  await block(
    ...Array.from({ length: IO_THREADS }, (_, index) =>
      start('copied', { source: `${frozen}/${index}`, noCopy: false }),
    ),
    start('subpath', { source: `${frozen}/sub`, subpath: 'sub' }),
    start('etc', { target: '/etc' }),
    host.run('true', { mounts: [mountOf('plain', frozen)] }),
    // The source responds, so the OCI runtime itself blocks.
    host.run('true', { mounts: [mountOf('parent', healthy)], workingDir: '/v/frozen/work' }),
  );
  t.deepEqual(await host.outputOf('echo local'), ['1local']);
  t.deepEqual(await host.outputOf('echo /v/*', { mounts: [mountOf('healthy', healthy)] }), [
    '1/v/frozen',
  ]);
});

test.serial('an exec whose /etc/passwd is on a frozen volume does not block shoald', async (t) => {
  const { healthy, block } = frozenFileSystem(t);
  const id = await host.run('sleep 999', { mounts: [mountOf('healthy', healthy)] });
  const script = 'id -un; ln -sf /v/frozen/passwd /etc/passwd';
  t.like(await host.exec(id, script, { user: 'root' }), { code: 0, stdout: 'root\n' });
  await block(host.exec(id, 'true'));
  t.deepEqual(await host.outputOf('echo local'), ['1local']);
});

test.serial('a backup fails if a part of the volume cannot be read', async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'shoal-broken-'));
  const broken = join(directory, 'broken');
  mkdirSync(broken);
  closeSync(mountWithoutServer(broken));
  t.teardown(() => {
    execFileSync('umount', ['--lazy', '-c', broken]);
    rmSync(directory, { recursive: true });
  });
  const tool = new FileTool(await sanitized('shoal-files'));
  const archives = new VolumeArchives({ directory, volumes: partialFake<LocalVolumes>({}), tool });
  await t.throwsAsync(buffer(archives.pack(directory, soon(), t.fail)), {
    message: /^data\/broken: /,
  });
});

test.serial('measuring, archiving and syncing frozen volumes delays no other volume', async (t) => {
  const { healthy, frozen, block } = frozenFileSystem(t);
  const running = await host.runtime.get(await host.run('sleep 999'));
  if (running === undefined) throw new Error('the container is missing');
  const paths = Array.from({ length: IO_THREADS }, (_, index) => `${frozen}/${index}`);
  const mounts = [...paths, healthy].map((path) => mountOf(path, path));
  const volumes = partialFake<LocalVolumes>({});
  const usage = new VolumeUsage({
    volumes,
    runtime: { list: async () => [{ ...running, config: { ...running.config, mounts } }] },
    clock: systemClock,
  });
  const measured = async () => (await usage.report('mounted')).mounted.map(({ id }) => id);
  await block(...paths.map(measured));
  const tool = new FileTool(await sanitized('shoal-files'));
  const archives = new VolumeArchives({ directory: healthy, volumes, tool });
  await block(
    ...paths.flatMap((path) => [
      archives.pack(path, soon(), t.fail).next(),
      archives.restoreMounted({ name: path, path }, Readable.from([]), soon()),
      syncContainerFiles(healthy, [mountOf(path, path)]),
    ]),
  );
  await until('the healthy volume to be measured', async () => (await measured()).length > 0);
  t.deepEqual(await measured(), [healthy]);
});
