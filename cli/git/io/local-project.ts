import { existsSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { cloneRoot } from '../../files/io/checkout.ts';
import { defaultFiles } from '../../project/io/locate.ts';
import type { ProjectFlags } from '../../project/project-flags.ts';

/**
 * Returns the flags that select the followed project in the user's clone. `--path` is relative to the root of the repository, and
 * the files are relative to `--path`. The working directory can have another project, whose stack must not get the commits.
 */
export function localProjectFlags(
  flags: ProjectFlags,
  path: string | undefined,
  workingDirectory = resolve(),
): ProjectFlags {
  if (!path || flags['project-directory'] !== undefined) return flags;
  const root = cloneRoot(workingDirectory);
  if (root === undefined) return flags;
  const directory = join(root, path);
  const inProject = (file: string) => join(directory, file);
  const files = flags['compose-file']?.map(inProject);
  const [first] = files ?? defaultFiles(directory);
  if (first === undefined || !existsSync(first)) return flags;
  return {
    ...flags,
    ...(files ? { 'compose-file': files } : { 'project-directory': directory }),
    ...(flags['env-file'] && { 'env-file': flags['env-file'].map(inProject) }),
  };
}
