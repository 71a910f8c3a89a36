import { parseSize } from '../../../../shared/docker/size.ts';
import { ShoalError } from '../../../../shared/errors.ts';
import {
  checkMergedLogOptions,
  isLogDriver,
  isLogOption,
  isLogPlugin,
  logRetention,
  storedLogOptions,
} from '../../../../shared/model/logging/log-driver.ts';
import { hasLogOption } from '../../../../shared/model/logging/log-options.ts';
import type { Image } from '../../../image/types.ts';
import type { HostNameFiles } from '../../common/name-files.ts';
import type { TaskDefaults } from '../../common/task-defaults.ts';
import type { LimitFacts } from '../../runtime/cgroups/cgroup-limits.ts';
import { isSlice } from '../../runtime/cgroups/cgroup-location.ts';
import { defaultSwapBytes } from '../../runtime/cgroups/limits.ts';
import type { ContainerDevices, ContainerNamespaces } from '../../runtime/options.ts';
import { withImageDefaults, withImageHealthcheck } from '../../runtime/spec/image-defaults.ts';
import type { ContainerConfig, ContainerNetwork } from '../../runtime/types.ts';
import type { HostConfigRequest } from './host-config.ts';
import { sentField } from './json.ts';
import { limitsOf } from './limits.ts';
import { mountsOf, plannedMounts, type VolumeRequest } from './mounts.ts';
import {
  DEFAULT_NETWORK,
  ignoredDriverOptions,
  nameFilesOf,
  withDefaultDns,
  withProtocol,
} from './networks.ts';
import { type CreateRequest, requestJson } from './request.ts';
import { securityOf } from './security.ts';
import { type Confinement, ignoredOptionWarnings } from './warnings.ts';

/** The properties of this host that affect a container's configuration. */
export type OptionsHost = HostNameFiles &
  Readonly<{
    hostname: string;
    /** The address for `host-gateway`. If empty, the host's address on the container's network is used. */
    gateway: string;
    limits: LimitFacts;
    confinement: Confinement;
    /** Name of the OCI runtime, either `crun` or `runc`. */
    ociRuntime: string;
    /** The daemon's defaults for settings that a request omits. */
    defaults: TaskDefaults;
  }>;

/** Looks up a container on this host by name, id or id prefix. */
export type FindContainer = (reference: string) => ContainerConfig | undefined;

/** The inputs for creating a container, other than the body of `POST /containers/create`. */
export type CreateContext = Readonly<{
  containerId: string;
  /** The container name, without a leading slash. */
  name: string;
  nowMs: number;
  image: Image;
  host: OptionsHost;
  find: FindContainer;
  /** The images used as mounts, keyed by their names in the request. */
  mountedImages: ReadonlyMap<string, Image>;
}>;

/** The plan for creating a container from a fully validated request. */
export type PlannedContainer = Readonly<{
  /** The volumes to create first, including anonymous ones that the request or the image declares. */
  volumes: readonly VolumeRequest[];
  /** Returns the final configuration. Pass the created volumes in the order of `volumes`. */
  configWith: (
    volumes: readonly Readonly<{ name: string; mountpoint: string }>[],
  ) => ContainerConfig;
  /** Warnings about options that have no effect on this host. */
  warnings: readonly string[];
}>;

const STOP_GRACE_S = 10; // Docker's default stop timeout.
const SHM_BYTES = 64 * 1024 * 1024;

/** Plans a container. Throws ShoalError `invalid-argument` with Docker's messages if it cannot be created. */
export function planContainer(request: CreateRequest, context: CreateContext): PlannedContainer {
  const declared = [...request.config.volumes, ...context.image.config.volumes];
  const mounts = plannedMounts(request.hostConfig, declared, context.find, context.mountedImages);
  const { config: baseConfig, warnings } = containerConfigOf(request, context);
  return {
    volumes: mounts.flatMap(({ volume }) => volume ?? []),
    configWith: (volumes) => ({ ...baseConfig, mounts: mountsOf(mounts, volumes) }),
    warnings,
  };
}

/** Returns the container's configuration without its mounts. */
function containerConfigOf(
  request: CreateRequest,
  context: CreateContext,
): { config: Omit<ContainerConfig, 'mounts'>; warnings: string[] } {
  const { config } = request;
  const { containerId, name, image, host, find } = context;
  const hostConfig = withHostDefaults(request.hostConfig, host.defaults);
  const { resources, warnings } = limitsOf(hostConfig, host.limits);
  const merged = mergedWith(image, request);
  const network = networkOf(request);
  const sharesName = network.mode === 'host' || hostConfig.utsMode === 'host';
  const [, other = ''] = /^container:(.+)$/.exec(hostConfig.networkMode) ?? [];
  const given = other === '' ? config.hostname : find(other)?.hostname;
  const hostname = given || (sharesName ? host.hostname : containerId.slice(0, 12));
  const healthcheck = withImageHealthcheck(config.healthcheck, image.config.healthcheck);
  const exposed = [...config.exposedPorts, ...image.config.exposedPorts].map(withProtocol);
  const filled: CreateRequest = {
    ...request,
    config: {
      ...config,
      ...merged,
      entrypoint: [...merged.entrypoint],
      cmd: [...merged.cmd],
      env: inspectEnv(config.env, image.config.env),
      workingDir: config.workingDir || image.config.workingDir,
      stopSignal: config.stopSignal || image.config.stopSignal,
      hostname,
      healthcheck,
      exposedPorts: [...new Set(exposed)],
      volumes: [...new Set([...config.volumes, ...image.config.volumes])],
    },
    hostConfig: withDefaults(hostConfig, host, find),
  };
  const security = securityOf(hostConfig);
  const namespaces = namespacesOf(filled.hostConfig);
  const devices = devicesOf(hostConfig);
  return {
    warnings: [
      ...warnings,
      ...ignoredOptionWarnings(request.hostConfig, host.confinement),
      ...ignoredDriverOptions(request.networking),
    ],
    config: {
      id: containerId,
      name,
      image: config.image,
      imageId: image.id,
      chainId: image.chainId,
      createdAtMs: context.nowMs,
      ...merged,
      groups: hostConfig.groupAdd,
      tty: config.tty,
      openStdin: config.openStdin,
      hostname,
      readOnly: hostConfig.readonlyRootfs,
      init: hostConfig.init ?? host.defaults.init ?? false,
      stopGraceMs: (config.stopTimeout ?? STOP_GRACE_S) * 1_000,
      files: [],
      resources,
      capabilityAdd: hostConfig.capAdd,
      capabilityDrop: hostConfig.capDrop,
      sysctls: hostConfig.sysctls,
      ulimits: hostConfig.ulimits,
      oomScoreAdj: hostConfig.oomScoreAdj,
      ...unlessEmpty({ security, namespaces }),
      ...(devices === undefined ? {} : { devices }),
      ...(hostConfig.cgroupParent === ''
        ? {}
        : { cgroupParent: parentOf(hostConfig, host.limits) }),
      ...(hostConfig.shmSize === 0 ? {} : { shmBytes: hostConfig.shmSize }),
      ...storageOf(hostConfig),
      ...(config.domainname === '' ? {} : { domainname: config.domainname }),
      ...unlessEmpty({ annotations: hostConfig.annotations }),
      network,
      ports: [],
      ...nameFilesOf(withDefaultDns(filled, host.defaults), hostname, undefined, host),
      ...logOf(hostConfig),
      standalone: {
        ...requestJson(filled),
        ...(healthcheck === undefined ? {} : { healthcheck }),
        autoRemove: hostConfig.autoRemove,
        restartPolicy: hostConfig.restartPolicy,
        restartCount: 0,
        stopped: false,
      },
    },
  };
}

/**
 * Returns `Config.Env` as Docker stores it. The request's variables come first, followed by the image's variables that
 * the request does not set.
 */
function inspectEnv(own: readonly string[], ofImage: readonly string[]): string[] {
  const nameOf = (entry: string) => entry.split('=', 1)[0];
  const named = new Set(own.map(nameOf));
  return [...own, ...ofImage.filter((entry) => !named.has(nameOf(entry)))];
}

/** Applies the daemon's defaults that inspect shows, as in Docker. Ulimits and log options are merged by name. */
function withHostDefaults(requested: HostConfigRequest, defaults: TaskDefaults): HostConfigRequest {
  const limited = new Set(requested.ulimits.map(({ name }) => name));
  const { type, config } = requested.logConfig;
  const foreign = Object.keys(config).find(
    (name) => !isLogOption(name) && !hasLogOption(defaults.logDriver, name),
  );
  if (type === '' && foreign !== undefined) {
    throw new ShoalError(
      'invalid-argument',
      `unknown log opt '${foreign}' for ${defaults.logDriver} log driver`,
    );
  }
  const isDefault = type === '' || type === defaults.logDriver;
  return {
    ...requested,
    ulimits: [...requested.ulimits, ...defaults.ulimits.filter(({ name }) => !limited.has(name))],
    logConfig: {
      type: type || defaults.logDriver,
      config: { ...(isDefault && defaults.logOptions), ...config },
    },
  };
}

/**
 * Applies the image's defaults. `--entrypoint ''` clears both the image's entrypoint and its command. An empty list, which
 * Compose sends, clears only the entrypoint.
 */
function mergedWith(image: Image, { config, sent }: CreateRequest) {
  const isCleared = Array.isArray(sentField(sent?.config, 'Entrypoint'));
  const defaults = isCleared ? { ...image.config, entrypoint: [] } : image.config;
  const merged = withImageDefaults(config, defaults);
  const entrypoint = merged.entrypoint.join() === '' ? [] : merged.entrypoint;
  if (entrypoint.length + merged.cmd.length === 0) {
    throw new ShoalError('invalid-argument', 'no command specified');
  }
  return { ...merged, entrypoint };
}

function networkOf({ config, hostConfig: { networkMode } }: CreateRequest): ContainerNetwork {
  if (config.networkDisabled) return { mode: 'none' };
  if (networkMode === 'none' || networkMode === 'host') return { mode: networkMode };
  // Networks are attached at each start. Until then, the container holds no addresses or ports.
  return { mode: 'netns', path: '', endpoints: [] };
}

/** Returns the storage limit. `checkRequest` has already validated it. */
function storageOf({ storageOpt }: HostConfigRequest): Pick<ContainerConfig, 'storageBytes'> {
  const [storageBytes] = Object.values(storageOpt).map((size) => parseSize(size));
  return storageBytes === undefined ? {} : { storageBytes };
}

/** Fills in the defaults that Docker sets and that inspect shows. */
function withDefaults(
  requested: HostConfigRequest,
  host: OptionsHost,
  find: FindContainer,
): HostConfigRequest {
  const byId = (mode: string) => {
    const [, reference] = /^container:(.+)$/.exec(mode) ?? [];
    if (reference === undefined) return mode;
    const other = find(reference);
    if (other === undefined) {
      throw new ShoalError('invalid-argument', `No such container: ${reference}`);
    }
    return `container:${other.id}`;
  };
  const defaultNetwork = ['', 'default'].includes(requested.networkMode);
  return {
    ...requested,
    networkMode: defaultNetwork ? DEFAULT_NETWORK : byId(requested.networkMode),
    pidMode: byId(requested.pidMode),
    ipcMode: shareable(byId(requested.ipcMode), find) || 'private',
    cgroupnsMode: requested.cgroupnsMode || (host.limits.cgroupVersion === 2 ? 'private' : 'host'),
    shmSize: requested.shmSize || (host.defaults.shmBytes ?? SHM_BYTES),
    runtime: requested.runtime || host.ociRuntime,
    memorySwap: requested.memorySwap || defaultSwapBytes(requested.memory),
    memorySwappiness:
      requested.memorySwappiness === -1 || !host.limits.abilities.MemorySwappiness
        ? undefined
        : requested.memorySwappiness,
    pidsLimit: (requested.pidsLimit ?? 0) > 0 ? requested.pidsLimit : undefined,
  };
}

/** Returns the IPC mode. Throws if it refers to a container whose IPC namespace is not shareable. */
function shareable(mode: string, find: FindContainer): string {
  const [, id] = /^container:(.+)$/.exec(mode) ?? [];
  const donor = id === undefined ? undefined : find(id);
  if (donor === undefined || ['shareable', 'host'].includes(donor.namespaces?.ipc ?? ''))
    return mode;
  throw new ShoalError(
    'invalid-argument',
    `container ${id}: non-shareable IPC (hint: use IpcMode:shareable for the donor container)`,
  );
}

function namespacesOf(requested: HostConfigRequest): ContainerNamespaces {
  const { pidMode, ipcMode, utsMode, cgroupnsMode } = requested;
  return {
    ...(pidMode === '' ? {} : { pid: pidMode as NonNullable<ContainerNamespaces['pid']> }),
    ...(ipcMode === 'private' ? {} : { ipc: ipcMode as NonNullable<ContainerNamespaces['ipc']> }),
    ...(utsMode === 'host' ? { uts: 'host' } : {}),
    cgroup: cgroupnsMode === 'private' ? 'private' : 'host',
  };
}

function devicesOf(requested: HostConfigRequest): ContainerDevices | undefined {
  const { devices, deviceCgroupRules, deviceRequests } = requested;
  if (devices.length + deviceCgroupRules.length + deviceRequests.length === 0) return undefined;
  return {
    mappings: devices.map(({ pathOnHost, pathInContainer, cgroupPermissions }) => ({
      source: pathOnHost,
      target: pathInContainer || pathOnHost,
      access: cgroupPermissions || 'rwm',
    })),
    rules: deviceCgroupRules,
    cdi: deviceRequests.flatMap(({ driver, deviceIds }) => (driver === 'cdi' ? deviceIds : [])),
    gpus: deviceRequests
      .filter(({ driver }) => driver !== 'cdi')
      .map(({ count, deviceIds, capabilities }) => ({ count, ids: deviceIds, capabilities })),
  };
}

/**
 * Validates the cgroup parent. With systemd it must be a slice. Otherwise it is normalized to an absolute cgroup path.
 */
function parentOf({ cgroupParent }: HostConfigRequest, { hasSlices }: LimitFacts): string {
  if (hasSlices) {
    if (isSlice(cgroupParent) && !cgroupParent.includes('/')) return cgroupParent;
    throw new ShoalError(
      'invalid-argument',
      'cgroup-parent for systemd cgroup should be a valid slice named as "xxx.slice"',
    );
  }
  const parts = cgroupParent.split('/').filter((part) => part !== '' && part !== '.');
  if (parts.length > 0 && !parts.includes('..')) return `/${parts.join('/')}`;
  throw new ShoalError('invalid-argument', `invalid cgroup-parent: ${cgroupParent}`);
}

function logOf({ logConfig: { type, config } }: HostConfigRequest) {
  const logDriver = isLogDriver(type) || isLogPlugin(type) ? type : 'json-file';
  checkMergedLogOptions(logDriver, config);
  return {
    logDriver,
    ...logRetention(logDriver, config),
    ...storedLogOptions(logDriver, config),
  };
}

function unlessEmpty<T extends Readonly<Record<string, object>>>(parts: T): Partial<T> {
  return Object.fromEntries(
    Object.entries(parts).filter(([, part]) => Object.keys(part).length > 0),
  ) as Partial<T>;
}
