import { messageOf } from '../../../../shared/errors.ts';
import type { Mount } from '../../../../shared/gen/shoal/v1/objects.ts';
import { groupOfSource, isClusterMount } from '../../../../shared/model/volume/cluster-mounts.ts';
import { PROPAGATIONS } from '../../../../shared/model/volume/propagation.ts';
import { isPropagation, tmpfsOptions } from '../../../../shared/model/volume/tmpfs-options.ts';
import { isVolumeName } from '../../../../shared/model/volume/volume-name.ts';
import { checkVolumeOptions } from '../../../../shared/model/volume/volume-options.ts';
import { isManagedPluginName } from '../../../../shared/plugins/plugin-file.ts';
import { invalid, unimplemented } from '../../../model/errors.ts';

export const MOUNT_TYPES = ['bind', 'volume', 'tmpfs', 'cluster'];
const DOCKER_ONLY_TYPES = ['image', 'npipe'];
const CONSISTENCIES = ['', 'default', 'consistent', 'cached', 'delegated'];
const MAX_FILE_MODE = 0o7777;

/**
 * Reports whether a string contains a template. Templates are expanded and validated on the node that runs the task.
 */
export function isTemplate(text: string): boolean {
  return text.includes('{{');
}

export function checkMounts(mounts: readonly Mount[]): void {
  const targets = new Set<string>();
  for (const mount of mounts) {
    checkMount(mount);
    const target = normalizePath(mount.target);
    if (targets.has(target)) {
      throw invalid(`ContainerSpec: duplicate mount point: ${mount.target}`);
    }
    targets.add(target);
  }
}

function checkMount(mount: Mount): void {
  const { type, source, target } = mount;
  if (!MOUNT_TYPES.includes(type)) {
    const message = `ContainerSpec: mount type ${JSON.stringify(type)} of ${target} is not supported: use bind, volume, tmpfs or cluster`;
    throw DOCKER_ONLY_TYPES.includes(type) ? unimplemented(message) : invalid(message);
  }
  if (target === '') throw invalid(`ContainerSpec: a ${type} mount has no target`);
  if (!isTemplate(target)) {
    if (!target.startsWith('/')) {
      throw invalid(`invalid mount target, must be an absolute path: ${target}`);
    }
    if (normalizePath(target) === '/')
      throw invalid(`invalid mount target, must not be the root: ${target}`);
  }
  for (const [field, text] of [
    ['source', source],
    ['target', target],
  ]) {
    if (text?.includes('\0'))
      throw invalid(`ContainerSpec: the ${field} of a mount contains a NUL byte`);
  }
  for (const [other, options] of [
    ['bind', mount.bind],
    ['volume', mount.volume],
    ['tmpfs', mount.tmpfs],
  ] as const) {
    if (other !== type && options !== undefined) {
      throw invalid(`mount ${target}: ${other} options cannot be given for a ${type} mount`);
    }
  }
  if (!CONSISTENCIES.includes(mount.consistency)) {
    throw invalid(`mount ${target}: unknown consistency ${JSON.stringify(mount.consistency)}`);
  }
  if (isClusterMount(mount)) checkClusterSource(mount);
  if (type === 'bind') checkBind(mount);
  else if (type === 'volume') checkVolume(mount);
  else if (type === 'tmpfs') checkTmpfs(mount);
}

/** Templates are rejected, because the scheduler chooses the volume before a node expands them. */
function checkClusterSource({ type, source, target }: Mount): void {
  if (isVolumeName((type === 'cluster' ? groupOfSource(source) : undefined) ?? source)) return;
  throw invalid(
    `mount ${target}: invalid source ${JSON.stringify(source.slice(0, 80))}: expected the name of a cluster volume, or group:NAME with type=cluster`,
  );
}

function checkBind({ source, target, bind }: Mount): void {
  if (source === '') throw invalid(`invalid bind mount ${target}: a source is required`);
  if (!isTemplate(source) && !source.startsWith('/')) {
    throw invalid(`invalid bind mount source, must be an absolute path: ${source}`);
  }
  const propagation = bind?.propagation ?? '';
  if (propagation !== '' && !PROPAGATIONS.includes(propagation)) {
    throw invalid(
      `mount ${target}: unknown bind propagation ${JSON.stringify(propagation)}: expected one of ${PROPAGATIONS.join(', ')}`,
    );
  }
  if (bind?.readOnlyNonRecursive && bind.readOnlyForceRecursive) {
    throw invalid(
      `mount ${target}: ReadOnlyNonRecursive and ReadOnlyForceRecursive conflict: set one of them`,
    );
  }
}

function checkVolume({ source, target, volume }: Mount): void {
  if (source !== '' && !isTemplate(source)) {
    if (source.startsWith('/')) {
      throw invalid(`invalid volume mount source, must not be an absolute path: ${source}`);
    }
    if (!isVolumeName(source)) {
      throw invalid(
        `invalid volume mount source ${JSON.stringify(source.slice(0, 80))}: only [a-zA-Z0-9][a-zA-Z0-9_.-] are allowed, up to 200 characters`,
      );
    }
  }
  const driver = volume?.driver ?? '';
  if (driver === '' || driver === 'local') {
    try {
      checkVolumeOptions(volume?.driverOptions ?? {});
    } catch (error) {
      throw invalid(`mount ${target}: ${messageOf(error)}`);
    }
  } else if (!isManagedPluginName(driver) && !/^[a-zA-Z0-9][a-zA-Z0-9_.-]{0,199}$/.test(driver)) {
    throw invalid(
      `mount ${target}: volume driver ${JSON.stringify(driver)} is not a valid plugin name`,
    );
  }
  const subpath = volume?.subpath ?? '';
  if (subpath.startsWith('/') || subpath.split('/').includes('..')) {
    throw invalid(`mount ${target}: subpath must be a relative path inside the volume: ${subpath}`);
  }
}

function checkTmpfs({ source, target, tmpfs }: Mount): void {
  if (source !== '') throw invalid(`invalid tmpfs mount ${target}: it cannot have a source`);
  if ((tmpfs?.sizeBytes ?? 0) < 0) throw invalid(`mount ${target}: tmpfs size cannot be negative`);
  if ((tmpfs?.mode ?? 0) > MAX_FILE_MODE) {
    throw invalid(`mount ${target}: tmpfs mode must be at most 7777 (octal)`);
  }
  const options = tmpfs?.options ?? [];
  try {
    tmpfsOptions(options);
  } catch (error) {
    throw invalid(`mount ${target}: ${messageOf(error)}`);
  }
  // A propagation option would change the mount propagation of the container's root, which requires the permission to
  // use hosts.
  const propagation = options.find(isPropagation);
  if (propagation !== undefined) {
    throw invalid(`mount ${target}: a tmpfs cannot have the option ${propagation}: remove it`);
  }
}

/** Removes duplicate and trailing slashes and `.` components, so that `/a/` and `//a` compare equal. */
function normalizePath(path: string): string {
  return `/${path
    .split('/')
    .filter((part) => part !== '' && part !== '.')
    .join('/')}`;
}
