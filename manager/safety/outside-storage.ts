// The storage that a mount writes outside of the volumes that Shoal manages. Two mounts can reach it under different names.
import { isDataPath } from '../../shared/model/volume/classify.ts';
import { absolutePath } from '../../shared/project/compose/paths.ts';
import type { Write } from './written-data.ts';

/** A host path, a block device or a share of a file server. */
export type OutsideStorage = Readonly<{
  /** The same for all spellings. The name of a directory starts with the name of its parent. */
  name: string;
  /** Whether the name refers to other storage on each node. */
  isPerNode: boolean;
}>;

/** Returns undefined for an ordinary volume, and for a socket, a device or a path of the operating system. */
export function outsideStorageOf({ mount, source }: Write): OutsideStorage | undefined {
  if (mount.type === 'bind') return hostPath(source);
  const { driver = '', driverOptions = {}, subpath = '' } = mount.volume ?? {};
  const { device = '', o = '' } = driverOptions;
  const options = o.split(',').map((option) => option.trim());
  if (!['', 'local'].includes(driver) || !device.includes('/') || options.includes('ro'))
    return undefined;
  const path = `${device}/${subpath}`;
  if (options.includes('bind') || options.includes('rbind')) return hostPath(path);
  if (device.startsWith('/dev/')) return { name: normalized(path), isPerNode: true };
  // An NFS export is `[SERVER]:/PATH`, and a CIFS share is `//SERVER/PATH`. The option `addr` overrides the server.
  const [, ofShare, ofExport, directory = path] =
    /^(?:(?:cifs:|smb:)?\/\/([^/]*)|([^/]*):)(\/.*)$/.exec(path) ?? [];
  const address = options.find((option) => option.startsWith('addr='))?.slice('addr='.length);
  const server = (address ?? ofShare ?? ofExport ?? '').toLowerCase();
  return { name: `${server}:${normalized(directory).replace(/\/$/, '')}`, isPerNode: false };
}

function hostPath(given: string): OutsideStorage | undefined {
  const name = normalized(given);
  return isDataPath(name) ? { name, isPerNode: true } : undefined;
}

const normalized = (path: string) => absolutePath('/', path);
