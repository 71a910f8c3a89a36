import { DamagedFileError, ifDamaged } from '../shared/io/state-file.ts';
import { prepareStateDirectory } from './cluster/node/io/state-directory.ts';
import 'reflect-metadata'; // tsyringe does not load without it
import { mkdirSync } from 'node:fs';
import { homedir, hostname as osHostname } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { container } from 'tsyringe';
import { aborted } from '../shared/abort.ts';
import { type Caller, SOCKET_CALLER } from '../shared/access/caller.ts';
import { messageOf, ShoalError } from '../shared/errors.ts';
import { lockFolder } from '../shared/io/folder-lock.ts';
import { trimWhenIdle } from '../shared/io/idle-trim.ts';
import { LIB_FOLDER } from '../shared/io/lib-folder.ts';
import { processMetrics } from '../shared/io/process-metrics.ts';
import { systemClock, systemRandom } from '../shared/io/system.ts';
import { SHOAL_VERSION } from '../shared/version.ts';
import { identifyBy } from './api/access/identify.ts';
import { ManagerAccess } from './api/access/io/manager-access.ts';
import { BuildkitDoor } from './api/buildkit/io/door.ts';
import { KeptFolders } from './api/buildkit/io/kept-folders.ts';
import { openSessionInputs } from './api/buildkit/io/open-session-inputs.ts';
import { withKeptContexts } from './api/buildkit/kept-contexts.ts';
import { Sessions } from './api/buildkit/sessions.ts';
import { openHostDashboard } from './api/dashboard/io/of-host.ts';
import { examineHost } from './api/doctor/io/examine.ts';
import { ControlAccess } from './api/engine/control-access.ts';
import type { EngineDeps } from './api/engine/deps.ts';
import { engineDispatch } from './api/engine/dispatch.ts';
import { imageUsers } from './api/engine/image-users.ts';
import { managerControl } from './api/engine/io/control-client.ts';
import { hostFacts } from './api/engine/io/host-facts.ts';
import { openKeptSocket } from './api/engine/io/kept-socket.ts';
import { serveMetrics } from './api/engine/io/metrics-server.ts';
import { processTable } from './api/engine/io/process-table.ts';
import { waitForWritableDisk } from './api/engine/io/read-only-start.ts';
import { EngineServer } from './api/engine/io/server.ts';
import { checkTcpHosts } from './api/engine/io/tcp-listeners.ts';
import { engineRoutes } from './api/engine/routes/all.ts';
import { metricsRoutes } from './api/engine/routes/metrics.ts';
import { RemoteTaskHosts } from './api/relay/io/task-hosts.ts';
import { relayedRoutes } from './api/relay/relayed-routes.ts';
import { taskRoutes } from './api/relay/task-routes.ts';
import { volumeRoutes, volumeRoutesOfNodes } from './api/relay/volume-routes.ts';
import { cpuDemandMs } from './cluster/node/io/cpu-demand.ts';
import { preflight } from './cluster/node/io/preflight.ts';
import { StartLimit } from './cluster/node/start-limit.ts';
import { nodeLocalAttachment } from './cluster/task/wiring.ts';
import { publishContainerLives } from './containers/events/container-events.ts';
import { cdiDeviceNames } from './containers/runtime/cdi.ts';
import { containersParent, inContainersScope } from './containers/runtime/containers-scope.ts';
import { cgroupMounts } from './containers/runtime/io/cgroup-files.ts';
import { hostConfinement } from './containers/runtime/io/confinement.ts';
import {
  accepts,
  containerdCommand,
  waitReady,
} from './containers/runtime/io/containerd-daemon.ts';
import { readCdiSpecs } from './containers/runtime/io/devices.ts';
import { hostLimits } from './containers/runtime/io/host.ts';
import { linkToPort } from './containers/runtime/io/port-link.ts';
import { hasSystemd, isGoingDown } from './containers/runtime/io/systemd.ts';
import { checkTakeover } from './containers/runtime/io/takeover.ts';
import { VolumeArchives } from './containers/volume/io/volume-archives.ts';
import { FileTool } from './host/file-tool/io/file-tool.ts';
import { proxiesOfEnvironment } from './host/http/proxy.ts';
import { textOf } from './host/process/io/processes.ts';
import { Supervisor } from './host/process/io/supervisor.ts';
import { ImageCollector } from './image/collector.ts';
import { lastUsesFile } from './image/io/last-uses-file.ts';
import { releaseAbandonedLeases } from './image/io/leases.ts';
import { useHostRoots } from './image/io/trust.ts';
import { hostRoutes } from './network/host-routes/io/host-routes.ts';
import { isForwarding } from './network/kernel/io/forwarding.ts';
import {
  BUILDER,
  CGROUP_PARENT,
  CLUSTER_LINKS,
  CONNECTIONS,
  CONTAINERD,
  CONTAINERD_NAMESPACE,
  CONTEXTS,
  containerdSocket,
  DISK,
  EVENTS,
  endLeftManager,
  FILE_TOOL,
  FILES,
  FLAGS,
  HEALTH,
  HOST_NETWORKS,
  IMAGES,
  keptSocketPath,
  LIFECYCLE,
  LOG,
  LOG_FORWARDERS,
  MEMBERSHIP,
  MOUNTED_VOLUMES,
  managerSocket,
  NODE_STORE,
  PACKAGES,
  RULE_WATCH,
  RUNTIME,
  STANDALONE,
  TASK_SERVER,
  TRUST,
  VOLUME_CLAIMS,
  VOLUMES,
} from './parts.ts';
import { flagErrorText } from './settings/flag-error.ts';
import { type AgentFlags, agentFlags } from './settings/flags.ts';
import type { HostConfig } from './settings/host-config.ts';
import { readHostConfig } from './settings/io/host-config-file.ts';
import type { RawFlags } from './settings/raw-flags.ts';
import { plainHostWarnings, tcpHostUrl } from './settings/tcp-host.ts';
import { FLAG_NAMES, FLAG_OPTIONS, USAGE } from './settings/usage.ts';

/** Parses the command line. Throws `invalid-argument` with a one-line message about the correct usage. */
function parseFlags() {
  try {
    return parseArgs({ options: FLAG_OPTIONS }).values;
  } catch (error) {
    const text = flagErrorText(error, FLAG_NAMES);
    if (text === undefined) throw error;
    throw new ShoalError('invalid-argument', `${text} (see shoald --help)`, { cause: error });
  }
}

/**
 * Reads the settings. The command line takes precedence over the configuration file, and the file over the environment.
 */
async function readFlags(
  values: RawFlags,
): Promise<{ flags: AgentFlags; config: HostConfig; path: string }> {
  const named = values['config-file'];
  const { path, ...config } = await readHostConfig(typeof named === 'string' ? named : undefined);
  const defaults = {
    hostname: osHostname(),
    loggerPath: join(LIB_FOLDER, 'shoal-logger'),
    proxies: proxiesOfEnvironment(process.env),
    certificatesDir:
      process.env.DOCKER_CERT_PATH || process.env.DOCKER_CONFIG || join(homedir(), '.docker'),
  };
  return { flags: agentFlags(values, defaults, config, path), config, path };
}

/**
 * Locks the state and run directories. Call this before using them, because a second shoald would take over the first
 * one's containers.
 */
function lockFolders({ stateDir, runDir }: AgentFlags): () => void {
  const unlocks: (() => void)[] = [];
  const unlock = () => {
    for (const each of unlocks) each();
  };
  try {
    for (const folder of new Set([stateDir, runDir])) {
      mkdirSync(folder, { recursive: true });
      unlocks.push(lockFolder(folder, `another shoald uses ${folder}: stop it first`));
    }
  } catch (error) {
    unlock();
    throw error;
  }
  return unlock;
}

async function main(): Promise<void> {
  const values = parseFlags();
  if (values.help || values.version) {
    process.stdout.write(values.help ? USAGE : `shoald ${SHOAL_VERSION}\n`);
    return;
  }
  useHostRoots(process.env);
  const { flags, config, path } = await readFlags(values);
  await preflight(flags);
  const unlock = lockFolders(flags);
  container.register(FLAGS, { useValue: flags });
  const log = container.resolve(LOG);
  if (path !== '') log.info('settings of this host are read', { path });
  if (config.ignored.length > 0) {
    log.warn('keys without effect', { path, keys: config.ignored.join(', ') });
  }
  // Check this early too, so that nothing is started if a port or certificate is unusable.
  await checkTcpHosts(flags.tcpHosts, log);
  const plainHosts = plainHostWarnings(flags.tcpHosts);
  for (const warning of plainHosts) log.warn(warning);
  const stop = new AbortController();
  for (const name of ['SIGTERM', 'SIGINT'] as const)
    process.once(name, () => stop.abort(new Error(name)));

  await using cleanup = new AsyncDisposableStack();
  cleanup.defer(unlock);
  await prepareStateDirectory(flags.stateDir, log);
  const cgroups = cgroupMounts();
  const inScope = flags.cgroupParent === '' && cgroups.version === 2 && hasSystemd();
  let containerdPid = () => 0; // The PID stays 0 for an external containerd.
  container.register(CGROUP_PARENT, {
    // Evaluate this for each new container, because containerd may have restarted in another cgroup.
    useValue: () =>
      flags.cgroupParent || containersParent(textOf(`/proc/${containerdPid()}/cgroup`)),
  });
  const isServed = await accepts(containerdSocket(flags));
  const disk = container.resolve(DISK);
  if (!isServed) {
    await waitForWritableDisk(
      { disk, socketPath: flags.socket, clock: systemClock, log },
      stop.signal,
    );
  }
  disk.ensureHeadroom();
  if (!isServed) container.resolve(RUNTIME).beginWithoutContainerd();
  if (flags.containerd === '') {
    const state = join(flags.runDir, 'containerd');
    const root = join(flags.stateDir, 'containerd');
    const paths = { root, state, address: containerdSocket(flags) };
    const { argv, env } = containerdCommand(paths, flags.loggerPath);
    const check = () => checkTakeover(state, env.PATH);
    // Check this once up front too, so that shoald fails immediately with the reason.
    if (!isServed) await check();
    const supervisor = new Supervisor(
      {
        name: 'containerd',
        argv: inScope ? inContainersScope(argv) : argv,
        env,
        pidFile: join(flags.runDir, 'containerd.pid'),
        logFile: join(flags.stateDir, 'containerd.log'),
        check,
      },
      systemClock,
      log,
    );
    supervisor.start();
    containerdPid = () => supervisor.pid;
    // Leave containerd running, because containers must outlive this process.
    cleanup.defer(() => supervisor.release());
  }
  const limit = new StartLimit(
    systemClock,
    () => cpuDemandMs(process.pid) + cpuDemandMs(containerdPid()),
  );
  const starting = AbortSignal.any([stop.signal, limit.signal]);
  const containerdVersion = await waitReady(containerdSocket(flags), starting);
  const runtime = container.resolve(RUNTIME);
  await runtime.open(starting);
  limit.end();
  // Open this before the first task, which may bind-mount it. Without it, containers get the daemon's own socket, which
  // stops working at the next restart.
  const keptSocket = await openKeptSocket(keptSocketPath(flags), {
    place: (argv) => (inScope ? inContainersScope(argv) : argv),
  }).catch((error: unknown) => {
    log.warn('cannot keep a socket for containers', { error: messageOf(error) });
    return undefined;
  });
  cleanup.defer(async () => {
    const isLast = await isGoingDown();
    await container.resolve(LOG_FORWARDERS).close();
    await runtime.close();
    if (!isLast) return;
    log.info('the machine goes down: containers are stopped');
    await runtime.endAll();
  });

  const events = container.resolve(EVENTS);
  // Runs a background loop that is stopped on shutdown, including when a later startup step fails.
  const inBackground = (loop: Promise<void>, failure: string) => {
    const over = loop.catch((error) => {
      if (!stop.signal.aborted) log.error(failure, { error: messageOf(error) });
    });
    cleanup.defer(() => {
      stop.abort(new Error('shoald ends'));
      return over;
    });
  };
  inBackground(disk.run(stop.signal), 'cannot monitor the state disk');
  inBackground(
    releaseAbandonedLeases(container.resolve(CONTAINERD)),
    'cannot release the space of interrupted pulls and loads',
  );
  inBackground(publishContainerLives({ runtime, events }, stop.signal), 'events of containers end');
  const mounts = container.resolve(MOUNTED_VOLUMES);
  inBackground(mounts.follow(runtime.events(stop.signal)), 'volumes stay mounted');
  const networks = container.resolve(HOST_NETWORKS);
  cleanup.defer(() => container.resolve(RULE_WATCH).close());
  const loaded = await container.resolve(NODE_STORE).load().catch(ifDamaged);
  const saved = loaded instanceof DamagedFileError ? undefined : loaded;
  if (saved?.identity !== undefined) container.resolve(CLUSTER_LINKS).expect();
  // Continue after a failure. The networks are repaired within a minute, and a host without its daemon would be worse.
  await container
    .resolve(CONNECTIONS)
    .adopt(nodeLocalAttachment)
    .catch((error: unknown) => {
      log.error('networks of this host are not as they should be', { error: messageOf(error) });
    });
  cleanup.defer(() => networks.close());
  const standalone = container.resolve(STANDALONE);
  const lifecycle = container.resolve(LIFECYCLE);
  await standalone.open();
  inBackground(standalone.follow(stop.signal), 'half-made containers are not removed any more');
  inBackground(lifecycle.follow(stop.signal), 'ends of containers are not seen any more');
  cleanup.defer(() => lifecycle.close());
  await lifecycle.open(!isServed);
  const membership = container.resolve(MEMBERSHIP);
  if (loaded instanceof DamagedFileError) membership.damaged(loaded.message);
  else if (saved?.identity !== undefined) await membership.resume(saved.record, saved.identity);
  else if (saved !== undefined) {
    // Stop a manager that outlived the previous shoald, because it still has the unlock key in memory.
    await endLeftManager(flags);
    membership.lock(saved.record);
    log.warn('this node is locked: unlock it with docker swarm unlock');
  }
  cleanup.defer(() => membership.close());
  if (flags.imageGarbage !== undefined) {
    const collector = new ImageCollector({
      images: container.resolve(IMAGES),
      settings: flags.imageGarbage,
      users: () => imageUsers(runtime),
      lastUsedAtMs: (id) => container.resolve(IMAGES).lastUsedAtMs(id),
      wanted: () => membership.side?.taskImages() ?? [],
      file: lastUsesFile(join(flags.stateDir, 'image-uses.json')),
      clock: systemClock,
      log: log.with({ part: 'unused images' }),
    });
    inBackground(collector.run(stop.signal), 'unused images are left');
  }

  const control = managerControl(managerSocket(flags));
  const contexts = container.resolve(CONTEXTS);
  inBackground(contexts.open(), 'what earlier builds left cannot be removed');
  const sessions = new Sessions(systemClock);
  const builder = container.resolve(BUILDER);
  const keptFolders = new KeptFolders(
    join(flags.stateDir, 'build', 'kept-contexts'),
    systemClock,
    join(flags.runDir, 'kept-contexts-valid'),
  );
  inBackground(keptFolders.sweep(), 'contexts of earlier builds cannot be removed');
  cleanup.defer(() => builder.close());
  inBackground(builder.begin(), 'commands of earlier builds may still run');
  const volumeArchives = new VolumeArchives({
    directory: join(flags.stateDir, 'volumes'),
    volumes: container.resolve(VOLUMES),
    tool: new FileTool(FILE_TOOL),
  });
  inBackground(volumeArchives.sweep(), 'what a restore of a volume left cannot be removed');
  const access = new ControlAccess(membership, control.by);
  const people = new ManagerAccess({
    socketPath: managerSocket(flags),
    isManager: () => membership.standing().isManager,
    hostUsers: () => container.resolve(NODE_STORE).hostUsers,
  });
  cleanup.defer(() => people.close());
  const deps: EngineDeps = {
    membership,
    builder: withKeptContexts(builder, keptFolders),
    access,
    people: (caller) => people.by(caller),
    images: container.resolve(IMAGES),
    packages: container.resolve(PACKAGES),
    trust: container.resolve(TRUST),
    runtime,
    linkToPort: (pid, port) => linkToPort(join(LIB_FOLDER, 'shoal-port-link'), pid, port),
    standalone,
    lifecycle,
    volumes: container.resolve(VOLUMES),
    volumeArchives,
    volumeClaims: container.resolve(VOLUME_CLAIMS),
    files: container.resolve(FILES),
    networks,
    health: container.resolve(HEALTH),
    contexts,
    events,
    disk,
    host: await hostFacts({
      hostname: flags.hostname,
      stateDirectory: flags.stateDir,
      containerd: { address: containerdSocket(flags), namespace: CONTAINERD_NAMESPACE },
      labels: Object.entries(flags.labels).map(([key, value]) => `${key}=${value}`),
      genericResources: flags.genericResources,
      registries: {
        insecure: flags.insecureRegistries,
        mirrors: flags.registryMirrors,
        proxies: flags.proxies,
      },
      confinement: {
        ...hostConfinement(),
        noNewPrivileges: flags.taskDefaults.noNewPrivileges ?? false,
      },
      logDriver: flags.taskDefaults.logDriver,
      forwardsIpv4: flags.forwarding.enable || (await isForwarding('ip')),
      containerdVersion,
      ociRuntime: runtime.ociRuntime,
      shoalVersion: SHOAL_VERSION,
      cgroupVersion: cgroups.version,
      limits: hostLimits(cgroups),
      warnings: plainHosts,
    }),
    processes: processTable(),
    ownMetrics: () => processMetrics('shoald'),
    cdiDevices: () => cdiDeviceNames(readCdiSpecs(log)),
    sessions,
    hostRoutes: async () => ({ ...(await hostRoutes()), hostname: flags.hostname }),
    examine: (signal) =>
      examineHost(
        {
          stateDir: flags.stateDir,
          membership,
          networks,
          forwarding: flags.forwarding,
          dnsServers: flags.taskDefaults.nameservers,
          hostRoutes: async () => ({ ...(await hostRoutes()), hostname: flags.hostname }),
          inboundProblem: (within) => membership.side?.inboundProblem(within),
          objects: async (within) => {
            const control = access.controlIfManager(SOCKET_CALLER);
            return (
              control && {
                nodes: (await control.list('node', {}, within)).objects,
                networks: (await control.list('network', {}, within)).objects,
              }
            );
          },
          identity: async () => (await container.resolve(NODE_STORE).load())?.identity,
          clock: systemClock,
        },
        signal,
      ),
    sessionInputs: openSessionInputs({
      contexts,
      folders: keptFolders,
      runDir: join(flags.runDir, 'build'),
      clock: systemClock,
      log,
    }),
    clock: systemClock,
    random: systemRandom,
    log,
  };
  const routes = engineRoutes(deps);
  const taskServer = container.resolve(TASK_SERVER);
  taskServer.open(engineDispatch([...taskRoutes(routes, runtime), ...volumeRoutes(routes)]));
  cleanup.defer(() => taskServer.close());
  const relay = {
    control: (caller: Caller) => access.controlIfManager(caller),
    hosts: new RemoteTaskHosts(() => membership.side?.identity),
    nodeId: () => membership.standing().nodeId,
  };
  const api = engineDispatch([
    ...relayedRoutes(routes, { ...relay, runtime, log }),
    ...volumeRoutesOfNodes(routes, relay),
  ]);
  const server = new EngineServer(api, {
    socketPath: flags.socket,
    keptSocket,
    tcpHosts: flags.tcpHosts,
    identify: identifyBy(people, () => container.resolve(NODE_STORE).hostUsers, systemClock),
    http2: new BuildkitDoor({
      deps,
      tool: new FileTool(FILE_TOOL),
      historyDir: join(flags.stateDir, 'build', 'history'),
      hostGateway: flags.hostGateway,
    }),
    log,
  });
  cleanup.defer(() => server.close());
  await server.listen();
  if (flags.metricsAddress !== undefined) {
    const dispatch = engineDispatch(metricsRoutes(deps));
    cleanup.defer(await serveMetrics(dispatch, flags.metricsAddress, log));
  }
  if (flags.dashboard !== undefined) {
    const dashboard = await openHostDashboard(flags.dashboard, {
      api,
      authenticator: people,
      membership,
      control: () => control.by(SOCKET_CALLER),
      hostname: flags.hostname,
      clock: systemClock,
      log,
    });
    cleanup.defer(() => dashboard.close());
  }
  trimWhenIdle(() => builder.isAtWork);
  log.info('shoald is up', {
    socket: flags.socket,
    hosts: flags.tcpHosts.map(tcpHostUrl).join(', ') || undefined,
    version: SHOAL_VERSION,
  });
  await aborted(stop.signal);
  log.info('shoald stops');
}

try {
  await main();
  process.exit(0);
} catch (error) {
  process.stderr.write(`shoald: ${messageOf(error)}\n`);
  process.exit(1);
}
