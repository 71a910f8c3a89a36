import { lstat, readdir, readlink } from 'node:fs/promises';

const MAX_DESCRIPTORS = 256;
const WRITABLE = 0o200;

/** Returns the paths, as the process sees them, of the files that it has opened for writing. A process that has exited has none. */
export async function filesOpenForWriting(pid: number): Promise<string[]> {
  const directory = `/proc/${pid}/fd`;
  const names = await readdir(directory).catch(() => []);
  // The mode of a descriptor's link shows how the file was opened.
  const pathOf = async (link: string) =>
    (await lstat(link)).mode & WRITABLE ? readlink(link) : [];
  const paths = names
    .slice(0, MAX_DESCRIPTORS)
    .map((name) => pathOf(`${directory}/${name}`).catch(() => []));
  return (await Promise.all(paths)).flat();
}
