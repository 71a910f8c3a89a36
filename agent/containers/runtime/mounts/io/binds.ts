import { readFileSync } from 'node:fs';
import { isShoalError, messageOf, ShoalError } from '../../../../../shared/errors.ts';
import { runCheckedOnPath } from '../../../../../shared/io/run-on-path.ts';
import {
  createUserDirectory,
  lookUpPath,
  type UserPath,
} from '../../../../../shared/io/user-paths.ts';
import { ReasonError } from '../../../../../shared/reasons/error.ts';
import { isAtLeast } from '../../kernel-version.ts';
import { isSystemPath, type SelinuxContexts } from '../../security/selinux.ts';
import type { ContainerMount } from '../../types.ts';
import { propagationProblem, restrictionsOf } from '../propagation.ts';
import { dockerDataRootHint } from './docker-data-root.ts';

/** Timeout for relabeling, which allows for trees with millions of files. */
const RELABEL_MS = 300_000;
/** The Linux release that added mount_setattr(2). */
const READ_ONLY_SUBMOUNTS_SINCE = '5.12';

type Bind = Extract<ContainerMount, { type: 'bind' }>;
type Contexts = Readonly<{ own: SelinuxContexts; ofAll: SelinuxContexts }>;

/**
 * Prepares the sources of a container's bind mounts and returns the mounts, adjusted to what the host supports. Throws
 * `invalid-argument` if a source is missing and `createSource` is not set, if a system directory would be relabeled, or
 * if the host mount does not support the requested propagation.
 */
export async function prepareBinds(
  mounts: readonly ContainerMount[],
  selinux: Contexts | undefined,
  kernelVersion: string,
  signal?: AbortSignal,
): Promise<readonly ContainerMount[]> {
  const prepared: ContainerMount[] = [];
  // Prepare them in order, because a source may be inside a directory that is created for an earlier mount.
  for (const mount of mounts) {
    prepared.push(
      mount.type === 'bind'
        ? await prepareBind(onKernel(mount, kernelVersion), selinux, signal)
        : mount,
    );
  }
  return prepared;
}

function onKernel(mount: Bind, version: string): Bind {
  if (!mount.readOnly || isAtLeast(version, READ_ONLY_SUBMOUNTS_SINCE)) return mount;
  if (mount.submounts !== 'forced') return { ...mount, submounts: 'writable' };
  throw new ShoalError(
    'invalid-argument',
    `bind-recursive=readonly on ${mount.target} requires Linux ${READ_ONLY_SUBMOUNTS_SINCE}, but this host runs ${version}: upgrade the kernel or remove the option`,
  );
}

async function sourceOf(
  { source, createSource }: Bind,
  signal: AbortSignal | undefined,
): Promise<UserPath> {
  const refuse = (why: string, cause?: unknown) =>
    new ShoalError('invalid-argument', `invalid mount config for type "bind": ${why}`, { cause });
  let found: UserPath | undefined;
  try {
    found = await lookUpPath(source, { signal });
    if (found === undefined && createSource) {
      await createUserDirectory(source, { signal });
      found = await lookUpPath(source, { signal });
    }
  } catch (error) {
    throw signal?.aborted || isShoalError(error) ? error : refuse(messageOf(error), error);
  }
  if (found !== undefined) return found;
  throw new ReasonError('invalid-argument', {
    code: 'bind-missing',
    source,
    hint: dockerDataRootHint(source),
  });
}

async function prepareBind(
  mount: Bind,
  selinux: Contexts | undefined,
  signal: AbortSignal | undefined,
): Promise<ContainerMount> {
  const { source, relabel } = mount;
  const { real, isDirectory } = await sourceOf(mount, signal);
  const mountinfo = readFileSync('/proc/self/mountinfo', 'utf8');
  const problem = propagationProblem(real, mount.propagation, mountinfo);
  if (problem !== undefined) throw new ShoalError('invalid-argument', problem);
  if (relabel !== undefined && selinux !== undefined) {
    if (isSystemPath(source) || isSystemPath(real)) {
      throw new ShoalError(
        'invalid-argument',
        `error setting label on mount source '${source}': SELinux relabeling of ${source} is not allowed`,
      );
    }
    const { files } = relabel === 'private' ? selinux.own : selinux.ofAll;
    await runCheckedOnPath(source, 'chcon', ['--recursive', '--', files, source], {
      timeoutMs: RELABEL_MS,
      signal,
    });
  }
  const restrictions = mount.readOnly ? restrictionsOf(real, mountinfo) : [];
  const prepared = restrictions.length > 0 ? { ...mount, restrictions } : mount;
  // A file has no submounts. It must not get the `rro` (recursive read-only) option, because crun would then treat its
  // mount point as a directory.
  return isDirectory ? prepared : { ...prepared, submounts: 'writable' };
}
