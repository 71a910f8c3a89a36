import { MIB } from '../../../shared/docker/units.ts';
import { ShoalError } from '../../../shared/errors.ts';
import { PLAIN_CONFIG } from '../runtime/plain-config.ts';
import type { ContainerConfig, ContainerMount } from '../runtime/types.ts';
import { environmentOf } from './names.ts';
import {
  CSI_CONTROLLER,
  CSI_NODE,
  LOG_DRIVER,
  type Plugin,
  type PluginConfig,
  type PluginMount,
  VOLUME_DRIVER,
} from './types.ts';

/** Host directories of one plugin. */
export type PluginPaths = Readonly<{
  rootfs: string;
  propagated: string;
  sockets: string;
  logging: string;
}>;

/** The directory in the plugin that contains the FIFOs of container logs. */
export const LOGGING_DIRECTORY = '/run/docker/logging';
/** dockerd always creates this directory, so plugins such as vieux/sshfs store their state in it. */
export const DOCKER_PLUGINS = '/var/lib/docker/plugins';
const SUPPORTED = [VOLUME_DRIVER, LOG_DRIVER, CSI_CONTROLLER, CSI_NODE];
const HTTP_SCHEME = 'moby.plugins.http/v1';
const PROPAGATION = /^r?(shared|slave|private)$/;
/** Options of a bind mount that select its kind, or that it inherits from its source. */
const BIND_OPTION = /^(r?bind|ro|rw|defaults|suid|dev|exec)$/;
/** Options of a bind mount that are passed to the OCI runtime. */
const MOUNT_FLAG = /^(no(suid|dev|exec)|(no)?(dir|rel|strict)?atime)$/;

/** Returns the container that runs a plugin. Throws if the plugin needs something that Shoal cannot provide. */
export function pluginContainer(
  { id, name, reference, effective: config }: Plugin,
  paths: PluginPaths & Readonly<{ dockerPlugins: string }>,
  nowMs: number,
): ContainerConfig {
  checkInterface(name, config);
  const { Linux, User } = config;
  const isOnHost = config.Network.Type === 'host';
  const propagated = propagatedPath(config);
  const own = (config.Mounts ?? []).flatMap((mount) =>
    mountOf(isDockerPlugins(mount) ? { ...mount, Source: paths.dockerPlugins } : mount),
  );
  const hostFiles = (isOnHost ? ['/etc/hosts', '/etc/resolv.conf'] : []).filter(
    (path) => !own.some(({ target }) => target === path),
  );
  return {
    ...PLAIN_CONFIG,
    id,
    name,
    image: reference,
    rootDirectory: paths.rootfs,
    createdAtMs: nowMs,
    entrypoint: config.Entrypoint ?? [],
    cmd: config.Args.Value ?? [],
    env: environmentOf(config),
    workingDir: config.WorkDir,
    user: `${User.UID ?? 0}:${User.GID ?? 0}`,
    stopSignal: 'SIGTERM',
    stopGraceMs: 10_000,
    mounts: [
      bind(paths.sockets, '/run/docker/plugins'),
      bind(paths.logging, LOGGING_DIRECTORY),
      ...(propagated === '' ? [] : [bind(paths.propagated, propagated, ['rbind', 'rshared'])]),
      ...hostFiles.map((path) => bind(path, path, ['ro'])),
      ...own,
    ],
    capabilityAdd: Linux.Capabilities ?? [],
    security: { seccomp: 'unconfined', apparmor: 'unconfined', labels: ['disable'] },
    namespaces: { ...(config.PidHost && { pid: 'host' }), ...(config.IpcHost && { ipc: 'host' }) },
    devices: {
      mappings: (Linux.Devices ?? []).flatMap(({ Path }) =>
        Path ? [{ source: Path, target: Path, access: 'rwm' }] : [],
      ),
      rules: Linux.AllowAllDevices ? ['a *:* rwm'] : [],
      cdi: [],
      gpus: [],
    },
    network: { mode: isOnHost ? 'host' : 'none' },
    hosts: '127.0.0.1\tlocalhost\n',
    logMaxBytes: 5 * MIB,
    logMaxFiles: 2,
  };
}

export function isDockerPlugins({ Source }: PluginMount): boolean {
  return Source?.startsWith('/') === true && cleanPath(Source) === DOCKER_PLUGINS;
}

/** Returns the propagated mount as a clean absolute path in the plugin, or an empty string if there is none. */
export function propagatedPath({ PropagatedMount }: PluginConfig): string {
  return cleanPath(PropagatedMount);
}

/** Translates a path that a plugin returned to the host. `base` is the host directory that must contain it. */
export function hostPathOf(
  config: PluginConfig,
  paths: PluginPaths,
  path: string,
): Readonly<{ base: string; path: string }> {
  const [inside, propagated] = [cleanPath(path), propagatedPath(config)];
  return propagated !== '' && `${inside}/`.startsWith(`${propagated}/`)
    ? { base: paths.propagated, path: paths.propagated + inside.slice(propagated.length) }
    : { base: paths.rootfs, path: paths.rootfs + inside };
}

function cleanPath(path: string): string {
  const parts: string[] = [];
  for (const part of path.split('/')) {
    if (part === '..') parts.pop();
    else if (part !== '' && part !== '.') parts.push(part);
  }
  return parts.map((part) => `/${part}`).join('');
}

function checkInterface(name: string, config: PluginConfig): void {
  const { Types, ProtocolScheme = HTTP_SCHEME } = config.Interface;
  const other = Types.find((type) => !SUPPORTED.includes(type));
  if (other !== undefined) {
    throw new ShoalError(
      'unimplemented',
      `plugin ${name} has the type ${other}, which is not supported: the supported types are ${SUPPORTED.join(', ')}`,
    );
  }
  const usesHttp = Types.includes(VOLUME_DRIVER) || Types.includes(LOG_DRIVER);
  if (usesHttp && ProtocolScheme !== HTTP_SCHEME) {
    throw invalid(`plugin ${name} has the protocolScheme "${ProtocolScheme}": use ${HTTP_SCHEME}`);
  }
  if (Types.includes(CSI_NODE) && config.PropagatedMount === '') {
    throw invalid(`plugin ${name} has the type ${CSI_NODE}, which needs a propagatedMount`);
  }
}

function mountOf({ Name, Type, Source, Destination, Options }: PluginMount): ContainerMount | [] {
  const options = Options ?? [];
  const target = cleanPath(Destination);
  const refuse = (problem: string) => invalid(`plugin mount "${Name || Destination}": ${problem}`);
  if (target === '') throw refuse('the destination must be a path below the root');
  if (Type === 'tmpfs') {
    return { type: 'tmpfs', target, readOnly: false, sizeBytes: 0, mode: 0, options };
  }
  if (Type !== 'bind' && !options.includes('bind') && !options.includes('rbind')) {
    throw refuse(`the type "${Type}" is not supported: use bind or tmpfs`);
  }
  // An empty source marks a mount that is optional until the user sets it.
  if (Source === '') return [];
  if (!Source?.startsWith('/')) {
    throw refuse('the source must be an absolute path: set it with "docker plugin set"');
  }
  const unknown = options.find(
    (each) => ![BIND_OPTION, MOUNT_FLAG, PROPAGATION].some((known) => known.test(each)),
  );
  if (unknown !== undefined) throw refuse(`the option "${unknown}" is not supported`);
  return bind(Source, target, options);
}

function bind(source: string, target: string, options: readonly string[] = []): ContainerMount {
  return {
    type: 'bind',
    source,
    target,
    readOnly: options.includes('ro'),
    propagation: options.findLast((each) => PROPAGATION.test(each)) ?? '',
    recursive: options.includes('rbind'),
    flags: options.filter((each) => MOUNT_FLAG.test(each)),
  };
}

const invalid = (message: string) => new ShoalError('invalid-argument', message);
