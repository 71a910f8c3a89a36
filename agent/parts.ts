// Registers the components of shoald and their dependencies. Each is created once, on first use. `main.ts` determines
// the start order and is the only importer of this file. Components receive their dependencies as arguments.

import 'reflect-metadata'; // tsyringe does not load without it
import { readFile } from 'node:fs/promises';
import { homedir } from 'node:os';
import { join } from 'node:path';
import type { TLSSocket } from 'node:tls';
import { fileURLToPath } from 'node:url';
import { container, type InjectionToken, instanceCachingFactory as once } from 'tsyringe';
import { newId } from '../shared/ids.ts';
import { consoleLog } from '../shared/io/console-log.ts';
import { LIB_FOLDER } from '../shared/io/lib-folder.ts';
import { systemClock, systemRandom } from '../shared/io/system.ts';
import { SERVICE_ID_LABEL } from '../shared/labels/names.ts';
import type { Log } from '../shared/log.ts';
import { isHttpLogDriver } from '../shared/model/logging/http-log-options.ts';
import { TaskServer } from './api/relay/io/task-server.ts';
import { TASKS_PROTOCOL } from './api/relay/protocol.ts';
import { FetchedContexts } from './builder/context/io/fetched-contexts.ts';
import { ImagePackages } from './builder/sbom/io/image-packages.ts';
import type { EngineBuilder } from './builder/solver/builder.ts';
import { openBuilder } from './builder/solver/io/open-builder.ts';
import { hostInterfaces } from './cluster/node/io/description.ts';
import { enroll, foundCluster, refoundCluster } from './cluster/node/io/enroll.ts';
import { describeBy, endTasks, type HostParts } from './cluster/node/io/host-work.ts';
import { NodeStore } from './cluster/node/io/node-store.ts';
import { startSide } from './cluster/node/io/start-side.ts';
import { NodeMembership } from './cluster/node/membership.ts';
import { HealthBook } from './containers/common/health-book.ts';
import { hostNameFiles } from './containers/common/io/name-files.ts';
import { VolumeClaims } from './containers/common/volume-claims.ts';
import { DiskReserve } from './containers/disk/io/reserve.ts';
import { stateDisks } from './containers/disk/io/usage.ts';
import { DiskMonitor } from './containers/disk/monitor.ts';
import { publishHealth } from './containers/events/container-events.ts';
import { eventedRuntime } from './containers/events/evented-runtime.ts';
import { type EventBus, LocalEventBus } from './containers/events/events.ts';
import { networkEvent } from './containers/events/network-events.ts';
import { volumeEvent } from './containers/events/volume-events.ts';
import { ContainerFiles } from './containers/files/container-files.ts';
import { ContainerLayers } from './containers/files/io/container-layers.ts';
import { LogForwarders } from './containers/log-drivers/forwarders.ts';
import { cloudAddresses } from './containers/log-drivers/http/addresses.ts';
import type { HttpDestinations } from './containers/log-drivers/http/io/http-destinations.ts';
import { destinationOf } from './containers/log-drivers/io/destination.ts';
import { cgroupMounts } from './containers/runtime/io/cgroup-files.ts';
import { hostConfinement } from './containers/runtime/io/confinement.ts';
import { dockerFolderSource } from './containers/runtime/io/docker-folder.ts';
import { engineSocketSource } from './containers/runtime/io/engine-socket.ts';
import { limitFacts } from './containers/runtime/io/host.ts';
import { ContainerdRuntime } from './containers/runtime/runtime.ts';
import { shimGroups } from './containers/runtime/shim-group.ts';
import { HostConnections } from './containers/standalone/connections.ts';
import { StandaloneContainers } from './containers/standalone/containers.ts';
import { HalfDoneFiles } from './containers/standalone/io/half-done.ts';
import { Lifecycle } from './containers/standalone/lifecycle.ts';
import { LocalVolumes } from './containers/volume/io/local-volumes.ts';
import { kernelMounter } from './containers/volume/io/mounter.ts';
import { DOCKERS_FOLDERS, PluginClient } from './containers/volume/io/plugin-client.ts';
import { VolumePlugins } from './containers/volume/io/volume-plugins.ts';
import { MountedVolumes } from './containers/volume/mounted-volumes.ts';
import { ContainerdClient } from './host/containerd/io/containerd.ts';
import { FileTool } from './host/file-tool/io/file-tool.ts';
import { Supervisor } from './host/process/io/supervisor.ts';
import { ContainerdImages } from './image/images.ts';
import { hostCredentials } from './image/io/credential-helper.ts';
import type { RegistryOptions } from './image/io/registry-host.ts';
import { ImageTrust } from './image/trust/image-trust.ts';
import { askProgram } from './image/trust/io/ask-program.ts';
import { ImageScanner } from './image/trust/io/image-scanner.ts';
import { isSignedBy } from './image/trust/io/public-key.ts';
import { RegistrySignatures } from './image/trust/io/registry-signatures.ts';
import { SignatureFiles } from './image/trust/io/signature-files.ts';
import { clusterPolicy } from './image/trust/policy.ts';
import { ContainerNames } from './network/bridge/container-names.ts';
import { LinuxHostNetworks } from './network/bridge/io/linux-host-networks.ts';
import { ClusterLinks } from './network/guests/cluster-links.ts';
import { ContainerNetworks } from './network/guests/container-networks.ts';
import { HostForwarding } from './network/kernel/io/forwarding.ts';
import { SocketPortHolder } from './network/kernel/io/host-ports.ts';
import { RuleWatch } from './network/kernel/io/rule-watch.ts';
import type { AgentFlags } from './settings/flags.ts';

const MANAGER_PROGRAM = fileURLToPath(new URL('../manager/main.ts', import.meta.url));
export const FILE_TOOL = join(LIB_FOLDER, 'shoal-files');
const STOP_MANAGER_MS = 5_000;
/** Shim group owner for standalone containers. Tasks are grouped by service instead. */
const STANDALONE_SHIMS = 'standalone';

const token = <T>(name: string) => Symbol(name) as InjectionToken<T>; // Preserves T through resolve().
export const FLAGS = token<AgentFlags>('Flags');
export const LOG = token<Log>('Log');
export const NODE_STORE = token<NodeStore>('NodeStore');
export const CONTAINERD = token<ContainerdClient>('Containerd');
/** `main` registers this, because it depends on the running containerd. */
export const CGROUP_PARENT = token<() => string>('CgroupParent');
export const RUNTIME = token<ContainerdRuntime>('Runtime');
export const IMAGES = token<ContainerdImages>('Images');
export const TRUST = token<ImageTrust>('Trust');
export const PACKAGES = token<ImagePackages>('Packages');
const VOLUME_PLUGINS = token<VolumePlugins>('VolumePlugins');
export const CONTAINERD_NAMESPACE = 'shoal';

export const VOLUMES = token<LocalVolumes>('Volumes');
export const MOUNTED_VOLUMES = token<MountedVolumes>('MountedVolumes');
export const VOLUME_CLAIMS = token<VolumeClaims>('VolumeClaims');
export const LOG_FORWARDERS = token<LogForwarders>('LogForwarders');
export const FILES = token<ContainerFiles>('Files');
export const CONTEXTS = token<FetchedContexts>('Contexts');
export const BUILDER = token<EngineBuilder>('Builder');
const HOST_PORTS = token<SocketPortHolder>('HostPorts');
export const RULE_WATCH = token<RuleWatch>('RuleWatch');
export const CLUSTER_LINKS = token<ClusterLinks>('ClusterLinks');
const CONTAINER_NAMES = token<ContainerNames>('ContainerNames');
export const HOST_NETWORKS = token<ContainerNetworks>('HostNetworks');
export const EVENTS = token<EventBus>('Events');
export const DISK = token<DiskMonitor>('Disk');
export const HEALTH = token<HealthBook>('Health');
export const STANDALONE = token<StandaloneContainers>('Standalone');
export const CONNECTIONS = token<HostConnections>('Connections');
export const LIFECYCLE = token<Lifecycle>('Lifecycle');
export const TASK_SERVER = token<TaskServer>('TaskServer');
export const MEMBERSHIP = token<NodeMembership>('Membership');

container.register(LOG, { useFactory: once((c) => consoleLog(c.resolve(FLAGS).logLevel)) });
container.register(NODE_STORE, {
  useFactory: once((c) => new NodeStore(c.resolve(FLAGS).stateDir)),
});
container.register(HEALTH, {
  useFactory: once((c) => {
    const deps = {
      runtime: c.resolve(RUNTIME),
      events: c.resolve(EVENTS),
      log: c.resolve(LOG),
    };
    return new HealthBook((id, status) => void publishHealth(deps, id, status));
  }),
});
container.register(EVENTS, { useFactory: once(() => new LocalEventBus(systemClock)) });
container.register(DISK, {
  useFactory: once((c) => {
    const { stateDir, diskPressure = {}, hostname } = c.resolve(FLAGS);
    return new DiskMonitor({
      read: () => stateDisks(stateDir),
      settings: diskPressure,
      reserve: new DiskReserve(stateDir, systemClock),
      events: c.resolve(EVENTS),
      hostname,
      clock: systemClock,
      log: c.resolve(LOG),
    });
  }),
});
container.register(VOLUME_PLUGINS, {
  useFactory: once((c) => {
    const mounted = join(c.resolve(FLAGS).runDir, 'plugin-volumes');
    return new VolumePlugins(new PluginClient(DOCKERS_FOLDERS), mounted);
  }),
});
container.register(VOLUMES, {
  useFactory: once(
    (c) =>
      new LocalVolumes(join(c.resolve(FLAGS).stateDir, 'volumes'), {
        mounter: kernelMounter(join(c.resolve(FLAGS).runDir, 'volumes')),
        clock: systemClock,
        random: systemRandom,
        plugins: c.resolve(VOLUME_PLUGINS),
        onChange: (change) => c.resolve(EVENTS).publish(volumeEvent(change)),
      }),
  ),
});
container.register(MOUNTED_VOLUMES, {
  useFactory: once(
    (c) =>
      new MountedVolumes({
        folders: c.resolve(VOLUMES),
        containers: () => c.resolve(RUNTIME).list(),
        log: c.resolve(LOG),
      }),
  ),
});
container.register(CONTAINERD, {
  useFactory: once(
    (c) =>
      new ContainerdClient({
        address: containerdSocket(c.resolve(FLAGS)),
        namespace: CONTAINERD_NAMESPACE,
      }),
  ),
});
container.register(IMAGES, {
  useFactory: once((c) => {
    const flags = c.resolve(FLAGS);
    return new ContainerdImages({
      client: c.resolve(CONTAINERD),
      registries: registryOptions(flags),
      maxDownloads: flags.maxDownloads,
      maxUploads: flags.maxUploads,
      clock: systemClock,
      log: c.resolve(LOG),
    });
  }),
});
container.register(PACKAGES, {
  useFactory: once(
    (c) =>
      new ImagePackages({
        client: c.resolve(CONTAINERD),
        tool: new FileTool(FILE_TOOL),
        folder: join(c.resolve(FLAGS).runDir, 'packages'),
        clock: systemClock,
      }),
  ),
});
container.register(TRUST, {
  useFactory: once((c) => {
    const flags = c.resolve(FLAGS);
    const scanner = new ImageScanner(({ image, name }, signal) =>
      c.resolve(PACKAGES).document(image, name, signal),
    );
    return new ImageTrust({
      local: new SignatureFiles(join(flags.stateDir, 'signatures')),
      remote: new RegistrySignatures(registryOptions(flags)),
      isSignedBy,
      readKey: (path) => readFile(path, 'utf8'),
      ask: askProgram,
      scan: (candidate, policy, signal) => scanner.check(candidate, policy, signal),
      policies: () => [
        ...clusterPolicy(c.resolve(NODE_STORE).imagePolicy),
        ...(flags.imagePolicy === undefined
          ? []
          : [{ of: 'this host', policy: flags.imagePolicy }]),
      ],
    });
  }),
});
container.register(LOG_FORWARDERS, {
  useFactory: once((c) => {
    const host = {
      hostname: c.resolve(FLAGS).hostname,
      syslogSocket: '/dev/log',
      journalSocket: '/run/systemd/journal/socket',
      datagramProgram: join(LIB_FOLDER, 'shoal-datagram'),
      random: systemRandom,
    };
    const log = c.resolve(LOG).with({ part: 'logs that are sent elsewhere' });
    let byHttp: Promise<HttpDestinations> | undefined;
    return new LogForwarders({
      destination: async (config) => {
        const { logDriver = '' } = config;
        if (!isHttpLogDriver(logDriver)) return destinationOf(config, host);
        byHttp ??= import('./containers/log-drivers/http/io/http-destinations.ts').then(
          ({ httpDestinations }) =>
            httpDestinations({
              ...host,
              addresses: cloudAddresses(process.env),
              env: process.env,
              home: homedir(),
              proxies: c.resolve(FLAGS).proxies,
              clock: systemClock,
              log,
            }),
        );
        return (await byHttp)(logDriver, config);
      },
      clock: systemClock,
      random: systemRandom,
      log,
    });
  }),
});
container.register(RUNTIME, {
  useFactory: once((c) => {
    const flags = c.resolve(FLAGS);
    return new ContainerdRuntime({
      client: c.resolve(CONTAINERD),
      stateDir: join(flags.stateDir, 'containers'),
      runDir: join(flags.runDir, 'containers'),
      cgroupParent: c.resolve(CGROUP_PARENT),
      runcRoot: join(flags.runDir, 'runc'),
      // For an external containerd, only the socket is known.
      ...(flags.containerd === '' ? { containerdState: join(flags.runDir, 'containerd') } : {}),
      loggerPath: flags.loggerPath,
      fileToolPath: FILE_TOOL,
      sharedFolders: [join(flags.stateDir, 'volumes')],
      volumes: c.resolve(MOUNTED_VOLUMES),
      defaults: flags.taskDefaults,
      logFollower: c.resolve(LOG_FORWARDERS),
      dockerRoot: flags.stateDir,
      bindSource: (bind) =>
        engineSocketSource(dockerFolderSource(bind, { own: flags.stateDir }), {
          own: flags.socket,
          kept: keptSocketPath(flags),
        }),
      shimGroup: shimGroups(
        (config) => config.labels[SERVICE_ID_LABEL] ?? STANDALONE_SHIMS,
        newId(systemRandom),
      ),
      clock: systemClock,
      log: c.resolve(LOG),
    });
  }),
});
container.register(FILES, {
  useFactory: once(
    (c) =>
      new ContainerFiles({
        runtime: c.resolve(RUNTIME),
        tool: new FileTool(FILE_TOOL),
        layers: new ContainerLayers(c.resolve(CONTAINERD)),
      }),
  ),
});
container.register(CONTEXTS, {
  useFactory: once(
    (c) =>
      new FetchedContexts({
        folder: join(c.resolve(FLAGS).stateDir, 'build', 'contexts'),
        tool: new FileTool(join(LIB_FOLDER, 'shoal-files')),
        download: (url, signal) => c.resolve(IMAGES).download(url, signal),
        proxies: c.resolve(FLAGS).proxies,
        clock: systemClock,
      }),
  ),
});
container.register(BUILDER, {
  useFactory: once((c) => {
    const flags = c.resolve(FLAGS);
    return openBuilder({
      client: c.resolve(CONTAINERD),
      images: c.resolve(IMAGES),
      packages: (image, name, signal) => c.resolve(PACKAGES).document(image, name, signal),
      gate: c.resolve(TRUST),
      networks: c.resolve(HOST_NETWORKS),
      stateDir: join(flags.stateDir, 'build'),
      runDir: join(flags.runDir, 'build'),
      toolPath: join(LIB_FOLDER, 'shoal-files'),
      loggerPath: flags.loggerPath,
      cgroupParent: c.resolve(CGROUP_PARENT),
      hostGateway: flags.hostGateway,
      proxies: flags.proxies,
      defaults: flags.taskDefaults,
      clock: systemClock,
      random: systemRandom,
      log: c.resolve(LOG).with({ part: 'builds' }),
    });
  }),
});
container.register(HOST_PORTS, { useFactory: once(() => new SocketPortHolder()) });
container.register(RULE_WATCH, {
  useFactory: once(
    (c) =>
      new RuleWatch({
        program: join(LIB_FOLDER, 'shoal-rule-watch'),
        clock: systemClock,
        log: c.resolve(LOG).with({ part: 'firewalls' }),
      }),
  ),
});
container.register(CLUSTER_LINKS, {
  useFactory: once(
    (c) =>
      new ClusterLinks({
        clock: systemClock,
        random: systemRandom,
        log: c.resolve(LOG).with({ part: 'networks of the cluster' }),
      }),
  ),
});
container.register(CONTAINER_NAMES, {
  useFactory: once((c) => {
    const links = c.resolve(CLUSTER_LINKS);
    return new ContainerNames((containerId, question) => links.lookup(containerId, question));
  }),
});
container.register(HOST_NETWORKS, {
  useFactory: once((c) => {
    const links = c.resolve(CLUSTER_LINKS);
    const own = new LinuxHostNetworks({
      clock: systemClock,
      random: systemRandom,
      log: c.resolve(LOG).with({ part: 'networks of this host' }),
      settings: c.resolve(FLAGS).networks,
      overlaySubnets: () =>
        c
          .resolve(MEMBERSHIP)
          .networks()
          .flatMap(({ ipam }) => ipam.map(({ subnet }) => subnet)),
      forwarding: new HostForwarding(c.resolve(FLAGS).forwarding, c.resolve(FLAGS).runDir),
      ports: c.resolve(HOST_PORTS),
      rules: c.resolve(RULE_WATCH),
      definitionFile: join(c.resolve(FLAGS).stateDir, 'networks.json'),
      names: c.resolve(CONTAINER_NAMES),
      onChange: (change) => c.resolve(EVENTS).publish(networkEvent(change)),
    });
    return new ContainerNetworks({
      own,
      links,
      onChange: (action, { networkId: id, networkName: name }, containerId) => {
        const network = { id, name, driver: 'overlay' } as const;
        c.resolve(EVENTS).publish(networkEvent({ action, network, containerId }));
      },
    });
  }),
});
container.register(CONNECTIONS, {
  useFactory: once(
    (c) =>
      new HostConnections({
        runtime: c.resolve(RUNTIME),
        networks: c.resolve(HOST_NETWORKS),
        host: async () => ({
          gateway: c.resolve(FLAGS).hostGateway,
          ...(await hostNameFiles()),
        }),
        events: c.resolve(EVENTS),
      }),
  ),
});
container.register(LIFECYCLE, {
  useFactory: once(
    (c) =>
      new Lifecycle({
        runtime: eventedRuntime(c.resolve(RUNTIME), c.resolve(EVENTS)),
        connections: c.resolve(CONNECTIONS),
        health: c.resolve(HEALTH),
        events: c.resolve(EVENTS),
        remove: (id) => c.resolve(STANDALONE).remove(id, { force: false, volumes: true }),
        clock: systemClock,
        log: c.resolve(LOG),
      }),
  ),
});
container.register(VOLUME_CLAIMS, { useFactory: once(() => new VolumeClaims()) });
container.register(STANDALONE, {
  useFactory: once((c) => {
    // Read these once. Reading them per container would get slower as each running container adds mounts.
    const facts = { limits: limitFacts(cgroupMounts()), confinement: hostConfinement() };
    return new StandaloneContainers({
      runtime: c.resolve(RUNTIME),
      lifecycle: c.resolve(LIFECYCLE),
      images: c.resolve(IMAGES),
      gate: c.resolve(TRUST),
      volumes: c.resolve(VOLUMES),
      volumeClaims: c.resolve(VOLUME_CLAIMS),
      networks: c.resolve(HOST_NETWORKS),
      halfDone: new HalfDoneFiles(join(c.resolve(FLAGS).stateDir, 'standalone', 'half-done')),
      events: c.resolve(EVENTS),
      host: async () => ({
        hostname: c.resolve(FLAGS).hostname,
        gateway: c.resolve(FLAGS).hostGateway,
        defaults: c.resolve(FLAGS).taskDefaults,
        ...facts,
        ociRuntime: c.resolve(RUNTIME).ociRuntime,
        ...(await hostNameFiles()),
      }),
      clock: systemClock,
      random: systemRandom,
      log: c.resolve(LOG),
    });
  }),
});
container.register(TASK_SERVER, {
  useFactory: once((c) => new TaskServer(c.resolve(LOG).with({ part: 'calls of managers' }))),
});
container.register(MEMBERSHIP, {
  useFactory: once((c) => {
    const flags = c.resolve(FLAGS);
    return new NodeMembership({
      store: c.resolve(NODE_STORE),
      clock: systemClock,
      log: c.resolve(LOG),
      hostname: flags.hostname,
      advertiseAddress: flags.advertiseAddress,
      interfaces: hostInterfaces,
      describe: () => describeBy(flags, ''),
      found: (validityMs) => foundCluster(systemRandom, systemClock.now(), validityMs),
      refound: (root, validityMs) =>
        refoundCluster(root, systemRandom, systemClock.now(), validityMs),
      enroll,
      endManager: () => endLeftManager(flags),
      endTasks: (record) => endTasks(hostParts(), record),
      startSide: (record, identity, mode) => {
        const parts = {
          ...hostParts(),
          store: c.resolve(NODE_STORE),
          managerProgram: MANAGER_PROGRAM,
          managerSocket: managerSocket(flags),
          managerPidFile: managerPidFile(flags),
          signatures: (digest: string) => c.resolve(TRUST).kept(digest),
          managerConnections: {
            protocol: TASKS_PROTOCOL,
            accept: (socket: TLSSocket) => c.resolve(TASK_SERVER).accept(socket),
          },
          dismissed: () => c.resolve(MEMBERSHIP).dismissed(),
        };
        return startSide(parts, record, identity, mode);
      },
    });
  }),
});

function registryOptions(flags: AgentFlags): RegistryOptions {
  return {
    insecure: flags.insecureRegistries,
    mirrors: { 'docker.io': flags.registryMirrors },
    proxies: flags.proxies,
    certificates: ['/etc/shoal/certs.d', '/etc/docker/certs.d'],
    credentials: (host) => hostCredentials(host, flags.credentialHelpers),
  };
}

/**
 * Returns the path of the socket for containers that bind-mount the Engine API socket. It survives a restart of shoald.
 */
export function keptSocketPath(flags: AgentFlags): string {
  return join(flags.runDir, 'docker.sock');
}

export function containerdSocket(flags: AgentFlags): string {
  return flags.containerd || join(flags.runDir, 'containerd.sock');
}

function managerPidFile(flags: AgentFlags): string {
  return join(flags.runDir, 'manager.pid');
}

export function managerSocket(flags: AgentFlags): string {
  return join(flags.runDir, 'manager.sock');
}

/** Stops a manager process that a previous shoald left running, if there is one. */
export function endLeftManager(flags: AgentFlags): Promise<void> {
  const left = { name: 'shoal-manager', argv: ['false'] as const, pidFile: managerPidFile(flags) };
  return new Supervisor(left, systemClock, container.resolve(LOG)).stop(STOP_MANAGER_MS);
}

/** Returns the host components that are needed to start or end a membership. */
function hostParts(): HostParts {
  return {
    flags: container.resolve(FLAGS),
    runtime: container.resolve(RUNTIME),
    images: container.resolve(IMAGES),
    gate: container.resolve(TRUST),
    volumes: container.resolve(VOLUMES),
    volumeClaims: container.resolve(VOLUME_CLAIMS),
    events: container.resolve(EVENTS),
    disk: container.resolve(DISK),
    health: container.resolve(HEALTH),
    networks: container.resolve(HOST_NETWORKS),
    containerNames: container.resolve(CONTAINER_NAMES),
    guests: container.resolve(CLUSTER_LINKS),
    ports: container.resolve(HOST_PORTS),
    rules: container.resolve(RULE_WATCH),
    log: container.resolve(LOG),
  };
}
