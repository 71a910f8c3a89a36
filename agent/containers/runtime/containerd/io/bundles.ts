import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { messageOf, ShoalError } from '../../../../../shared/errors.ts';
import type { OciSpec } from '../../spec/oci.ts';
import { type FileText, type ShimEndpoint, shimEndpoint } from '../shim-endpoint.ts';

/** A task's bundle directory in containerd's state directory. */
export type Bundle = Readonly<{ id: string; path: string; shim: ShimEndpoint }>;

/** Subdirectory of containerd's state directory that contains one directory per namespace. */
export const TASKS = 'io.containerd.runtime.v2.task';

/** Lists the bundles of one namespace. Throws if the directory is unreadable, rather than assuming that it is empty. */
export function bundlesIn(directory: string): Bundle[] {
  return directoriesIn(directory).map((id) => bundleIn(directory, id));
}

/** Reads one bundle. If the task does not exist, the result has no shim. */
function bundleIn(directory: string, id: string): Bundle {
  const path = join(directory, id);
  const file = (name: string) => fileText(join(path, name));
  return { id, path, shim: shimEndpoint(file('bootstrap.json'), file('address')) };
}

type Tasks = Readonly<{
  /** containerd's state directory, or undefined if it is unknown. */
  state: string | undefined;
  namespace: string;
}>;

/** Returns the endpoint of a task's shim. */
export function shimOf(id: string, { state, namespace }: Tasks): ShimEndpoint {
  return state === undefined
    ? { kind: 'unknown', why: 'the containerd state directory is unknown' }
    : bundleIn(join(state, TASKS, namespace), id).shim;
}

/** Returns the OCI spec that a task was started with, or undefined if it cannot be read. */
export function specOf(id: string, { state, namespace }: Tasks): OciSpec | undefined {
  if (state === undefined) return undefined;
  const file = fileText(join(state, TASKS, namespace, id, 'config.json'));
  return typeof file === 'object' && 'text' in file
    ? (JSON.parse(file.text) as OciSpec)
    : undefined;
}

/** Lists the bundles of all namespaces. */
export function allBundles(state: string): Bundle[] {
  const tasks = join(state, TASKS);
  return directoriesIn(tasks).flatMap((namespace) => bundlesIn(join(tasks, namespace)));
}

function directoriesIn(directory: string): string[] {
  try {
    // containerd prefixes a bundle's name with a dot while it removes the bundle.
    return readdirSync(directory).filter((name) => !name.startsWith('.'));
  } catch (error) {
    if (isMissing(error)) return [];
    throw new ShoalError('internal', `cannot list containerd tasks: ${messageOf(error)}`);
  }
}

function fileText(path: string): FileText {
  try {
    return { text: readFileSync(path, 'utf8') };
  } catch (error) {
    return isMissing(error) ? 'missing' : { error: messageOf(error) };
  }
}

function isMissing(error: unknown): boolean {
  return ['ENOENT', 'ENOTDIR'].includes((error as NodeJS.ErrnoException).code ?? '');
}
