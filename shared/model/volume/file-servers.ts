// Every node sees the same files on a file server, so a host path on one keeps no task on its node.
import type { FileServerPaths, Node } from '../../gen/shoal/v1/objects.ts';
import { isWithin } from './bind-paths.ts';

/** Reports whether a node has reported that a host path is on a file server, such as NFS, CIFS, Ceph or GlusterFS. */
export function isOnFileServer(node: Node | undefined, path: string): boolean {
  const report = node?.description?.fileServers;
  return report !== undefined && isFileServerPath(report, path);
}

/** Applies the longest entry that contains a path. A path with `..` is local, because its meaning depends on symbolic links. */
export function isFileServerPath(report: FileServerPaths, path: string): boolean {
  const parts = path.split('/').filter((part) => part !== '' && part !== '.');
  if (!path.startsWith('/') || parts.includes('..')) return false;
  const clean = `/${parts.join('/')}`;
  const longest = (directories: readonly string[]) =>
    Math.max(0, ...directories.filter((one) => isWithin(one, clean)).map(({ length }) => length));
  return longest(report.paths) > longest(report.localPaths);
}
