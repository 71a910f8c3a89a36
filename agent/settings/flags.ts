import { messageOf, ShoalError } from '../../shared/errors.ts';
import type { GenericResource } from '../../shared/gen/shoal/v1/objects.ts';
import { IMAGE_PORT, RAFT_PORT } from '../../shared/manager-start.ts';
import { parseGenericResources } from '../../shared/model/generic-resources.ts';
import type { PressureSettings } from '../disk/pressure.ts';
import {
  parseTcpAddress,
  parseTcpHost,
  type TcpAddress,
  type TcpHost,
} from '../engine/tcp-host.ts';
import type { CredentialHelper } from '../image/credentials.ts';
import type { GarbageSettings } from '../image/garbage.ts';
import type { ProxySettings } from '../image/proxy.ts';
import { type NetworkSettings, NO_NETWORK_SETTINGS } from '../network/bridge/definitions.ts';
import type { ForwardingSettings } from '../network/forwarding.ts';
import { NO_TASK_DEFAULTS, type TaskDefaults } from '../task/task-defaults.ts';
import type { ImagePolicy } from '../trust/policy.ts';
import { type HostConfig, NO_HOST_CONFIG } from './host-config.ts';
import type { RawFlags } from './raw-flags.ts';

/** How a shoald is started. Paths are absolute. */
export type AgentFlags = Readonly<{
  stateDir: string;
  runDir: string;
  /** Engine API. */
  socket: string;
  /** Where it is served beside the socket. */
  tcpHosts: readonly TcpHost[];
  /** Where monitoring reads metrics by plain HTTP; undefined: nowhere. */
  metricsAddress: TcpAddress | undefined;
  /** Makes hosts on demand, where this host is a manager; empty: there is none. */
  hostProgram: string;
  /** Where the dashboard is served by HTTPS; undefined: nowhere. */
  dashboard: DashboardAddress | undefined;
  hostname: string;
  /** Empty: the host's only address. */
  advertiseAddress: string;
  /** For images between nodes; 0: this host serves none. */
  imagePort: number;
  /** For Raft, where this host is a manager. */
  raftPort: number;
  /** Relative to each cgroup hierarchy; empty: where this host's containers belong (`containersParent`). */
  cgroupParent: string;
  /** Socket of a containerd that runs already; empty starts a private one. */
  containerd: string;
  loggerPath: string;
  /** host:port or subnets of registries that speak plain HTTP, beside those on loopback. */
  insecureRegistries: readonly string[];
  /** Asked before Docker Hub. */
  registryMirrors: readonly string[];
  credentialHelpers: Readonly<Record<string, CredentialHelper>>;
  /** For registries. */
  proxies: ProxySettings;
  /** Of all pulls together; undefined: a few for each. */
  maxDownloads: number | undefined;
  maxUploads: number | undefined;
  /** Undefined: images go by hand alone. */
  imageGarbage: GarbageSettings | undefined;
  diskPressure: PressureSettings | undefined;
  imagePolicy: ImagePolicy | undefined;
  taskDefaults: TaskDefaults;
  /** Of containers without a service. */
  networks: NetworkSettings;
  forwarding: ForwardingSettings;
  /** Of `host-gateway`; empty: where other nodes reach this one. */
  hostGateway: string;
  labels: Readonly<Record<string, string>>;
  /** What the host has of kinds of its own, for tasks to reserve. */
  genericResources: readonly GenericResource[];
  logLevel: 'debug' | 'info' | 'warn' | 'error';
}>;

export type DashboardAddress = TcpAddress &
  Readonly<{
    /** The operator's; undefined: one by the cluster's root. */
    files: Readonly<{ cert: string; key: string }> | undefined;
  }>;

export type FlagDefaults = Readonly<{
  hostname: string;
  loggerPath: string;
  proxies: ProxySettings;
  /** Of ca.pem, cert.pem and key.pem, as dockerd looks for them. */
  certificatesDir: string;
}>;

const LEVELS = ['debug', 'info', 'warn', 'error'] as const;

/**
 * Judges the flags of the command line and those of the host's file, whose line an error then names. Otherwise as
 * `judgeFlags`.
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
    return judgeFlags({ ...given, ...Object.fromEntries(used) }, defaults, config);
  } catch (error) {
    const [, name = ''] = /^--([a-z-]+)/.exec(messageOf(error)) ?? [];
    if (isGiven(name) || flagLines[name] === undefined) throw error;
    const message = `${path}, line ${flagLines[name]}: ${messageOf(error).slice(2)}`;
    throw new ShoalError('invalid-argument', message, { cause: error });
  }
}

/**
 * Judges the flags. Each wins over its key in the host's daemon.json, lists too: what counts is seen in one place.
 * Throws ShoalError `invalid-argument` that names the flag.
 */
function judgeFlags(raw: RawFlags, defaults: FlagDefaults, { settings }: HostConfig): AgentFlags {
  const text = (name: string, fallback: string) => {
    const value = raw[name];
    return typeof value === 'string' && value !== '' ? value : fallback;
  };
  const path = (name: string, fallback: string) => {
    const value = text(name, fallback);
    if (value !== '' && !value.startsWith('/')) throw bad(name, value, 'an absolute path');
    return value.length > 1 ? value.replace(/\/+$/, '') : value;
  };
  const list = (name: string, fallback: readonly string[] = []) => {
    const value = raw[name];
    return Array.isArray(value) ? (value as readonly string[]) : fallback;
  };
  const level = text('log-level', settings.logLevel ?? 'info');
  const logLevel = LEVELS.find((known) => known === level);
  if (logLevel === undefined) throw bad('log-level', level, LEVELS.join(', '));
  const ipForward = text('ip-forward', String(settings.ipForward ?? true));
  if (!['true', 'false'].includes(ipForward)) throw bad('ip-forward', ipForward, 'true or false');
  const runDir = path('run-dir', settings.runDir ?? '/run/shoal');
  const cgroupParent = path('cgroup-parent', '');
  if (cgroupParent === '/') throw bad('cgroup-parent', cgroupParent, 'a group below the root');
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
    dashboard: dashboardOf(
      text('dashboard-addr', ''),
      path('dashboard-cert', ''),
      path('dashboard-key', ''),
    ),
    hostname: text('hostname', defaults.hostname),
    advertiseAddress: text('advertise-address', ''),
    imagePort: portOf('image-port', text('image-port', String(IMAGE_PORT)), 0),
    raftPort: portOf('raft-port', text('raft-port', String(RAFT_PORT)), 1),
    cgroupParent,
    containerd: path('containerd', ''),
    loggerPath: path('logger', defaults.loggerPath),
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
        if (at < 1) throw bad('label', entry, 'KEY=VALUE');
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
    throw bad('metrics-addr', value, 'an IP address and a port, for example 127.0.0.1:9323');
  }
  return address;
}

function dashboardOf(value: string, cert: string, key: string): DashboardAddress | undefined {
  if (value === '') {
    if (cert !== '') throw withoutEffect('dashboard-cert', 'dashboard-addr');
    if (key !== '') throw withoutEffect('dashboard-key', 'dashboard-addr');
    return undefined;
  }
  const address = parseTcpAddress(value);
  if (address === undefined) {
    throw bad('dashboard-addr', value, 'an IP address and a port, for example 0.0.0.0:2378');
  }
  if (cert !== '' && key === '') throw withoutEffect('dashboard-cert', 'dashboard-key');
  if (key !== '' && cert === '') throw withoutEffect('dashboard-key', 'dashboard-cert');
  return { ...address, files: cert === '' ? undefined : { cert, key } };
}

const UNIX = 'unix://';
const isTcp = (host: string) => !host.startsWith(UNIX);

/** The path of `--host unix://`; there is one socket, by whichever flag. */
function onlySocket(hosts: readonly string[], socket: string): string | undefined {
  const paths = hosts.filter((host) => !isTcp(host)).map((host) => host.slice(UNIX.length));
  for (const path of paths)
    if (!path.startsWith('/')) throw bad('host', UNIX + path, 'unix:///PATH');
  const [first, second] = new Set([...paths, ...(socket === '' ? [] : [socket])]);
  if (second === undefined) return first;
  throw new ShoalError(
    'invalid-argument',
    `the API has one unix socket, not both ${first} and ${second}: leave one of --host and --socket out`,
  );
}

function portOf(name: string, value: string, lowest: 0 | 1): number {
  const port = Number(value);
  if (/^\d{1,5}$/.test(value) && port >= lowest && port < 65_536) return port;
  throw bad(name, value, lowest === 0 ? 'a port, or 0' : 'a port');
}

function withoutEffect(name: string, needed: string): ShoalError {
  return new ShoalError('invalid-argument', `--${name} has no effect without --${needed}`);
}

/** Undefined: none are given. */
function resources(entries: readonly string[]): GenericResource[] | undefined {
  try {
    return entries.length === 0 ? undefined : parseGenericResources(entries);
  } catch (error) {
    throw new ShoalError('invalid-argument', `--node-generic-resource: ${messageOf(error)}`);
  }
}

function bad(name: string, value: string, expected: string): ShoalError {
  return new ShoalError('invalid-argument', `--${name} is "${value}": expected ${expected}`);
}
