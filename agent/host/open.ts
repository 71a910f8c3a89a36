// Registers the containerd client and the helper for container files as components. Also defines the dependency
// injection functions that the open.ts file of every subsystem uses.

import 'reflect-metadata'; // The tsyringe library requires this polyfill to load.
import { container, type InjectionToken, instanceCachingFactory } from 'tsyringe';
import type { Log } from '../../shared/log.ts';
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

/** Creates the key of a component. The key carries the component's type through `provide` and `resolve`. */
export const token = <T>(name: string) => Symbol(name) as InjectionToken<T>;

/** Registers the factory of a component. It runs once, when the component is first resolved. */
export function provide<T>(key: InjectionToken<T>, create: () => NoInfer<T>): void {
  container.register(key, { useFactory: instanceCachingFactory(create) });
}

export const resolve = <T>(key: InjectionToken<T>): T => container.resolve(key);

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
