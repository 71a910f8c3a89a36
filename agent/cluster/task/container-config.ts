import { nsToMs } from '../../../shared/docker/units.ts';
import { ShoalError } from '../../../shared/errors.ts';
import {
  type ContainerSpec,
  Mount,
  type ResourceRequirements,
  type Task,
} from '../../../shared/gen/shoal/v1/objects.ts';
import {
  NODE_ID_LABEL,
  PRE_START_STEP_LABEL,
  SERVICE_ID_LABEL,
  SERVICE_NAME_LABEL,
  TASK_ID_LABEL,
  TASK_LABEL,
  TASK_NAME_LABEL,
} from '../../../shared/labels/names.ts';
import type { DeviceMapping } from '../../../shared/model/container/devices.ts';
import { isInternal } from '../../../shared/model/http/internal-routes.ts';
import { routesOfTask } from '../../../shared/model/http/service-routes.ts';
import {
  checkMergedLogOptions,
  isLogDriver,
  isLogPlugin,
  logRetention,
  storedLogOptions,
} from '../../../shared/model/logging/log-driver.ts';
import { isAlsoOnBridge } from '../../../shared/model/network/bridged.ts';
import { usesHostNetwork } from '../../../shared/model/network/host-network.ts';
import {
  hasHostAddress,
  hostAddressesOf,
  portNameFor,
} from '../../../shared/model/network/port-address.ts';
import { hasComposeLifecycle } from '../../../shared/model/service/lifecycle.ts';
import { isPreStart } from '../../../shared/model/service/pre-start.ts';
import { taskName } from '../../../shared/model/service/task-name.ts';
import { clusterMounts, isClusterMount } from '../../../shared/model/volume/cluster-mounts.ts';
import type { VolumeOptions } from '../../../shared/model/volume/volume-options.ts';
import { expand } from '../../../shared/template/expand.ts';
import type { Fields } from '../../../shared/template/values.ts';
import { type HostNameFiles, hostsFile, resolvConf } from '../../containers/common/name-files.ts';
import {
  type FileContent,
  type HostFacts,
  templateData,
} from '../../containers/common/task-template.ts';
import { submountsOf } from '../../containers/runtime/mounts/mounts.ts';
import { withImageDefaults } from '../../containers/runtime/spec/image-defaults.ts';
import type {
  ContainerConfig,
  ContainerFile,
  ContainerMount,
} from '../../containers/runtime/types.ts';
import type { Image } from '../../image/types.ts';
import type { LocalTask, TaskNetworking } from '../../network/model/types.ts';
import type { ClusterMount } from '../volumes/backend.ts';
import { hostnameOf } from './hostname.ts';
import { interfaceNames, interfaceSysctls } from './interfaces.ts';
import { priorityOf } from './priority.ts';
import { resourceEnv } from './resource-env.ts';
import { securityOf } from './security.ts';

const DEFAULT_STOP_GRACE_NS = 10_000_000_000; // Docker's --stop-grace-period

/** A local volume that has been created for a task. */
export type VolumeMount = Readonly<{
  name: string;
  mountpoint: string;
  wasMoved?: boolean | undefined;
}>;

/** Converts a task to the form that the data plane uses. */
export function localTask(task: Task, host: HostFacts, containerId: string): LocalTask {
  const names = interfaceNames(task);
  return {
    taskId: task.id,
    serviceId: task.serviceId,
    hostname: hostnameOf(task, host, containerId),
    ...(hasComposeLifecycle(task.serviceLabels) && !isPreStart(task) && { resolvesToItself: true }),
    nameservers: ownNameservers(task),
    attachments: task.networks.flatMap(({ networkId, addresses }) => {
      const [address, address6] = addresses;
      if (address === undefined) return [];
      return [{ networkId, address, ...(address6 && { address6 }) }];
    }),
    hostPorts: task.ports
      .filter((port) => port.publishMode === 'host')
      .flatMap((port) =>
        hasHostAddress(port)
          ? hostAddressesOf(port).map((address) => ({ ...port, name: portNameFor([address]) }))
          : port,
      ),
    ...(isAlsoOnBridge(task.spec?.networks) && { isBridged: true }),
    ...(names && { interfaceNames: names }),
    ...(hasPassiveIngress(task) && { hasPassiveIngress: true }),
  };
}

function hasPassiveIngress(task: Task): boolean {
  const routes = routesOfTask(task);
  const isPublished = task.ports.some(({ publishMode }) => publishMode !== 'host');
  return routes.length > 0 && routes.every(isInternal) && !isPublished;
}

/** Returns the DNS servers of the task's service, or undefined if the task uses the host's. */
function ownNameservers(task: Task): readonly string[] | undefined {
  const nameservers = task.spec?.container?.dns?.nameservers ?? [];
  return nameservers.length > 0 ? nameservers : undefined;
}

export type VolumeRequest = Readonly<{
  name: string;
  driver: string;
  labels: Readonly<Record<string, string>>;
  options: VolumeOptions;
}>;

/** Returns the local volumes that the task mounts, with templates expanded. */
export function volumeRequests(task: Task, host: HostFacts): VolumeRequest[] {
  const context = templateData(task, host);
  const filled = (texts: Readonly<Record<string, string>> = {}) =>
    Object.fromEntries(Object.entries(texts).map(([name, text]) => [name, expand(text, context)]));
  return containerSpec(task)
    .mounts.filter((mount) => mount.type === 'volume' && !isClusterMount(mount))
    .map(({ source, volume }) => ({
      name: expand(source, context),
      driver: volume?.driver || 'local',
      labels: filled(volume?.labels),
      options: filled(volume?.driverOptions),
    }));
}

/** Returns the task with an anonymous volume appended for each `VOLUME` of the image that has no mount. */
export function withImageVolumes(task: Task, host: HostFacts, { config }: Image): Task {
  const spec = containerSpec(task);
  const context = templateData(task, host);
  const clean = (path: string) => `/${path.split('/').filter(Boolean).join('/')}`;
  const targets = new Set(config.volumes.map(clean));
  for (const { target } of spec.mounts) targets.delete(clean(expand(target, context)));
  targets.delete('/');
  if (task.spec === undefined || targets.size === 0) return task;
  const added = [...targets].map((target) => Mount.fromPartial({ type: 'volume', target }));
  return {
    ...task,
    spec: { ...task.spec, container: { ...spec, mounts: [...spec.mounts, ...added] } },
  };
}

export type ConfigInputs = Readonly<{
  task: Task;
  containerId: string;
  nowMs: number;
  host: HostFacts;
  image: Image;
  wiring: TaskNetworking | undefined;
  /** The task's volumes, in the order in which `volumeRequests` returns them. */
  volumes: readonly VolumeMount[];
  /** The task's cluster volumes, in the order of their mounts. */
  clusterVolumes?: readonly ClusterMount[];
  /** The contents of the task's secrets and configs, as returned by `fileContents`. */
  files: readonly FileContent[];
  networkName: (networkId: string) => string;
  names: HostNameFiles;
  /** The node's memory for containers, if it is known. */
  nodeBytes?: number | undefined;
}>;

/** Returns the container configuration for a task. Throws ShoalError `invalid-argument` if the spec is invalid. */
export function containerConfig(inputs: ConfigInputs): ContainerConfig {
  const { task, containerId, host, image } = inputs;
  const spec = containerSpec(task);
  const context = templateData(task, host);
  const own = {
    entrypoint: spec.command,
    cmd: spec.args,
    env: [
      ...spec.env.map((entry) => expand(entry, context)),
      ...resourceEnv(task.assignedResources),
    ],
    workingDir: spec.dir,
    user: spec.user,
    labels: { ...spec.labels, ...swarmLabels(task, host.nodeId) },
    stopSignal: spec.stopSignal,
  };
  const merged = withImageDefaults(own, image.config);
  if (merged.entrypoint.length + merged.cmd.length === 0) {
    throw new ShoalError(
      'invalid-argument',
      `no command specified: neither the service nor the image ${spec.image} defines one`,
    );
  }
  const limits = task.spec?.resources?.limits;
  const reservations = task.spec?.resources?.reservations;
  return {
    id: containerId,
    name: taskName(task),
    image: spec.image,
    imageId: image.id,
    chainId: image.chainId,
    createdAtMs: inputs.nowMs,
    serviceLabels: task.serviceLabels,
    specVersion: task.specVersion,
    ...merged,
    groups: spec.groups,
    tty: spec.tty,
    openStdin: spec.openStdin,
    readOnly: spec.readOnly,
    init: spec.init ?? false,
    stopGraceMs: nsToMs(spec.stopGracePeriodNs ?? DEFAULT_STOP_GRACE_NS),
    mounts: mountsOf(spec, inputs, context),
    files: filesOf(spec, inputs.files),
    resources: {
      nanoCpus: limits?.nanoCpus ?? 0,
      memoryBytes: limits?.memoryBytes ?? 0,
      memoryReservationBytes: reservations?.memoryBytes ?? 0,
      pids: limits?.pids ?? 0,
      ...swapOf(task.spec?.resources),
    },
    capabilityAdd: spec.capabilityAdd,
    capabilityDrop: spec.capabilityDrop,
    ulimits: spec.ulimits,
    ...priorityOf(task, inputs.nodeBytes ?? 0),
    ...(spec.privileges === undefined ? {} : { security: securityOf(spec.privileges) }),
    ...networkSettings(inputs),
    ...devicesOf(task, blockVolumesOf(inputs, context)),
    ...logOf(task),
  };
}

/** Returns the settings that depend on the task's network attachment. */
export function networkSettings(
  inputs: Pick<ConfigInputs, 'task' | 'containerId' | 'host' | 'wiring' | 'networkName' | 'names'>,
): Pick<ContainerConfig, 'hostname' | 'sysctls' | 'network' | 'ports' | 'resolvConf' | 'hosts'> {
  const { task, containerId, host, wiring } = inputs;
  const spec = containerSpec(task);
  const hostname = hostnameOf(task, host, containerId);
  const nameservers = ownNameservers(task);
  const namesInterfaces = interfaceNames(task) !== undefined;
  return {
    hostname,
    sysctls: { ...wiring?.sysctls, ...spec.sysctls, ...interfaceSysctls(task, wiring) },
    network: usesHostNetwork(task.spec)
      ? { mode: 'host' }
      : wiring === undefined
        ? { mode: 'none' }
        : {
            mode: 'netns',
            path: wiring.netnsPath,
            ...(nameservers && { nameservers }),
            endpoints: wiring.interfaces.map((link) => ({
              networkId: link.networkId,
              networkName: inputs.networkName(link.networkId),
              address: link.address,
              gateway: link.gateway,
              ...(link.address6 && { address6: link.address6, gateway6: link.gateway6 ?? '' }),
              macAddress: link.macAddress,
              aliases:
                task.networks.find(({ networkId }) => networkId === link.networkId)?.aliases ?? [],
              ...(link.endpointId && { endpointId: link.endpointId }),
              ...(namesInterfaces && { interfaceName: link.name }),
            })),
          },
    ports: (wiring?.hostPorts ?? []).map((port) => {
      const [hostAddress] = hostAddressesOf(port);
      return {
        protocol: port.protocol || 'tcp',
        target: port.targetPort,
        published: port.publishedPort,
        ...(hostAddress && { hostAddress }),
      };
    }),
    resolvConf: resolvConf(spec.dns ?? {}, wiring, inputs.names),
    hosts: hostsFile(
      spec.hosts,
      hostname,
      host.address,
      wiring,
      usesHostNetwork(task.spec) ? inputs.names : undefined,
    ),
  };
}

export function containerSpec(task: Task): ContainerSpec {
  const spec = task.spec?.container;
  if (spec === undefined)
    throw new ShoalError('invalid-argument', 'the task has no container spec');
  return spec;
}

function swarmLabels(task: Task, nodeId: string): Record<string, string> {
  return {
    [NODE_ID_LABEL]: nodeId,
    [SERVICE_ID_LABEL]: task.serviceId,
    [SERVICE_NAME_LABEL]: task.serviceName,
    [TASK_LABEL]: '',
    [TASK_ID_LABEL]: task.id,
    [TASK_NAME_LABEL]: taskName(task),
    ...(task.preStart && { [PRE_START_STEP_LABEL]: String(task.preStart.step) }),
  };
}

function mountsOf(spec: ContainerSpec, inputs: ConfigInputs, context: Fields): ContainerMount[] {
  let volume = 0;
  let clusterVolume = 0;
  return spec.mounts.flatMap((mount): ContainerMount | [] => {
    const target = expand(mount.target, context);
    switch (mount.type) {
      case 'bind':
        return {
          type: 'bind',
          source: expand(mount.source, context),
          target,
          readOnly: mount.readOnly,
          propagation: mount.bind?.propagation || 'rprivate',
          recursive: !(mount.bind?.nonRecursive ?? false),
          ...(mount.bind?.createMountpoint && { createSource: true }),
          ...(mount.readOnly && { submounts: submountsOf(mount.bind) }),
        };
      case 'cluster':
      case 'volume': {
        const isCluster = isClusterMount(mount);
        const cluster = isCluster ? inputs.clusterVolumes?.[clusterVolume++] : undefined;
        if (cluster?.block) return [];
        const volumeInfo: VolumeMount | undefined = isCluster ? cluster : inputs.volumes[volume++];
        if (volumeInfo === undefined)
          throw new ShoalError('internal', `no volume was created for mount target ${target}`);
        const subpath = mount.volume?.subpath ?? '';
        return {
          type: 'volume',
          name: volumeInfo.name,
          source: subpath === '' ? volumeInfo.mountpoint : `${volumeInfo.mountpoint}/${subpath}`,
          target,
          readOnly: mount.readOnly,
          driver: mount.volume?.driver || (mount.type === 'cluster' ? 'cluster' : 'local'),
          ...(subpath !== '' && { subpath }),
          noCopy:
            mount.volume?.noCopy === true ||
            volumeInfo.wasMoved === true ||
            subpath !== '' ||
            (isCluster && mount.readOnly),
          ...(cluster && {
            clusterVolume: { id: cluster.id, name: cluster.name, path: cluster.mountpoint },
          }),
        };
      }
      case 'tmpfs':
        return {
          type: 'tmpfs',
          target,
          readOnly: mount.readOnly,
          sizeBytes: mount.tmpfs?.sizeBytes ?? 0,
          mode: mount.tmpfs?.mode || 0o1777,
          ...(mount.tmpfs?.options.length && { options: mount.tmpfs.options }),
        };
      default:
        throw new ShoalError(
          'unimplemented',
          `mounts of type ${mount.type} are not supported: use bind, volume or tmpfs`,
        );
    }
  });
}

/** Returns the absolute path in the container of a secret with this target. */
export function secretPath(target: string): string {
  return target.startsWith('/') ? target : `/run/secrets/${target}`;
}

/** Returns the task's secrets followed by its configs, as files of its container. */
export function filesOf(spec: ContainerSpec, contents: readonly FileContent[]): ContainerFile[] {
  const absolute = (name: string) => (name.startsWith('/') ? name : `/${name}`);
  const owner = (id: string | undefined) => Number.parseInt(id || '0', 10) || 0;
  return [
    ...spec.secrets.map(
      ({ secretName, file }): ContainerFile => ({
        kind: 'secret',
        target: secretPath(file?.name || secretName),
        uid: owner(file?.uid),
        gid: owner(file?.gid),
        mode: file?.mode ?? 0o444,
      }),
    ),
    ...spec.configs.map(
      ({ configName, file }, index): ContainerFile => ({
        // A config that includes a secret is kept in memory, like a secret.
        kind: contents[spec.secrets.length + index]?.isSecret ? 'secret' : 'config',
        target: absolute(file?.name || configName),
        uid: owner(file?.uid),
        gid: owner(file?.gid),
        mode: file?.mode ?? 0o444,
      }),
    ),
  ];
}

/** A service specifies swap in addition to memory, but the container's limit is the sum of both. */
function swapOf({ limits, swapBytes, memorySwappiness }: Partial<ResourceRequirements> = {}) {
  const memorySwapBytes =
    swapBytes === undefined || swapBytes < 0 ? swapBytes : (limits?.memoryBytes ?? 0) + swapBytes;
  return {
    ...(memorySwapBytes === undefined ? {} : { memorySwapBytes }),
    ...(memorySwappiness === undefined ? {} : { memorySwappiness }),
  };
}

function blockVolumesOf({ task, clusterVolumes }: ConfigInputs, context: Fields): DeviceMapping[] {
  return clusterMounts(task.spec).flatMap(({ target, readOnly }, index) => {
    const volume = clusterVolumes?.[index];
    if (!volume?.block) return [];
    return {
      source: volume.mountpoint,
      target: expand(target, context),
      access: readOnly ? 'r' : 'rw',
    };
  });
}

function devicesOf(
  { assignedResources }: Task,
  mappings: readonly DeviceMapping[],
): Pick<ContainerConfig, 'devices'> {
  const reserved = assignedResources.flatMap(({ kind, value }) =>
    typeof value?.value === 'string' ? [{ kind, name: value.value }] : [],
  );
  return reserved.length + mappings.length === 0
    ? {}
    : { devices: { mappings, rules: [], cdi: [], gpus: [], reserved } };
}

function logOf(task: Task) {
  const { name = '', options = {} } = task.spec?.logDriver ?? {};
  const logDriver = isLogDriver(name) || isLogPlugin(name) ? name : 'json-file';
  checkMergedLogOptions(logDriver, options);
  return {
    logDriver,
    ...logRetention(logDriver, options),
    ...storedLogOptions(logDriver, options),
  };
}
