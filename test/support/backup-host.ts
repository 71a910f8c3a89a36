// One host that backs up the volume `data` with the real file tool. Its only container, `user`, is a fake.
import { execFile } from 'node:child_process';
import { mkdtemp, readdir } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { promisify } from 'node:util';
import type { ExecutionContext } from 'ava';
import { BackupReceiver } from '../../agent/containers/volume/backup-receiver.ts';
import { LocalVolumes } from '../../agent/containers/volume/io/local-volumes.ts';
import { kernelMounter } from '../../agent/containers/volume/io/mounter.ts';
import { FileTool } from '../../agent/host/file-tool/io/file-tool.ts';
import { systemRandom } from '../../shared/io/system.ts';
import { sanitized } from './c-programs.ts';
import { ManualClock } from './manual-clock.ts';
import { volumeBackupDeps } from './volume-backup-deps.ts';
import { volumeUser } from './volume-nodes.ts';

const run = promisify(execFile);
const never = new AbortController().signal;
const toolPath = sanitized('shoal-files');

export async function backupHost(t: ExecutionContext) {
  const root = await mkdtemp(join(tmpdir(), 'shoal-backup-'));
  t.teardown(async () => void (await run('rm', ['-rf', root])));
  const directory = join(root, 'volumes');
  const clock = new ManualClock();
  const mounter = kernelMounter(join(root, 'mounts'));
  const volumes = new LocalVolumes(directory, { mounter, clock, random: systemRandom });
  const { mountpoint: path } = await volumes.ensure('data');
  /** `onPause` runs just before the container is paused. */
  const user = { status: 'running' as 'running' | 'paused', pauses: 0, onPause: (): unknown => 0 };
  const container = volumeUser('running');
  const runtime = {
    list: async () => [{ ...container, state: { ...container.state, status: user.status } }],
    async pause() {
      await user.onPause();
      user.status = 'paused';
      user.pauses++;
    },
    async unpause() {
      user.status = 'running';
    },
  };
  const space = { freeBytes: 2 ** 40, keptBytes: 0, keptInodes: 0 };
  const tool = new FileTool(await toolPath);
  const options = { directory, volumes, runtime, tool, clock, space };
  const deps = volumeBackupDeps(options);
  const source = await deps.volumeBackups.localSource('data');
  return {
    ...options,
    ...deps,
    root,
    path,
    user,
    source,
    /** Starts a backup. With a `maxPauseMs` of 0, it is live. */
    backUp(maxPauseMs: number, signal = never, from = source) {
      const warnings: string[] = [];
      const receiver = new BackupReceiver(clock, { pausedMs: 10_000, copiedMs: 60_000 });
      const warn = (warning: string) => warnings.push(warning);
      return {
        tar: deps.volumeBackups.read([from], { maxPauseMs, receiver, warn, signal }),
        warnings,
      };
    },
    /** Restores an archive into a new volume, and returns the path of its files. */
    async restore(name: string, tar: Uint8Array): Promise<string> {
      t.deepEqual(
        await deps.volumeArchives.restore(name, Readable.from([tar]), async () => [], never),
        [],
      );
      return (await volumes.get(name)).mountpoint;
    },
    /** Returns the entries of the volumes' directory that are not volumes. */
    leftovers: async () => (await readdir(directory)).filter((name) => name.startsWith('.')),
  };
}

/** Compiles `random-tree.c` into a directory, and returns its commands. */
export async function randomTrees(directory: string) {
  const program = join(directory, 'random-tree');
  await run('cc', ['-o', program, join(import.meta.dirname, 'random-tree.c')]);
  return {
    generate: (path: string, seed: number) => run(program, ['generate', path, `${seed}`]),
    describe: async (path: string) =>
      (await run(program, ['describe', path], { maxBuffer: 1 << 26 })).stdout.trim().split('\n'),
  };
}
