// Registers the containerd client, the helper for container files and the check of free space as components.

import type { PressureSettings } from '../../shared/disk/pressure.ts';
import { systemClock as clock } from '../../shared/io/system.ts';
import type { Log } from '../../shared/log.ts';
import { provide, token } from '../../shared/process/open.ts';
import { ContainerdClient } from './containerd/io/containerd.ts';
import { FreeSpace } from './disk/free-space.ts';
import { diskSpace } from './disk/io/disk-space.ts';
import { FileTool } from './file-tool/io/file-tool.ts';
import type { Lifetime } from './process/lifetime.ts';

/** The values that `main.ts` passes to a subsystem. Each subsystem names the settings and the paths that it uses. */
export type OpenContext<Flags, PathName extends string> = Readonly<{
  flags: Readonly<Flags>;
  paths: Readonly<Record<PathName, string>>;
  lifetime: Lifetime;
  log: Log;
}>;

export const CONTAINERD = token<ContainerdClient>('Containerd');
export const FILE_TOOL = token<FileTool>('FileTool');
export const FREE_SPACE = token<FreeSpace>('FreeSpace');

const NAMESPACE = 'shoal';

type Context = OpenContext<
  { diskPressure: PressureSettings | undefined },
  'containerdSocket' | 'fileTool'
>;

export function openHost({ flags, paths, log }: Context): void {
  provide(
    CONTAINERD,
    () => new ContainerdClient({ address: paths.containerdSocket, namespace: NAMESPACE }),
  );
  provide(FILE_TOOL, () => new FileTool(paths.fileTool));
  provide(
    FREE_SPACE,
    () => new FreeSpace({ read: diskSpace, settings: flags.diskPressure ?? {}, clock, log }),
  );
}
