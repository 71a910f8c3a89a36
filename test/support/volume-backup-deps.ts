import type { Runtime } from '../../agent/containers/runtime/types.ts';
import type { LocalVolumes } from '../../agent/containers/volume/io/local-volumes.ts';
import { PausedUsers } from '../../agent/containers/volume/io/paused-users.ts';
import { VolumeArchives } from '../../agent/containers/volume/io/volume-archives.ts';
import { VolumeBackups } from '../../agent/containers/volume/io/volume-backups.ts';
import type { CopySpace } from '../../agent/containers/volume/io/volume-copies.ts';
import type { FileTool } from '../../agent/host/file-tool/io/file-tool.ts';
import type { Clock } from '../../shared/clock.ts';
import { systemClock, systemRandom } from '../../shared/io/system.ts';
import { silentLog } from '../../shared/log.ts';

type Options = Readonly<{
  directory: string;
  volumes: LocalVolumes;
  runtime: Pick<Runtime, 'list' | 'pause' | 'unpause'>;
  tool: FileTool;
  clock?: Clock;
  space?: CopySpace;
}>;

/** Wires the classes that back up and restore the volumes of one host. */
export function volumeBackupDeps(options: Options) {
  const {
    directory,
    runtime,
    space = { freeBytes: 2 ** 40, keptBytes: 0, keptInodes: 0 },
  } = options;
  const shared = { clock: systemClock, random: systemRandom, log: silentLog, ...options };
  const volumeArchives = new VolumeArchives(shared);
  const pausedUsers = new PausedUsers({ ...shared, marker: `${directory}.paused` });
  const volumeBackups = new VolumeBackups({
    ...shared,
    archives: volumeArchives,
    pausedUsers,
    containers: () => runtime.list(),
    space: () => space,
  });
  return { volumeArchives, volumeBackups, pausedUsers };
}
