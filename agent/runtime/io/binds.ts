import { execFile } from 'node:child_process';
import { existsSync, mkdirSync, readFileSync, realpathSync, statSync } from 'node:fs';
import { promisify } from 'node:util';
import { ShoalError } from '../../../shared/errors.ts';
import { isAtLeast } from '../kernel-version.ts';
import { propagationProblem } from '../propagation.ts';
import { isOfSystem, type SelinuxContexts } from '../selinux.ts';
import type { ContainerMount } from '../types.ts';
import { dockerFolderAdvice } from './docker-folder.ts';

const run = promisify(execFile);
/** For trees of millions of files. */
const RELABEL_MS = 300_000;
/** The release that brought mount_setattr(2). */
const READ_ONLY_SUBMOUNTS_SINCE = '5.12';

type Bind = Extract<ContainerMount, { type: 'bind' }>;
type Contexts = Readonly<{ own: SelinuxContexts; ofAll: SelinuxContexts }>;

/**
 * Makes ready what a container binds from the host, and gives its mounts as they can be made. Throws `invalid-argument`
 * for a source that is missing and shall not be made, or that must keep its SELinux context, and where later mounts would
 * not reach the container as it asks.
 */
export async function prepareBinds(
  mounts: readonly ContainerMount[],
  selinux: Contexts | undefined,
  kernelVersion: string,
): Promise<readonly ContainerMount[]> {
  const prepared: ContainerMount[] = [];
  // One after the other: a later source may lie in one that is made for an earlier mount.
  for (const mount of mounts) {
    prepared.push(
      mount.type === 'bind' ? await prepareBind(onKernel(mount, kernelVersion), selinux) : mount,
    );
  }
  return prepared;
}

function onKernel(mount: Bind, version: string): Bind {
  if (!mount.readOnly || isAtLeast(version, READ_ONLY_SUBMOUNTS_SINCE)) return mount;
  if (mount.submounts !== 'forced') return { ...mount, submounts: 'writable' };
  throw new ShoalError(
    'invalid-argument',
    `bind-recursive=readonly of ${mount.target} needs Linux ${READ_ONLY_SUBMOUNTS_SINCE}, and this host has ${version}: update it, or leave the option out`,
  );
}

async function prepareBind(mount: Bind, selinux: Contexts | undefined): Promise<ContainerMount> {
  const { source, relabel } = mount;
  if (!existsSync(source)) {
    if (!mount.createSource) {
      throw new ShoalError(
        'invalid-argument',
        `invalid mount config for type "bind": bind source path does not exist: ${source}${dockerFolderAdvice(source)}`,
      );
    }
    mkdirSync(source, { recursive: true });
  }
  const mountinfo = readFileSync('/proc/self/mountinfo', 'utf8');
  const real = realpathSync(source);
  const problem = propagationProblem(real, mount.propagation, mountinfo);
  if (problem !== undefined) throw new ShoalError('invalid-argument', problem);
  if (relabel !== undefined && selinux !== undefined) {
    if (isOfSystem(source) || isOfSystem(real)) {
      throw new ShoalError(
        'invalid-argument',
        `error setting label on mount source '${source}': SELinux relabeling of ${source} is not allowed`,
      );
    }
    const { files } = relabel === 'private' ? selinux.own : selinux.ofAll;
    await run('chcon', ['--recursive', '--', files, source], { timeout: RELABEL_MS });
  }
  // A file has none below it, and crun would take its place for a folder.
  return statSync(source).isDirectory() ? mount : { ...mount, submounts: 'writable' };
}
