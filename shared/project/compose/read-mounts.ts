import type { MountJson } from '../../docker/api/service-spec.ts';
import { messageOf } from '../../errors.ts';
import { groupOfSource } from '../../model/volume/cluster-mounts.ts';
import { PROPAGATIONS } from '../../model/volume/propagation.ts';
import { tmpfsOptions } from '../../model/volume/tmpfs-options.ts';
import { BIND_RECURSIVE, hasTmpfsOptions } from './mount-options.ts';
import { Entry, filled, invalidValue, PlaceError } from './reader.ts';
import type { StackContext } from './stack-context.ts';

/**
 * Reads the `volumes`, `tmpfs` and `shm_size` keys of a service. For the same target, `volumes` wins, because docker
 * reads only that key.
 */
export function readMounts(service: Entry, around: StackContext): MountJson[] {
  const volumes = service.at('volumes');
  const tmpfs = service.at('tmpfs');
  const mounts = volumes.isGiven ? volumes.list.map((each) => mount(each, around)) : [];
  const lines = !tmpfs.isGiven ? [] : Array.isArray(tmpfs.value) ? tmpfs.list : [tmpfs];
  for (const each of [...lines.map(shortTmpfs), ...sharedMemory(service.at('shm_size'))]) {
    if (!mounts.some(({ Target }) => placeOf(Target) === placeOf(each.Target))) mounts.push(each);
  }
  // Order the mounts as `writeStack` does, so that a running service compares equal to its Compose file.
  return mounts.sort((a, b) => Number(hasTmpfsOptions(a)) - Number(hasTmpfsOptions(b)));
}

const placeOf = (target = '') => target.replace(/\/+$/, '');

/** Parses a `tmpfs` entry such as `/run` or `/run:size=64m,mode=755,uid=1000,exec`. */
function shortTmpfs(entry: Entry): MountJson {
  const [Target = '', optionList = ''] = entry.text.split(/:(.*)/);
  if (!Target.startsWith('/')) throw invalidValue(entry.path, 'PATH or PATH:OPTIONS', entry.value);
  const options = new Map<string, string | undefined>();
  try {
    for (const option of tmpfsOptions(optionList.split(','))) {
      const [name = '', value] = option.split('=');
      options.set(name, value);
    }
  } catch (error) {
    throw new PlaceError(entry.path, messageOf(error));
  }
  // The API has no field for a size that is a percentage of host memory, so such a size stays a mount option.
  const isFixed = options.get('size')?.endsWith('%') === false;
  const taken = ['ro', 'rw', 'mode', ...(isFixed ? ['size'] : [])];
  const Options = [...options]
    .filter(([name]) => !taken.includes(name))
    .map(([name, value]) => (value === undefined ? [name] : [name, value]));
  const SizeBytes = isFixed ? new Entry(options.get('size'), entry.path).bytes : 0;
  const Mode = options.has('mode') ? new Entry(options.get('mode'), entry.path).mode : 0;
  // Omit zero values. The API treats 0 as the default, and managers do not store it.
  const fields = {
    ...(SizeBytes > 0 && { SizeBytes }),
    ...(Mode > 0 && { Mode }),
    ...(Options.length > 0 && { Options }),
  };
  return {
    Type: 'tmpfs',
    Target,
    ...(options.has('ro') && { ReadOnly: true }),
    ...filled('TmpfsOptions', fields),
  };
}

function sharedMemory(size: Entry): MountJson[] {
  if (!size.isGiven || size.bytes === 0) return [];
  return [{ Type: 'tmpfs', Target: '/dev/shm', TmpfsOptions: { SizeBytes: size.bytes } }];
}

/** Parses a `volumes` entry: `NAME:/path:ro`, `/host:/path`, or the long syntax. */
function mount(entry: Entry, around: StackContext): MountJson {
  if (typeof entry.value === 'string') return shortMount(entry, entry.value, around);
  const at = (key: string) => entry.at(key);
  const type = at('type').isGiven ? at('type').text : 'volume';
  const source = at('source');
  if (type === 'bind') checkDirectory(source);
  const named = type === 'volume' && source.isGiven ? source : undefined;
  if (type === 'cluster' || (named && around.isCsiVolume(named.text))) {
    const other = ['volume', 'bind', 'tmpfs'].map(at).find(({ isGiven }) => isGiven);
    if (other) throw new PlaceError(other.path, 'does not apply to a cluster volume');
    const isReadOnly = at('read_only').isGiven && at('read_only').flag;
    return clusterMount(source, at('target').text, isReadOnly, around);
  }
  return {
    Type: type,
    ...source.as('Source', ({ text }) => (named ? around.nameOf('volumes', source) : text)),
    Target: at('target').text,
    ...(at('read_only').isGiven && at('read_only').flag && { ReadOnly: true }),
    ...at('consistency').as('Consistency', ({ text }) => text),
    ...filled('BindOptions', bindOptions(at('bind'))),
    ...(named &&
      volumeOptions(named.text, around, {
        ...(at('volume').at('nocopy').isGiven &&
          at('volume').at('nocopy').flag && { NoCopy: true }),
        ...at('volume')
          .at('subpath')
          .as('Subpath', ({ text }) => text),
      })),
    ...(type === 'tmpfs' &&
      filled('TmpfsOptions', {
        ...at('tmpfs')
          .at('size')
          .as('SizeBytes', ({ bytes }) => bytes),
        ...at('tmpfs')
          .at('mode')
          .as('Mode', ({ mode }) => mode),
      })),
  };
}

function bindOptions(bind: Entry): NonNullable<MountJson['BindOptions']> {
  const creates = bind.at('create_host_path');
  const recursive = bind.at('recursive');
  const field = BIND_RECURSIVE.find(([option]) => option === recursive.value)?.[1];
  return {
    ...bind.at('propagation').as('Propagation', ({ text }) => text),
    ...(creates.isGiven && creates.flag && { CreateMountpoint: true }),
    ...(field && { [field]: true }),
  };
}

function shortMount(entry: Entry, text: string, around: StackContext): MountJson {
  const [first = '', target, optionList = '', ...more] = text.split(':');
  if (first === '' || target === '' || more.length > 0) {
    throw invalidValue(entry.path, 'SOURCE:TARGET or SOURCE:TARGET:ro', text);
  }
  if (target === undefined) return { Type: 'volume', Target: first };
  const options = optionList.split(',');
  const isReadOnly = options.includes('ro');
  if (/^[/.~]/.test(first)) {
    checkDirectory(new Entry(first, entry.path));
    const propagation = options.find((each) => PROPAGATIONS.includes(each));
    return {
      Type: 'bind',
      Source: first,
      Target: target,
      ...(isReadOnly && { ReadOnly: true }),
      ...(propagation && { BindOptions: { Propagation: propagation } }),
    };
  }
  if (around.isCsiVolume(first)) {
    return clusterMount(new Entry(first, entry.path), target, isReadOnly, around);
  }
  return {
    Type: 'volume',
    Source: around.nameOf('volumes', new Entry(first, entry.path)),
    Target: target,
    ...(isReadOnly && { ReadOnly: true }),
    ...volumeOptions(first, around, options.includes('nocopy') ? { NoCopy: true } : {}),
  };
}

/** As in Docker, the name of a group gets no stack prefix. */
function clusterMount(
  source: Entry,
  Target: string,
  isReadOnly: boolean,
  around: StackContext,
): MountJson {
  const isGroup = groupOfSource(source.text) !== undefined;
  return {
    Type: 'cluster',
    Source: isGroup ? source.text : around.nameOf('volumes', source),
    Target,
    ...(isReadOnly && { ReadOnly: true }),
    ClusterOptions: {},
  };
}

function checkDirectory(source: Entry): void {
  if (!source.isGiven || !source.text.startsWith('/')) {
    throw invalidValue(source.path, 'an absolute path on the hosts', source.value);
  }
}

function volumeOptions(name: string, around: StackContext, own: MountJson['VolumeOptions']) {
  return filled('VolumeOptions', { ...own, ...around.volume(name) });
}
