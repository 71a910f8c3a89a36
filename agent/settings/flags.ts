import type { PressureSettings } from '../../shared/disk/pressure.ts';
import { messageOf, ShoalError } from '../../shared/errors.ts';
import type { GenericResource } from '../../shared/gen/shoal/v1/objects.ts';
import { PLAN_KINDS, type PlanKind } from '../../shared/maintenance/plan.ts';
import type { ProxySettings } from '../../shared/model/network/http-proxy.ts';
import {
  DEFAULT_COPIES_DIRECTORY,
  type StoreSettings,
} from '../../shared/model/volume/backing-store.ts';
import { IMAGE_PORT, RAFT_PORT } from '../../shared/process/manager-start.ts';
import { NO_TASK_DEFAULTS, type TaskDefaults } from '../containers/common/task-defaults.ts';
import { OCI_RUNTIMES, type OciRuntimeName } from '../containers/runtime/options.ts';
import type { CredentialHelper } from '../image/credentials.ts';
import type { GarbageSettings } from '../image/garbage.ts';
import type { ImagePolicy } from '../image/trust/policy.ts';
import { type NetworkSettings, NO_NETWORK_SETTINGS } from '../network/bridge/definitions.ts';
import type { ForwardingSettings } from '../network/kernel/forwarding.ts';
import { parseGenericResources } from './generic-resources.ts';
import { type HostConfig, NO_HOST_CONFIG } from './host-config.ts';
import type { RawFlags } from './raw-flags.ts';
import { parseTcpAddress, parseTcpHost, type TcpAddress, type TcpHost } from './tcp-host.ts';

/** The validated settings of shoald. Paths are absolute. */
export type AgentFlags = Readonly<{
  stateDir: string;
  runDir: string;
  /** Unix socket of the Engine API. */
  socket: string;
  /** Additional TCP addresses for the Engine API. */
  tcpHosts: readonly TcpHost[];
  /** Address that serves metrics over plain HTTP. Undefined disables it. */
  metricsAddress: TcpAddress | undefined;
  /** Program that a manager runs to provision hosts for node autoscaling. Empty if there is none. */
  hostProgram: string;
  /** Program that the leader runs to change the TXT records of DNS-01 challenges. Empty if there is none. */
  acmeDnsProgram: string;
  /** Program that the leader runs to route a floating address to a node. Empty if there is none. */
  addressProgram: string;
  /** The LVM volume group or the directory that stores copies of replicated volumes. At most one is not empty. */
  replication: StoreSettings;
  /** The watchdog device that resets this host if it cannot fence a CSI volume. Empty if there is none. */
  watchdogDevice: string;
  /** The kinds of maintenance plan that this host follows. */
  maintenance: readonly PlanKind[];
  /** Address that serves the dashboard over HTTPS. Undefined disables it. */
  dashboard: DashboardAddress | undefined;
  hostname: string;
  /** If empty, the host's only address is used. */
  advertiseAddress: string;
  /** Port for sharing images between nodes. 0 disables it. */
  imagePort: number;
  /** Port for Raft, if this host is a manager. */
  raftPort: number;
  /** Parent cgroup of containers, relative to each hierarchy. If empty, `containersParent` chooses it. */
  cgroupParent: string;
  ociRuntime: OciRuntimeName;
  /** Socket of an external containerd. If empty, shoald starts a private one. */
  containerd: string;
  /** Registries that use plain HTTP, as host:port or as subnets. Loopback registries do not need to be listed. */
  insecureRegistries: readonly string[];
  /** Mirrors that are tried before Docker Hub. */
  registryMirrors: readonly string[];
  credentialHelpers: Readonly<Record<string, CredentialHelper>>;
  /** Proxies for registry requests. */
  proxies: ProxySettings;
  /** Maximum number of concurrent downloads across all pulls. If undefined, each pull has its own small limit. */
  maxDownloads: number | undefined;
  maxUploads: number | undefined;
  /** Image garbage collection settings. If undefined, images are only removed manually. */
  imageGarbage: GarbageSettings | undefined;
  diskPressure: PressureSettings | undefined;
  imagePolicy: ImagePolicy | undefined;
  taskDefaults: TaskDefaults;
  /** Settings for the networks of standalone containers. */
  networks: NetworkSettings;
  forwarding: ForwardingSettings;
  /** The address for `host-gateway`. If empty, the node's data path address is used. */
  hostGateway: string;
  labels: Readonly<Record<string, string>>;
  /** User-defined resources of this host that tasks can reserve. */
  genericResources: readonly GenericResource[];
  logLevel: 'debug' | 'info' | 'warn' | 'error';
}>;

export type DashboardAddress = TcpAddress &
  Readonly<{
    /** The dashboard's TLS certificate and key. If undefined, a certificate from the cluster's root CA is used. */
    files: Readonly<{ cert: string; key: string }> | undefined;
  }>;

export type FlagDefaults = Readonly<{
  hostname: string;
  proxies: ProxySettings;
  /** Default directory of ca.pem, cert.pem and key.pem, as in dockerd. */
  certificatesDir: string;
}>;

const LEVELS = ['debug', 'info', 'warn', 'error'] as const;

/**
 * Merges the command-line flags with those from the configuration file and validates them with `validateFlags`. An error
 * in a flag from the file includes its line number.
 */
export function agentFlags(
  given: RawFlags,
  defaults: FlagDefaults,
  config: HostConfig = NO_HOST_CONFIG,
  path = '',
): AgentFlags {
  const { flags: ofFile = {}, flagLines = {} } = config;
  const isGiven = (name: string) => given[name] !== undefined;
  const used = Object.entries(ofFile).filter(([name]) => !isGiven(name));
  try {
    return validateFlags({ ...given, ...Object.fromEntries(used) }, defaults, config);
  } catch (error) {
    const [, name = ''] = /^--([a-z-]+)/.exec(messageOf(error)) ?? [];
    if (isGiven(name) || flagLines[name] === undefined) throw error;
    const message = `${path}, line ${flagLines[name]}: ${messageOf(error).slice(2)}`;
    throw new ShoalError('invalid-argument', message, { cause: error });
  }
}

/**
 * Returns the command-line flags that override a different value of the same flag in the configuration file. For the
 * paths that the systemd unit sets, Docker's keys count too.
 */
export function overridingFlags(given: RawFlags, { flags, settings }: HostConfig) {
  const { stateDir, runDir, socket } = settings;
  const ofFile = { 'state-dir': stateDir, 'run-dir': runDir, socket, ...flags };
  const text = (value: unknown) => String(value).replace(/(?<=.)\/+$/, '');
  return Object.entries(ofFile)
    .filter(([name, value]) => value !== undefined && given[name] !== undefined)
    .map(([name, value]) => ({ flag: `--${name}`, used: text(given[name]), ignored: text(value) }))
    .filter(({ used, ignored }) => used !== ignored);
}

/**
 * Validates the flags. Each flag replaces the matching key in daemon.json. Lists are not merged, so that the effective
 * value is visible in one place. Throws `invalid-argument` with the name of the flag.
 */
function validateFlags(
  raw: RawFlags,
  defaults: FlagDefaults,
  { settings }: HostConfig,
): AgentFlags {
  const text = (name: string, fallback: string) => {
    const value = raw[name];
    return typeof value === 'string' && value !== '' ? value : fallback;
  };
  const path = (name: string, fallback: string) => {
    const value = text(name, fallback);
    if (value !== '' && !value.startsWith('/')) throw invalidFlag(name, value, 'an absolute path');
    return value.length > 1 ? value.replace(/\/+$/, '') : value;
  };
  const list = (name: string, fallback: readonly string[] = []) => {
    const value = raw[name];
    return Array.isArray(value) ? (value as readonly string[]) : fallback;
  };
  const level = text('log-level', settings.logLevel ?? 'info');
  const logLevel = LEVELS.find((known) => known === level);
  if (logLevel === undefined) throw invalidFlag('log-level', level, LEVELS.join(', '));
  const runtime = text('default-runtime', settings.ociRuntime ?? 'crun');
  const ociRuntime = OCI_RUNTIMES.find((known) => known === runtime);
  if (ociRuntime === undefined)
    throw invalidFlag('default-runtime', runtime, OCI_RUNTIMES.join(' or '));
  const ipForward = text('ip-forward', String(settings.ipForward ?? true));
  if (!['true', 'false'].includes(ipForward))
    throw invalidFlag('ip-forward', ipForward, 'true or false');
  const runDir = path('run-dir', settings.runDir ?? '/run/shoal');
  const cgroupParent = path('cgroup-parent', '');
  if (cgroupParent === '/')
    throw invalidFlag('cgroup-parent', cgroupParent, 'a cgroup other than the root cgroup');
  const hosts = list('host');
  const unixHost = onlySocket(hosts, path('socket', ''));
  const isTls = raw.tlsverify === true || settings.tlsVerify === true;
  const tlsPath = (name: 'ca' | 'cert' | 'key', flag: string) => {
    const given = path(flag, settings.tlsFiles?.[name] ?? '');
    if (given !== '' && !isTls) throw withoutEffect(flag, 'tlsverify');
    return given || `${defaults.certificatesDir}/${name}.pem`;
  };
  const tlsFiles = {
    ca: tlsPath('ca', 'tlscacert'),
    cert: tlsPath('cert', 'tlscert'),
    key: tlsPath('key', 'tlskey'),
  };
  const tcpHosts = (hosts.length > 0 ? hosts.filter(isTcp) : (settings.tcpHosts ?? [])).map(
    (host) => parseTcpHost(host, isTls ? tlsFiles : undefined),
  );
  if (isTls && tcpHosts.length === 0) throw withoutEffect('tlsverify', 'host tcp://ADDRESS:2376');
  return {
    stateDir: path('state-dir', settings.stateDir ?? '/var/lib/shoal'),
    runDir,
    socket: path('socket', unixHost ?? settings.socket ?? `${runDir}/shoal.sock`),
    tcpHosts,
    metricsAddress: metricsAddress(text('metrics-addr', settings.metricsAddress ?? '')),
    hostProgram: path('host-program', ''),
    acmeDnsProgram: path('acme-dns-program', ''),
    addressProgram: path('address-program', ''),
    replication: replicationOf(
      text('replication-volume-group', ''),
      path('replication-directory', ''),
      path('state-dir', settings.stateDir ?? '/var/lib/shoal'),
    ),
    watchdogDevice: path('volume-watchdog-device', ''),
    maintenance: maintenanceOf(text('maintenance', 'all')),
    dashboard: dashboardOf(
      text('dashboard-addr', ''),
      path('dashboard-cert', ''),
      path('dashboard-key', ''),
    ),
    hostname: text('hostname', defaults.hostname),
    advertiseAddress: text('advertise-addr', ''),
    imagePort: portOf('image-port', text('image-port', String(IMAGE_PORT)), 0),
    raftPort: portOf('raft-port', text('raft-port', String(RAFT_PORT)), 1),
    cgroupParent,
    ociRuntime,
    containerd: path('containerd', ''),
    insecureRegistries: list('insecure-registry', settings.insecureRegistries),
    registryMirrors: settings.registryMirrors ?? [],
    credentialHelpers: settings.credentialHelpers ?? {},
    proxies: { ...defaults.proxies, ...settings.proxies },
    maxDownloads: settings.maxDownloads,
    maxUploads: settings.maxUploads,
    imageGarbage: settings.imageGarbage,
    diskPressure: settings.diskPressure,
    imagePolicy: settings.imagePolicy,
    taskDefaults: settings.taskDefaults
      ? { ...NO_TASK_DEFAULTS, ...settings.taskDefaults }
      : NO_TASK_DEFAULTS,
    networks: {
      ...NO_NETWORK_SETTINGS,
      ...settings.networks,
      ...(raw['allow-direct-routing'] === true && { allowDirectRouting: true }),
    },
    forwarding: {
      enable: ipForward === 'true',
      noDrop: raw['ip-forward-no-drop'] === true || settings.ipForwardNoDrop === true,
    },
    hostGateway: settings.hostGateway ?? '',
    labels: Object.fromEntries(
      list('label', settings.labels).map((entry) => {
        const at = entry.indexOf('=');
        if (at < 1) throw invalidFlag('label', entry, 'KEY=VALUE');
        return [entry.slice(0, at), entry.slice(at + 1)];
      }),
    ),
    genericResources: resources(list('node-generic-resource')) ?? settings.genericResources ?? [],
    logLevel,
  };
}

function metricsAddress(value: string): TcpAddress | undefined {
  const address = value === '' ? undefined : parseTcpAddress(value);
  if (value !== '' && address === undefined) {
    throw invalidFlag(
      'metrics-addr',
      value,
      'an IP address and a port, for example 127.0.0.1:9323',
    );
  }
  return address;
}

function maintenanceOf(value: string): readonly PlanKind[] {
  const kinds = PLAN_KINDS.filter((kind) => value === 'all' || value === `${kind}s`);
  if (kinds.length > 0 || value === 'none') return kinds;
  throw invalidFlag('maintenance', value, 'all, upgrades, reboots or none');
}

function replicationOf(volumeGroup: string, directory: string, stateDir: string): StoreSettings {
  if (volumeGroup !== '' && !/^[\w+][\w+.-]{0,126}$/.test(volumeGroup)) {
    throw invalidFlag('replication-volume-group', volumeGroup, 'the name of an LVM volume group');
  }
  if (volumeGroup !== '' && directory !== '') {
    throw new ShoalError(
      'invalid-argument',
      '--replication-directory cannot be combined with --replication-volume-group',
    );
  }
  if (volumeGroup !== '' || directory !== '') return { volumeGroup, directory };
  return { volumeGroup, directory: `${stateDir}/${DEFAULT_COPIES_DIRECTORY}`, isDefault: true };
}

function dashboardOf(value: string, cert: string, key: string): DashboardAddress | undefined {
  if (value === '') {
    if (cert !== '') throw withoutEffect('dashboard-cert', 'dashboard-addr');
    if (key !== '') throw withoutEffect('dashboard-key', 'dashboard-addr');
    return undefined;
  }
  const address = parseTcpAddress(value);
  if (address === undefined) {
    throw invalidFlag(
      'dashboard-addr',
      value,
      'an IP address and a port, for example 0.0.0.0:2378',
    );
  }
  if (cert !== '' && key === '') throw withoutEffect('dashboard-cert', 'dashboard-key');
  if (key !== '' && cert === '') throw withoutEffect('dashboard-key', 'dashboard-cert');
  return { ...address, files: cert === '' ? undefined : { cert, key } };
}

const UNIX = 'unix://';
const isTcp = (host: string) => !host.startsWith(UNIX);

/** Returns the API's socket path from `--host unix://` or `--socket`. Throws if they name more than one. */
function onlySocket(hosts: readonly string[], socket: string): string | undefined {
  const paths = hosts.filter((host) => !isTcp(host)).map((host) => host.slice(UNIX.length));
  for (const path of paths)
    if (!path.startsWith('/')) throw invalidFlag('host', UNIX + path, 'unix:///PATH');
  const [first, second] = new Set([...paths, ...(socket === '' ? [] : [socket])]);
  if (second === undefined) return first;
  throw new ShoalError(
    'invalid-argument',
    `the API can listen on only one Unix socket, but got ${first} and ${second}: remove either --host or --socket`,
  );
}

function portOf(name: string, value: string, lowest: 0 | 1): number {
  const port = Number(value);
  if (/^\d{1,5}$/.test(value) && port >= lowest && port < 65_536) return port;
  throw invalidFlag(name, value, lowest === 0 ? 'a port, or 0' : 'a port');
}

function withoutEffect(name: string, needed: string): ShoalError {
  return new ShoalError('invalid-argument', `--${name} has no effect without --${needed}`);
}

/** Parses generic resources. Returns undefined if there are no entries. */
function resources(entries: readonly string[]): GenericResource[] | undefined {
  try {
    return entries.length === 0 ? undefined : parseGenericResources(entries);
  } catch (error) {
    throw new ShoalError('invalid-argument', `--node-generic-resource: ${messageOf(error)}`);
  }
}

function invalidFlag(name: string, value: string, expected: string): ShoalError {
  return new ShoalError('invalid-argument', `--${name} is "${value}": expected ${expected}`);
}
