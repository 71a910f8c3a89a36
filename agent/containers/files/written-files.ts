// Decides which files in a container's writable layer are data, and groups them by directory.
import type { WrittenFilesJson } from '../../../shared/docker/api/written-files.ts';
import { generatedAmong, type WrittenFile } from '../../../shared/model/volume/generated-files.ts';

/** Maximum number of directory entries that one search reads. */
export const MAX_SEARCHED_ENTRIES = 10_000;
/** An entrypoint generates configuration in /etc within this time, and does so again in each new container. */
const STARTUP_MS = 10_000;
/** Limits a client's `readyAtMs`. With managers before 0.7.0, that is the time of the task's last status. */
const MAX_STARTUP_MS = 120_000;
const MAX_DIRECTORIES = 10;

type Directory = WrittenFilesJson['Directories'][number];

/**
 * Summarizes the output of the `written` command of `native/file-tool`, for a container that first started at `startedAtMs`.
 * It omits the files that were last changed before `readyAtMs`, because every new container writes those.
 * `restartedAtMs` has the known times of later starts.
 */
export function summarizeWritten(
  output: string,
  startedAtMs: number,
  readyAtMs = 0,
  restartedAtMs: readonly number[] = [],
): Omit<WrittenFilesJson, 'Volumes'> {
  const records = output.split('\0').slice(0, -1);
  const Complete = records.at(-1) === '';
  const all = records.filter((record) => record !== '').map(parseRecord);
  const isGenerated = generatedAmong(all);
  const files = all
    .filter(({ changedAtMs }) => changedAtMs >= Math.min(readyAtMs, startedAtMs + MAX_STARTUP_MS))
    .filter((file) => !isFromStart(file, startedAtMs) && !isGenerated(file))
    .filter((file) => !restartedAtMs.some((atMs) => isFromRestart(file, atMs)));
  return { Directories: directoriesOf(files), Complete };
}

function parseRecord(record: string): WrittenFile {
  const [, size, time, path] = /^(\d+) (-?\d+) (\/.*)$/s.exec(record) ?? [];
  if (path === undefined)
    throw new TypeError(`cannot parse file record from the shoal-files helper: "${record}"`);
  return { path, sizeBytes: Number(size), changedAtMs: Number(time) };
}

function isFromStart({ path, sizeBytes, changedAtMs }: WrittenFile, startedAtMs: number): boolean {
  // The runtime creates an empty file as the mount point of each mounted file.
  if (sizeBytes === 0 && changedAtMs <= startedAtMs) return true;
  return path.startsWith('/etc/') && changedAtMs <= startedAtMs + STARTUP_MS;
}

function isFromRestart({ path, changedAtMs }: WrittenFile, startedAtMs: number): boolean {
  const ageMs = changedAtMs - startedAtMs;
  return path.startsWith('/etc/') && ageMs >= 0 && ageMs <= STARTUP_MS;
}

/** Counts each file towards the topmost directory that has a written file, and shortens the paths until few remain. */
function directoriesOf(files: readonly WrittenFile[]): Directory[] {
  const parents = files.map(({ path }) => path.split('/').slice(1, -1));
  const pathOf = (names: readonly string[], depth: number) => `/${names.slice(0, depth).join('/')}`;
  for (let maxDepth = 6; ; maxDepth--) {
    const occupied = new Set(parents.map((names) => pathOf(names, maxDepth)));
    const groups = Map.groupBy(files, (_, index) => {
      const names = parents[index] ?? [];
      return pathOf(names, names.findIndex((_, at) => occupied.has(pathOf(names, at + 1))) + 1);
    });
    if (groups.size > MAX_DIRECTORIES && maxDepth > 1) continue;
    return Array.from(groups, ([Path, own]) => ({
      Path,
      Files: own.length,
      SizeBytes: own.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0),
    }))
      .sort((a, b) => b.SizeBytes - a.SizeBytes || (a.Path < b.Path ? -1 : 1))
      .slice(0, MAX_DIRECTORIES);
  }
}
