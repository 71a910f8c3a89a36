import { createHash } from 'node:crypto';
import { sep } from 'node:path';
import { isRemoteContext } from '../../../../shared/docker/build-context.ts';
import { checkoutPath } from '../../../../shared/git/protocol.ts';
import type { BuildOptions } from '../../../build/build-options.ts';
import { dockerfileOf, secretContent } from '../../../build/io/build-files.ts';
import { committedFile, contextFiles } from '../../../build/io/context-files.ts';

type BuildInputs = Readonly<{
  /** Equal for all checkouts of a commit, and for commits that differ only in other files. Undefined for a build that can have another result with the same files. */
  hash: string | undefined;
  /** Whether an argument or a label has the commit's hash. */
  usesCommit: boolean;
  /** Whether a file has another mode in this checkout than in the commit. */
  hasOtherModes: boolean;
}>;

/** `root` is that of the checkout. `commit` is set if the project uses the commit's hash. */
type Place = Readonly<{ stack: string; root: string; commit: string | undefined }>;

export async function buildInputs(
  options: BuildOptions,
  { stack, root, commit }: Place,
): Promise<BuildInputs> {
  const { directory, contexts, noCache, noCacheStages, pull, secrets } = options;
  const others = Object.values(contexts).filter((one) => !one.startsWith('docker-image://'));
  if (noCache || noCacheStages.length > 0 || [directory, ...others].some(isRemoteContext))
    return { hash: undefined, usesCommit: false, hasOtherModes: false };
  const { args, labels } = options;
  const usesCommit = commit !== undefined && JSON.stringify([args, labels]).includes(commit);
  const withoutCommit = (values: Readonly<Record<string, string | null>>) =>
    usesCommit ? JSON.stringify(values).replaceAll(commit, '') : values;
  const settings = JSON.stringify(
    { ...options, args: withoutCommit(args), labels: withoutCommit(labels) },
    (_, value) =>
      typeof value === 'string' && (value + sep).startsWith(root + sep)
        ? checkoutPath(stack) + value.slice(root.length)
        : value,
  );
  const hash = createHash('sha256').update(settings);
  for (const secret of secrets) hash.update(await secretContent(secret));
  let hasOtherModes = false;
  for (const [index, context] of [directory, ...others].entries()) {
    const asCommitted = committedFile(context, options);
    const dockerfile = index === 0 ? await dockerfileOf(options) : undefined;
    for (const file of await contextFiles(context, dockerfile)) {
      const { entry, content } = asCommitted(file);
      if (entry[0].split('/').includes('.git')) continue;
      hasOtherModes ||= entry[2] !== file.entry[2];
      // Each checkout has new modification times.
      hash.update(JSON.stringify([index, entry.toSpliced(3, 1)]));
      for (const block of content) hash.update(block);
    }
  }
  return { hash: pull ? undefined : hash.digest('hex').slice(0, 32), usesCommit, hasOtherModes };
}
