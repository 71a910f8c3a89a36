// Registers the containerd client and the helper for container files as components.

import type { Log } from '../../shared/log.ts';
import { provide, token } from '../../shared/process/open.ts';
import { ContainerdClient } from './containerd/io/containerd.ts';
import { FileTool } from './file-tool/io/file-tool.ts';
import type { Lifetime } from './process/lifetime.ts';

/** What `main.ts` passes to a subsystem. Each subsystem names the settings and the paths that it uses. */
export type OpenContext<Flags, PathName extends string> = Readonly<{
  flags: Readonly<Flags>;
  paths: Readonly<Record<PathName, string>>;
  lifetime: Lifetime;
  log: Log;
}>;

export const CONTAINERD = token<ContainerdClient>('Containerd');
export const FILE_TOOL = token<FileTool>('FileTool');

const NAMESPACE = 'shoal';

export function openHost({ paths }: OpenContext<unknown, 'containerdSocket' | 'fileTool'>): void {
  provide(
    CONTAINERD,
    () => new ContainerdClient({ address: paths.containerdSocket, namespace: NAMESPACE }),
  );
  provide(FILE_TOOL, () => new FileTool(paths.fileTool));
}
