import { ShoalError } from '../../../../shared/errors.ts';
import { PROPAGATIONS } from '../../../../shared/model/volume/propagation.ts';
import { tmpfsOptions } from '../../../../shared/model/volume/tmpfs-options.ts';
import { isVolumeName } from '../../../../shared/model/volume/volume-name.ts';
import type { VolumeOptions } from '../../../../shared/model/volume/volume-options.ts';
import type { Image } from '../../../image/types.ts';
import { submountsOf } from '../../runtime/mounts/mounts.ts';
import type { ContainerConfig, ContainerMount } from '../../runtime/types.ts';
import type { HostConfigRequest } from './host-config.ts';
import type { MountRequest } from './json.ts';

/** A volume that a container needs. */
export type VolumeRequest = Readonly<{
  /** Empty for an anonymous volume, which is removed with the container. */
  name: string;
  target: string;
  driver?: string;
  labels?: Readonly<Record<string, string>>;
  options?: VolumeOptions;
}>;

/** A mount that is either complete or waiting for its volume to be created. */
export type PlannedMount =
  | Readonly<{ mount: ContainerMount; volume?: undefined }>
  | Readonly<{ volume: VolumeRequest; readOnly: boolean; noCopy: boolean; subpath: string }>;

type MountOptions = Pick<
  HostConfigRequest,
  'binds' | 'mounts' | 'tmpfs' | 'volumesFrom' | 'volumeDriver'
>;

/**
 * Returns all mounts of a container. Its own mounts override those from `--volumes-from`, and each `declared` path
 * without a mount gets an anonymous volume. `images` holds the images used as mounts, keyed by their names in the
 * request. Throws `invalid-argument` with Docker's messages.
 */
export function plannedMounts(
  requested: MountOptions,
  declared: readonly string[],
  find: (container: string) => ContainerConfig | undefined,
  images: ReadonlyMap<string, Image>,
): PlannedMount[] {
  const byTarget = new Map<string, PlannedMount>();
  for (const mount of requested.volumesFrom.flatMap((from) => mountsFrom(from, find))) {
    byTarget.set(clean(mount.target), { mount });
  }
  const own = [
    ...requested.binds.map((bind) => plannedBind(bind, requested.volumeDriver)),
    ...requested.mounts.map((mount) => plannedMount(mount, images)),
    ...Object.entries(requested.tmpfs).map(([target, options]) => plannedTmpfs(target, options)),
  ];
  const seen = new Set<string>();
  for (const planned of own) {
    const target = targetOf(planned);
    if (seen.has(target)) throw invalidArgument(`Duplicate mount point: ${target}`);
    seen.add(target);
    byTarget.set(target, planned);
  }
  for (const path of declared) {
    const target = clean(path);
    if (byTarget.has(target)) continue;
    const driver = requested.volumeDriver === '' ? {} : { driver: requested.volumeDriver };
    const volume = { name: '', target, ...driver };
    byTarget.set(target, { volume, readOnly: false, noCopy: false, subpath: '' });
  }
  return [...byTarget.values()];
}

/** Completes the planned mounts. `volumes` must be in the same order as the planned volumes. */
export function mountsOf(
  planned: readonly PlannedMount[],
  volumes: readonly Readonly<{ name: string; mountpoint: string }>[],
): ContainerMount[] {
  let next = 0;
  return planned.map((one): ContainerMount => {
    if (one.volume === undefined) return one.mount;
    const { readOnly, noCopy, subpath, volume } = one;
    const created = volumes[next++];
    if (created === undefined) {
      throw new ShoalError('internal', `no volume was created for ${volume.target}`);
    }
    return {
      type: 'volume',
      name: created.name,
      source: subpath === '' ? created.mountpoint : `${created.mountpoint}/${subpath}`,
      target: volume.target,
      readOnly,
      driver: volume.driver || 'local',
      ...(subpath !== '' && { subpath }),
      ...(noCopy || subpath !== '' ? { noCopy: true } : {}),
    };
  });
}

/** Returns the mounts for a `--volumes-from` value of the form `NAME[:ro|rw]`. */
function mountsFrom(
  from: string,
  find: (container: string) => ContainerConfig | undefined,
): ContainerMount[] {
  const [name = '', mode = ''] = splitOnce(from);
  if (name === '') throw invalidArgument('volumes-from specification cannot be an empty string');
  const { readOnly, propagation, noCopy } = parseMode(mode);
  if (propagation !== undefined || noCopy) throw invalidArgument(`invalid mode: ${mode}`);
  const other = find(name);
  if (other === undefined) throw invalidArgument(`No such container: ${name}`);
  return other.mounts
    .filter(({ type }) => type !== 'tmpfs')
    .map((mount) => ({
      ...mount,
      readOnly: mount.readOnly || readOnly,
      ...(mount.type === 'volume' ? { noCopy: true } : {}),
    }));
}

/** Parses a `-v` value of the form `TARGET`, `SOURCE:TARGET` or `SOURCE:TARGET:MODE`. */
function plannedBind(bind: string, driver: string): PlannedMount {
  const invalid = (why = '') => invalidArgument(`invalid volume specification: '${bind}'${why}`);
  const parts = bind.split(':');
  const [first = '', second, mode = ''] = parts;
  if (first === '' || parts.length > 3) throw invalid();
  const [source, target] = second === undefined ? ['', first] : [first, second];
  if (parts.length === 2 && isMode(target)) throw invalid();
  const { readOnly, propagation, noCopy, relabel } = parseMode(mode);
  const type = source.startsWith('/') ? 'bind' : 'volume';
  const problem = targetProblem(target);
  if (problem !== undefined) throw invalid(`: ${mountProblem(type, problem)}`);
  if (type === 'volume') {
    checkVolumeName(source);
    return {
      volume: { name: source, target: clean(target), ...(driver === '' ? {} : { driver }) },
      readOnly,
      noCopy,
      subpath: '',
    };
  }
  return {
    mount: {
      type,
      source: clean(source),
      target: clean(target),
      readOnly,
      propagation: propagation ?? 'rprivate',
      recursive: true,
      createSource: true,
      submounts: 'read-only',
      ...(relabel === undefined ? {} : { relabel }),
    },
  };
}

/**
 * Consistency modes for Docker Desktop's shared file systems. They have no effect on Linux, where mounts are always
 * consistent.
 */
const CONSISTENCIES = ['consistent', 'cached', 'delegated', 'default'];
/** Groups of mount modes. At most one mode from each group is allowed. */
const MODES: readonly (readonly string[])[] = [
  ['ro', 'rw'],
  ['z', 'Z'],
  PROPAGATIONS,
  ['nocopy'],
  CONSISTENCIES,
];

function isMode(text: string): boolean {
  const words = text.split(',');
  const kinds = words.map((word) => MODES.findIndex((kind) => kind.includes(word)));
  return !kinds.includes(-1) && new Set(kinds).size === kinds.length;
}

function parseMode(mode: string) {
  if (mode !== '' && !isMode(mode)) throw invalidArgument(`invalid mode: ${mode}`);
  const words = mode.split(',');
  const relabel = words.includes('Z') ? 'private' : words.includes('z') ? 'shared' : undefined;
  return {
    readOnly: words.includes('ro'),
    propagation: words.find((word) => PROPAGATIONS.includes(word)),
    noCopy: words.includes('nocopy'),
    relabel: relabel as 'private' | 'shared' | undefined,
  };
}

/** Converts a `--mount` option. */
function plannedMount(requested: MountRequest, images: ReadonlyMap<string, Image>): PlannedMount {
  const { type, source, target, readOnly, bind, volume, tmpfs, image } = requested;
  const invalid = (why: string) => invalidArgument(mountProblem(type, why));
  const others = { bind, volume, tmpfs, image };
  for (const [name, options] of Object.entries(others)) {
    if (name !== type && options !== undefined) {
      const field = `${name.charAt(0).toUpperCase()}${name.slice(1)}Options`;
      throw invalidArgument(`${field} must not be specified on mount type ${JSON.stringify(type)}`);
    }
  }
  const problem = target === '' ? 'field Target must not be empty' : targetProblem(target);
  if (problem !== undefined) throw invalid(problem);
  switch (type) {
    case 'bind': {
      if (source === '') throw invalid('field Source must not be empty');
      if (!source.startsWith('/')) throw invalid(notAbsolute(source));
      const propagation = bind?.propagation || 'rprivate';
      if (!PROPAGATIONS.includes(propagation)) {
        throw invalid(`invalid propagation mode: ${propagation}`);
      }
      if (bind?.readOnlyNonRecursive && bind.readOnlyForceRecursive) {
        throw invalidArgument(
          'mount options conflict: ReadOnlyNonRecursive && ReadOnlyForceRecursive',
        );
      }
      return {
        mount: {
          type,
          source: clean(source),
          target: clean(target),
          readOnly,
          propagation,
          recursive: !bind?.nonRecursive,
          createSource: bind?.createMountpoint ?? false,
          submounts: submountsOf(bind),
        },
      };
    }
    case 'volume': {
      const subpath = volume?.subpath ?? '';
      if (subpath !== '' && source === '') {
        throw invalid('must not set Subpath when using anonymous volumes');
      }
      if (!isLocal(subpath)) {
        throw invalid('subpath must be a relative path within the volume');
      }
      checkVolumeName(source);
      return {
        volume: {
          name: source,
          target: clean(target),
          driver: volume?.driver?.name ?? '',
          labels: volume?.labels ?? {},
          options: volume?.driver?.options ?? {},
        },
        readOnly,
        noCopy: volume?.noCopy ?? false,
        subpath,
      };
    }
    case 'tmpfs': {
      if (source !== '') throw invalid('field Source must not be specified');
      const options = (tmpfs?.options ?? []).map((words) => {
        if (words.length === 1 && ['exec', 'noexec'].includes(words[0] ?? ''))
          return words[0] ?? '';
        throw invalid(`invalid option: ${words[0] ?? ''}`);
      });
      return {
        mount: {
          type,
          target: clean(target),
          readOnly,
          sizeBytes: tmpfs?.sizeBytes ?? 0,
          mode: tmpfs?.mode ?? 0,
          ...(options.length > 0 ? { options } : {}),
        },
      };
    }
    case 'image': {
      if (source === '') throw invalid('field Source must not be empty');
      const subpath = image?.subpath ?? '';
      if (!isLocal(subpath)) throw invalid('subpath must be a relative path within the volume');
      const chainId = images.get(source)?.chainId;
      if (chainId === undefined) throw invalidArgument(`No such image: ${source}`);
      return {
        mount: { type, image: source, chainId, subpath, target: clean(target), readOnly: true },
      };
    }
    default:
      throw invalid('mount type unknown');
  }
}

/** Parses a `--tmpfs TARGET:OPTIONS` option. */
function plannedTmpfs(target: string, text: string): PlannedMount {
  const problem = targetProblem(target);
  if (problem !== undefined) throw invalidArgument(problem);
  const options = tmpfsOptions(text.split(','));
  return {
    mount: {
      type: 'tmpfs',
      target: clean(target),
      readOnly: options.includes('ro'),
      sizeBytes: 0,
      mode: 0,
      ...(options.length > 0 ? { options } : {}),
    },
  };
}

function targetOf(planned: PlannedMount): string {
  return planned.volume === undefined ? planned.mount.target : planned.volume.target;
}

function targetProblem(target: string): string | undefined {
  if (!target.startsWith('/')) return notAbsolute(target);
  return clean(target) === '/' ? "invalid specification: destination can't be '/'" : undefined;
}

function notAbsolute(path: string): string {
  return `invalid mount path: '${path}' mount path must be absolute`;
}

function mountProblem(type: string, why: string): string {
  return `invalid mount config for type ${JSON.stringify(type)}: ${why}`;
}

/** Validates a volume name. Docker's message mentions host directories, because users often meant a relative path. */
function checkVolumeName(name: string): void {
  if (name === '' || isVolumeName(name)) return;
  throw invalidArgument(
    `create ${name}: ${JSON.stringify(name)} includes invalid characters for a local volume name, only "[a-zA-Z0-9][a-zA-Z0-9_.-]" are allowed. If you intended to pass a host directory, use absolute path`,
  );
}

function isLocal(path: string): boolean {
  return !path.startsWith('/') && !path.split('/').includes('..');
}

/** Normalizes an absolute path by resolving `.` and `..` and removing repeated and trailing slashes. */
function clean(path: string): string {
  const parts: string[] = [];
  for (const part of path.split('/')) {
    if (part === '..') parts.pop();
    else if (part !== '' && part !== '.') parts.push(part);
  }
  return `/${parts.join('/')}`;
}

function splitOnce(text: string): [string, string] {
  const at = text.indexOf(':');
  return at < 0 ? [text, ''] : [text.slice(0, at), text.slice(at + 1)];
}

function invalidArgument(message: string): ShoalError {
  return new ShoalError('invalid-argument', message);
}
