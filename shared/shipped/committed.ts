// Git stores neither the owner of a file nor its mode, except for the executable bit. What a checkout adds to them must
// not reach a release, because it differs from one checkout to the next.

import { parentOf, type ShippedEntry } from './archive.ts';

/** The mode of a directory that a repository has only so that a service can write to it. */
export const DATA_DIRECTORY_MODE = 0o777;
/** The owner of the checkout in a deployment from Git. */
const DOWNLOAD_OWNER = 65_534;

/** Returns the mode that Git gives a file with the umask 022. */
export function committedMode(type: ShippedEntry['type'], mode: number): number {
  if (type === 'link') return 0o777;
  return type === 'directory' || mode & 0o100 ? 0o755 : 0o644;
}

/**
 * Returns the entries in a form that is equal for all checkouts of a commit. `committed` has the paths that Git tracks. An
 * image that starts as root can write as any user, so a writable bind opens the directories that have only placeholders.
 */
export function asCommitted(
  entries: readonly ShippedEntry[],
  committed: ReadonlySet<string>,
  isWritable: boolean,
): ShippedEntry[] {
  const files = entries.filter(({ path, type }) => type !== 'directory' && committed.has(path));
  const withPlaceholders = directoriesOf(files.filter(isPlaceholder));
  const withContent = directoriesOf(files.filter((file) => !isPlaceholder(file)));
  return entries.map((entry) => {
    const { path, type, data } = entry;
    if (!committed.has(path)) return entry;
    const isForData = isWritable && withPlaceholders.has(path) && !withContent.has(path);
    const mode = isForData ? DATA_DIRECTORY_MODE : committedMode(type, entry.mode);
    return { path, type, mode, uid: 0, gid: 0, isCommitted: true, data };
  });
}

/** Returns the entries with the owners and modes that they have in the cluster's own checkout of their commit. */
export function asDownloaded(
  entries: readonly ShippedEntry[],
  committed: ReadonlySet<string>,
): ShippedEntry[] {
  const owner = { uid: DOWNLOAD_OWNER, gid: DOWNLOAD_OWNER };
  return entries.map((entry) =>
    committed.has(entry.path)
      ? { ...entry, ...owner, mode: committedMode(entry.type, entry.mode) }
      : entry,
  );
}

const isPlaceholder = ({ path, data }: ShippedEntry) =>
  data.length === 0 || /(^|\/)\.(gitignore|gitkeep|keep)$/.test(path);

/** Returns the paths of all directories that contain one of the files. */
function directoriesOf(files: readonly ShippedEntry[]): Set<string> {
  const directories = new Set<string>();
  for (let { path } of files) {
    while (path !== '') {
      path = parentOf(path);
      directories.add(path);
    }
  }
  return directories;
}
