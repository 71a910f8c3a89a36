import { parseJson } from '../../shared/json-fields.ts';
import { isBoolean, isNumber, isString, objectWith, optional } from '../../shared/json-shape.ts';
import { cgroupPath } from './cgroup-place.ts';
import type { ContainerConfig, ContainerMount, ContainerState } from './types.ts';

/** Key of the container's configuration among the extensions of containerd's record. */
export const CONFIG_EXTENSION = 'shoal.config';
export const CONFIG_TYPE = 'shoal/container-config/v1';

/** What only we know of a container's life; kept in a small file, since containerd forgets a deleted task. */
export type LifeRecord = Readonly<{
  startedAtMs: number;
  finishedAtMs: number;
  exitCode: number;
  oomKilled: boolean;
  error: string;
}>;

export const NEW_LIFE: LifeRecord = {
  startedAtMs: 0,
  finishedAtMs: 0,
  exitCode: 0,
  oomKilled: false,
  error: '',
};

/** Reports whether a container's files must survive a power loss. A container of `docker run --rm` is removed after one. */
export function outlivesReboot(config: ContainerConfig): boolean {
  return config.standalone?.autoRemove !== true;
}

export function encodeConfig(config: ContainerConfig): Uint8Array {
  return new TextEncoder().encode(JSON.stringify(config));
}

/** Undefined for a record that is not ours, or of a version of ours that we do not know. */
export function decodeConfig(bytes: Uint8Array | undefined): ContainerConfig | undefined {
  if (bytes === undefined) return undefined;
  try {
    const config = JSON.parse(new TextDecoder().decode(bytes)) as ContainerConfig;
    if (typeof config.id !== 'string' || !Array.isArray(config.mounts)) return undefined;
    return { ...config, mounts: config.mounts.map(withSubpath) };
  } catch {
    return undefined;
  }
}

/** Earlier versions noted which part of a volume is mounted only in the whole path. */
function withSubpath(mount: ContainerMount): ContainerMount {
  if (mount.type !== 'volume' || mount.subpath !== undefined) return mount;
  const files = `/${mount.name}/_data/`;
  const at = mount.source.indexOf(files);
  return at < 0 ? mount : { ...mount, subpath: mount.source.slice(at + files.length) };
}

const CGROUP_KEY = '"cgroupsPath":';

/**
 * The cgroup in a specification as `buildSpec` writes it. Read without parsing the whole, of which the seccomp
 * profile is 30 KB. Nothing behind this key is named by users.
 */
export function cgroupIn(spec: Uint8Array | undefined): string | undefined {
  const text = Buffer.from(spec ?? []);
  const at = text.lastIndexOf(CGROUP_KEY);
  if (at < 0) return undefined;
  const value = text.toString('utf8', at + CGROUP_KEY.length, at + 4_096);
  const [, path] = /^"([^"\\]*)"/.exec(value) ?? [];
  return path === undefined ? undefined : cgroupPath(path);
}

const LIFE = objectWith({
  startedAtMs: optional(isNumber),
  finishedAtMs: optional(isNumber),
  exitCode: optional(isNumber),
  oomKilled: optional(isBoolean),
  error: optional(isString),
});

/** A container whose record is missing or damaged counts as never started. */
export function decodeLife(text: string | undefined): LifeRecord {
  const life = parseJson(text ?? '{}');
  return LIFE(life) ? { ...NEW_LIFE, ...(life as Partial<LifeRecord>) } : NEW_LIFE;
}

/** The state of a container without a task: it has ended, or was never started. */
export function restingState(life: LifeRecord): ContainerState {
  return { ...life, status: life.startedAtMs > 0 ? 'exited' : 'created', pid: 0 };
}

/** How a start that failed looks in Docker: the shell's codes for "not found" and "cannot run", or another. */
export function startFailureCode(message: string, otherwise = 128): number {
  if (/permission denied|is a directory|exec format error/i.test(message)) return 126;
  if (/executable file not found|no such file or directory|not a directory/i.test(message))
    return 127;
  return otherwise;
}
