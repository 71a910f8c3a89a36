// The storage on this host to which a container can write.

import { databaseOf } from '../../../shared/model/service/database-of.ts';
import { isDataMount } from '../../../shared/model/volume/classify.ts';
import { isGeneratedName } from '../../../shared/model/volume/derived-volumes.ts';
import type { Container, ContainerConfig } from '../runtime/types.ts';

/** `name` is that of a local volume, or a host path. `directory` has the files on the host. */
export type StorageWrite = Readonly<{
  name: string;
  target: string;
  directory: string;
  isData: boolean;
}>;

/** Returns the writable local volumes of a container, and its writable binds that can hold data. */
export function writesOfContainer({ mounts }: ContainerConfig): StorageWrite[] {
  return mounts.flatMap((mount) => {
    if (mount.readOnly || (mount.type !== 'bind' && mount.type !== 'volume')) return [];
    if (mount.type === 'volume' && mount.clusterVolume) return [];
    const { type, target, source: directory } = mount;
    const name = mount.type === 'volume' ? mount.name : directory;
    const source = type === 'volume' && isGeneratedName(name) ? '' : name;
    const isData = isDataMount({ type, source, target, readOnly: false });
    return type === 'bind' && !isData ? [] : { name, target, directory, isData };
  });
}

export const isRunning = ({ state }: Container): boolean =>
  state.status === 'running' || state.status === 'paused';

/** Reports whether a container is a running database, which can have its data only in memory so far. */
export function canHaveUnsavedData(container: Container): boolean {
  const { image, entrypoint: command, cmd: args, mounts } = container.config;
  return isRunning(container) && databaseOf({ image, command, args, mounts }) !== undefined;
}
