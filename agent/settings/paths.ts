import { join } from 'node:path';
import type { AgentFlags } from './flags.ts';

export type HostPaths = ReturnType<typeof hostPaths>;

/**
 * Returns the files and directories that shoald's subsystems use. `libDir` contains the compiled C programs. The paths
 * must not change between versions, because an upgraded shoald adopts the state and the processes of the previous one.
 */
export function hostPaths(
  flags: Pick<AgentFlags, 'stateDir' | 'runDir' | 'socket' | 'containerd'>,
  libDir: string,
) {
  const state = (...names: string[]) => join(flags.stateDir, ...names);
  const run = (name: string) => join(flags.runDir, name);
  return {
    // The state directory survives a reboot.
    stateDir: flags.stateDir,
    accessLog: state('access-log'),
    buildChunks: state('build', 'chunks'),
    buildContexts: state('build', 'contexts'),
    buildHistory: state('build', 'history'),
    buildState: state('build'),
    containerdLog: state('containerd.log'),
    containerdRoot: state('containerd'),
    containerState: state('containers'),
    doctorState: state('doctor'),
    gitState: state('git'),
    csiState: state('csi'),
    replicatedState: state('replicated'),
    imageUses: state('image-uses.json'),
    keptContexts: state('build', 'kept-contexts'),
    networkDefinitions: state('networks.json'),
    pendingOperations: state('standalone', 'half-done'),
    pluginContainers: state('plugin-containers'),
    plugins: state('plugins'),
    serviceUsage: state('service-usage.json'),
    usedStorage: state('used-storage.json'),
    writtenVolumes: state('written-volumes.json'),
    usageHistory: state('usage-history.json'),
    shippedBlobs: state('shipped'),
    signatures: state('signatures'),
    taskLogs: state('containers', 'task-logs'),
    upgrade: state('upgrade'),
    volumes: state('volumes'),

    // The run directory survives a restart of shoald, but not a reboot.
    runDir: flags.runDir,
    addressRun: run('addresses'),
    buildRun: run('build'),
    containerdPidFile: run('containerd.pid'),
    containerdRun: run('containerd'),
    containerdSocket: flags.containerd || run('containerd.sock'),
    containerRun: run('containers'),
    doctorRun: run('doctor'),
    gitRun: run('git'),
    drbdHandler: run('drbd-handler'),
    csiRun: run('csi'),
    keptContextsMarker: run('kept-contexts-valid'),
    lastContact: run('last-contact'),
    localDnsKeeper: run('local-dns.pid'),
    managerPidFile: run('manager.pid'),
    managerSocket: run('manager.sock'),
    overlayDnsKeeper: run('overlay-dns.pid'),
    packageMounts: run('packages'),
    pluginRun: run('plugins'),
    pluginVolumeMounts: run('plugin-volumes'),
    proxyLog: run('proxy/proxy.log'),
    proxyProbeSocket: run('proxy/sockets/probe'),
    proxyRun: run('proxy'),
    replicatedRun: run('replicated'),
    runcRoot: run('runc'),
    shippedFiles: run('shipped'),
    volumeMounts: run('volumes'),
    pausedForBackup: run('paused-for-backup'),

    apiSocket: flags.socket,
    /** The Engine API socket for containers that bind-mount it. It stays open while shoald restarts. */
    keptSocket: run('docker.sock'),

    // Paths of the helper binaries.
    addressProgram: join(libDir, 'shoal-address'),
    datagramProgram: join(libDir, 'shoal-datagram'),
    drbdHelper: join(libDir, 'shoal-drbd'),
    fileTool: join(libDir, 'shoal-files'),
    logger: join(libDir, 'shoal-logger'),
    portLinkProgram: join(libDir, 'shoal-port-link'),
    proxyLauncher: join(libDir, 'shoal-proxy'),
    responderProgram: join(libDir, 'shoal-responder'),
    ruleWatchProgram: join(libDir, 'shoal-rule-watch'),
    secretEnvProgram: join(libDir, 'shoal-secret-env'),
    watchdogProgram: join(libDir, 'shoal-watchdog'),
  } as const;
}
