import { parseJson } from '../../../shared/json/fields.ts';
import { isBoolean, isNumber, isString, objectWith, optional } from '../../../shared/json/shape.ts';
import { TASK_ID_LABEL } from '../../../shared/labels/names.ts';
import { isOutsideError } from '../../../shared/reasons/outside.ts';
import { cgroupPath } from './cgroups/cgroup-location.ts';
import type { OciSpec } from './spec/oci.ts';
import type { ContainerConfig, ContainerState, OomCause } from './types.ts';

/** Name of the extension in containerd's container record that stores the `ContainerConfig`. */
export const CONFIG_EXTENSION = 'shoal.config';
export const CONFIG_TYPE = 'shoal/container-config/v1';

/** Start and exit status of a container. Shoal stores it in a file, because containerd discards it with the task. */
export type StatusRecord = Readonly<{
  startedAtMs: number;
  finishedAtMs: number;
  exitCode: number;
  oomKilled: boolean;
  oomCause?: OomCause;
  error: string;
  /** Set if shoald stopped the container because the host was shutting down. */
  shutdownExit?: Readonly<{ exitCode: number; atMs: number }>;
}>;

export const INITIAL_STATUS: StatusRecord = {
  startedAtMs: 0,
  finishedAtMs: 0,
  exitCode: 0,
  oomKilled: false,
  error: '',
};

/**
 * Reports whether a container's files must survive a power loss. That is not necessary for a `docker run --rm`
 * container, which is removed after a reboot. For a task's container, it is necessary only if the task restarts in place
 * and has been started.
 */
export function survivesReboot(config: ContainerConfig): boolean {
  if (config.runs?.firstStartedAtMs) return true;
  return config.bootId === undefined && config.standalone?.autoRemove !== true;
}

/** Records the current boot in the configuration of a task's container. Other configurations are returned unchanged. */
export function withBootId(config: ContainerConfig, bootId: string): ContainerConfig {
  const isTask = config.standalone === undefined && TASK_ID_LABEL in config.labels;
  return isTask ? { ...config, bootId } : config;
}

/**
 * Returns a container's stored status as it applies in the boot `bootId`. A task's container from an earlier boot counts
 * as started, because a power loss may have erased the record of its start or some of its files. It is then handled like
 * any container that was running when the host went down, and a job never runs twice.
 */
export function statusInBoot(
  stored: StatusRecord,
  config: ContainerConfig,
  bootId: string,
): StatusRecord {
  if (stored.startedAtMs > 0 || (config.bootId ?? bootId) === bootId) return stored;
  return { ...INITIAL_STATUS, startedAtMs: config.createdAtMs };
}

export function encodeConfig(config: ContainerConfig): Uint8Array {
  return new TextEncoder().encode(JSON.stringify(config));
}

/** Decodes a stored configuration. Returns undefined if it was not written by Shoal or has an unknown format. */
export function decodeConfig(bytes: Uint8Array | undefined): ContainerConfig | undefined {
  if (bytes === undefined) return undefined;
  try {
    const config = JSON.parse(new TextDecoder().decode(bytes)) as ContainerConfig;
    return typeof config.id === 'string' && Array.isArray(config.mounts) ? config : undefined;
  } catch {
    return undefined;
  }
}

const CGROUP_KEY = '"cgroupsPath":';

/**
 * Returns the cgroup path from an OCI spec written by `buildSpec`. It avoids parsing the whole spec, whose seccomp
 * profile alone is 30 KB. Searching from the end is safe because no user-controlled key follows `cgroupsPath`.
 */
export function cgroupIn(spec: Uint8Array | undefined): string | undefined {
  const text = Buffer.from(spec ?? []);
  const at = text.lastIndexOf(CGROUP_KEY);
  if (at < 0) return undefined;
  const value = text.toString('utf8', at + CGROUP_KEY.length, at + 4_096);
  const [, path] = /^"([^"\\]*)"/.exec(value) ?? [];
  return path === undefined ? undefined : cgroupPath(path);
}

const APPARMOR_SCHEMA = objectWith({ process: objectWith({ apparmorProfile: isString }) });

/**
 * Returns the AppArmor profile from an OCI spec written by `buildSpec`. It parses only the fields before `root`, which
 * include `process`. The separator cannot occur inside a JSON string, because quotes are escaped there.
 */
export function apparmorProfileIn(spec: Uint8Array | undefined): string | undefined {
  const text = Buffer.from(spec ?? []);
  const end = text.indexOf(',"root":{');
  const head = end < 0 ? undefined : parseJson(`${text.toString('utf8', 0, end)}}`);
  return APPARMOR_SCHEMA(head)
    ? (head as Pick<OciSpec, 'process'>).process.apparmorProfile
    : undefined;
}

const STATUS_SCHEMA = objectWith({
  startedAtMs: optional(isNumber),
  finishedAtMs: optional(isNumber),
  exitCode: optional(isNumber),
  oomKilled: optional(isBoolean),
  oomCause: optional(isString),
  error: optional(isString),
  shutdownExit: optional(objectWith({ exitCode: isNumber, atMs: isNumber })),
});

/** Parses a container's status file. If the file is missing or damaged, the container counts as never started. */
export function decodeStatus(text: string | undefined): StatusRecord {
  const status = parseJson(text ?? '{}');
  return STATUS_SCHEMA(status)
    ? { ...INITIAL_STATUS, ...(status as Partial<StatusRecord>) }
    : INITIAL_STATUS;
}

/** Returns the state of a container that has no task, because it has exited or was never started. */
export function stoppedState({
  shutdownExit,
  oomCause: _,
  ...status
}: StatusRecord): ContainerState {
  return {
    ...status,
    status: status.startedAtMs > 0 ? 'exited' : 'created',
    pid: 0,
    ...(shutdownExit && { isHostShutdown: true }),
  };
}

/**
 * Returns Docker's exit code for a failed start, which is 126 for "cannot execute", 127 for "not found", or
 * `fallback`.
 */
export function startFailureCode(message: string, fallback = 128): number {
  if (isOutsideError('cannot-execute', message)) return 126;
  if (isOutsideError('command-not-found', message)) return 127;
  return fallback;
}
