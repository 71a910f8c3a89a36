import type { MountJson, ServiceSpecJson } from '../../docker/api/service-spec.ts';
import { isWithin, relativeSource } from '../../model/volume/bind-paths.ts';
import { isOnEveryNode, isScratchTarget } from '../../model/volume/classify.ts';
import { canRunOnOneNode, hasOneNode } from '../compose/one-task.ts';
import { absolutePath } from '../compose/paths.ts';
import { Entry, type Tree } from '../compose/reader.ts';
import type { BindSource } from './bind-decisions.ts';
import { mountsOf } from './bind-records.ts';

export type SourceInputs = Readonly<{
  stack: string;
  directory: string;
  tree: Tree;
  /** The absolute paths of the sources that the file gives as relative paths. */
  relativeSources: ReadonlySet<string>;
  /** The services that have the Compose meaning. */
  services: readonly ServiceSpecJson[];
  live: readonly ServiceSpecJson[];
  existsLocally: (path: string) => boolean;
  /** Whether the daemon is on another machine. */
  isRemote: boolean;
}>;

/** Returns the normalized source of a bind that needs a decision. Nodes expand templates, so those binds need none. */
export function sourcePathOf({ Type, Source = '', Target }: MountJson): string | undefined {
  if (Type !== 'bind' || `${Source}${Target}`.includes('{{')) return undefined;
  const path = absolutePath('/', Source);
  return isOnEveryNode(path) ? undefined : path;
}

/** Returns each source that the services mount, with the combined properties of its mounts. */
export function bindSourcesOf(inputs: SourceInputs): BindSource[] {
  const { stack, directory, relativeSources, services, live, existsLocally } = inputs;
  const file = new Entry(inputs.tree, '');
  const uses = services.flatMap((spec) =>
    mountsOf(spec).flatMap((mount) => {
      const path = sourcePathOf(mount);
      if (path === undefined) return [];
      const volumes = file
        .at('services')
        .at(spec.Name.slice(stack.length + 1))
        .at('volumes');
      const isShort = volumes.list.some(
        ({ value }) => typeof value === 'string' && value.split(':')[1] === mount.Target,
      );
      return { path, spec, mount, isShort };
    }),
  );
  const deployed = new Set(live.flatMap(mountsOf).map(sourcePathOf));
  return [...Map.groupBy(uses, ({ path }) => path)].map(([path, all]) => {
    const isInProject =
      relativeSources.has(path) || (directory !== '/' && isWithin(directory, path));
    const writers = all.filter(({ mount }) => !mount.ReadOnly);
    const isScratch = writers.every(({ mount }) => isScratchTarget(mount.Target ?? ''));
    return {
      source: isInProject ? relativeSource(directory, path) : path,
      path,
      isWritable: writers.length > 0,
      holdsData: writers.some(({ spec }) => (isScratch ? hasOneNode(spec) : canRunOnOneNode(spec))),
      isScratch,
      canCreate: all.some(({ mount, isShort }) => isShort || mount.BindOptions?.CreateMountpoint),
      asksForHostPath: all.some(({ mount }) => mount.BindOptions?.CreateMountpoint),
      isDeployed: deployed.has(path),
      existsLocally: existsLocally(path),
      isOnClient: inputs.isRemote && relativeSources.has(path) && existsLocally(path),
    };
  });
}
