import type { PressureSettings, Threshold } from '../../shared/disk/pressure.ts';
import { parseDuration } from '../../shared/docker/duration.ts';
import { parseSize } from '../../shared/docker/size.ts';
import { messageOf, ShoalError } from '../../shared/errors.ts';
import type { GenericResource } from '../../shared/gen/shoal/v1/objects.ts';
import { isObject } from '../../shared/json/fields.ts';
import { isImagePattern } from '../../shared/model/image/image-pattern.ts';
import { isLogDriver } from '../../shared/model/logging/log-driver.ts';
import { isForwardingOption } from '../../shared/model/logging/log-options.ts';
import { parseRangeSettings } from '../../shared/model/network/address-ranges.ts';
import { cidrsOverlap, parseCidr, parseIp } from '../../shared/model/network/cidr.ts';
import type { ProxySettings } from '../../shared/model/network/http-proxy.ts';
import { isOutsideError, jsonFault } from '../../shared/reasons/outside.ts';
import { severityNamed } from '../../shared/scan/scan.ts';
import { quoteRegExp } from '../../shared/text/io/linear-regexp.ts';
import type { TaskDefaults } from '../containers/common/task-defaults.ts';
import { OCI_RUNTIMES, type OciRuntimeName } from '../containers/runtime/options.ts';
import type { CredentialHelper } from '../image/credentials.ts';
import type { GarbageSettings } from '../image/garbage.ts';
import type { ImagePolicy } from '../image/trust/policy.ts';
import type { PoolRange } from '../network/bridge/addresses.ts';
import type { NetworkSettings } from '../network/bridge/definitions.ts';
import { parseGenericResources } from './generic-resources.ts';
import type { RawFlags } from './raw-flags.ts';
import type { TlsFiles } from './tcp-host.ts';

/** A host's settings from daemon.json. An absent field was not set. */
export type HostSettings = Readonly<{
  insecureRegistries: readonly string[];
  registryMirrors: readonly string[];
  credentialHelpers: Readonly<Record<string, CredentialHelper>>;
  proxies: Partial<ProxySettings>;
  maxDownloads: number;
  maxUploads: number;
  imageGarbage: GarbageSettings;
  diskPressure: PressureSettings;
  imagePolicy: ImagePolicy;
  labels: readonly string[];
  genericResources: readonly GenericResource[];
  taskDefaults: Partial<TaskDefaults>;
  networks: Partial<NetworkSettings>;
  ipForward: boolean;
  ipForwardNoDrop: boolean;
  hostGateway: string;
  logLevel: string;
  ociRuntime: OciRuntimeName;
  metricsAddress: string;
  stateDir: string;
  runDir: string;
  socket: string;
  tcpHosts: readonly string[];
  tlsVerify: boolean;
  tlsFiles: Partial<TlsFiles>;
}>;

export type HostConfig = Readonly<{
  settings: Partial<HostSettings>;
  /** shoald flags that the configuration file sets. Command-line flags take precedence. */
  flags?: RawFlags;
  /** The line number in the configuration file of each entry in `flags`. */
  flagLines?: Readonly<Record<string, number>>;
  /** Keys that have no effect in Shoal, in file order. */
  ignored: readonly string[];
}>;

export const NO_HOST_CONFIG: HostConfig = { settings: {}, ignored: [] };

/**
 * Converts the value of a daemon.json key to settings, or to undefined if the value sets nothing. Throws an Error that
 * describes the expected value.
 */
type Reader = (value: unknown, ignore: (part: string) => void) => Partial<HostSettings> | undefined;

/** Keys that have the same meaning for Docker and Shoal. */
const COMMON: Readonly<Record<string, Reader>> = {
  'insecure-registries': (value) => ({
    insecureRegistries: stringArray(value).map((entry) => entry.replace(/^https?:\/\/|\/$/g, '')),
  }),
  'registry-mirrors': (value) => ({ registryMirrors: stringArray(value).map(mirror) }),
  'credential-helpers': (value) => ({ credentialHelpers: mapOf(value, credentialHelper) }),
  proxies: (value, ignore) => {
    const names = { 'http-proxy': 'http', 'https-proxy': 'https', 'no-proxy': 'except' } as const;
    const proxies: { -readonly [K in keyof ProxySettings]?: string } = {};
    for (const [name, proxy] of Object.entries(mapOf(value, text))) {
      if (name in names) proxies[names[name as keyof typeof names]] = proxy;
      else ignore(name);
    }
    return { proxies };
  },
  'max-concurrent-downloads': (value) => ({ maxDownloads: positive(value) }),
  'max-concurrent-uploads': (value) => ({ maxUploads: positive(value) }),
  'image-gc': (value) => {
    const { 'keep-storage': keep, 'unused-for': unusedFor = '168h' } = object(value);
    const unusedForMs = parseDuration(text(unusedFor)) ?? 0;
    if (keep === undefined || unusedForMs === 0) {
      throw new Error('expected {"keep-storage": "20g", "unused-for": "168h"}');
    }
    return { imageGarbage: { keepBytes: bytes(keep), unusedForMs } };
  },
  'disk-pressure': (value) => {
    const { 'min-free': space, 'min-free-inodes': inodes, ...others } = object(value);
    if (Object.keys(others).length > 0) {
      throw new Error('expected {"min-free": "2g", "min-free-inodes": "5%"}');
    }
    return {
      diskPressure: {
        ...(space !== undefined && { minFree: threshold(space, bytes) }),
        ...(inodes !== undefined && { minFreeInodes: threshold(inodes, positive) }),
      },
    };
  },
  'image-policy': (value) => ({ imagePolicy: imagePolicy(object(value)) }),
  labels: (value) => ({ labels: stringArray(value).map(label) }),
  'node-generic-resources': (value) => ({
    genericResources: parseGenericResources(stringArray(value)),
  }),
  dns: (value) => ({ taskDefaults: { nameservers: stringArray(value) } }),
  'dns-opts': (value) => ({ taskDefaults: { dnsOptions: stringArray(value) } }),
  'dns-search': (value) => ({ taskDefaults: { dnsSearch: stringArray(value) } }),
  'host-gateway-ip': (value) => ({ hostGateway: address(text(value)) }),
  'default-ulimits': (value) => ({
    taskDefaults: {
      ulimits: Object.entries(mapOf(value, object)).map(([name, { Soft, Hard }]) => {
        const hard = integer(Hard ?? Soft);
        return { name, soft: integer(Soft ?? hard), hard };
      }),
    },
  }),
  init: (value) => ({ taskDefaults: { init: booleanValue(value) } }),
  'no-new-privileges': (value) => ({
    taskDefaults: { noNewPrivileges: booleanValue(value) },
  }),
  'default-shm-size': (value) => ({ taskDefaults: { shmBytes: bytes(value) } }),
  'log-opts': (value, ignore) => {
    const options = mapOf(value, text);
    const isUsed = (name: string) => LOG_OPTIONS.includes(name) || isForwardingOption(name);
    const used = Object.entries(options).filter(([name]) => isUsed(name));
    for (const name of Object.keys(options)) if (!isUsed(name)) ignore(name);
    return { taskDefaults: { logOptions: Object.fromEntries(used) } };
  },
  'log-driver': (value, ignore) => {
    const name = text(value);
    if (isLogDriver(name)) return { taskDefaults: { logDriver: name } };
    ignore(name);
    return undefined;
  },
  bip: (value) => ({ networks: { bridgeAddress: subnet(value, 4) } }),
  'task-address-pool': (value) => ({
    networks: { taskPool: parseRangeSettings({ tasks: text(value) }).tasks },
  }),
  'fixed-cidr': (value) => ({ networks: { bridgeRange: subnet(value, 4) } }),
  'fixed-cidr-v6': (value) => ({ networks: { bridgeSubnet6: subnet(value, 6) } }),
  'default-address-pools': (value) => ({ networks: { pools: list(value).map(poolRange) } }),
  mtu: (value) => bridgeOption('com.docker.network.driver.mtu', positive(value)),
  icc: (value) => bridgeOption('com.docker.network.bridge.enable_icc', booleanValue(value)),
  'ip-masq': (value) =>
    bridgeOption('com.docker.network.bridge.enable_ip_masquerade', booleanValue(value)),
  ip: (value) => bridgeOption('com.docker.network.bridge.host_binding_ipv4', address(text(value))),
  'ip-forward': (value) => ({ ipForward: booleanValue(value) }),
  'ip-forward-no-drop': (value) => ({ ipForwardNoDrop: booleanValue(value) }),
  'allow-direct-routing': (value) => ({ networks: { allowDirectRouting: booleanValue(value) } }),
  'default-network-opts': (value, ignore) => {
    const { bridge = {}, ...others } = mapOf(value, (options) => mapOf(options, text));
    for (const driver of Object.keys(others)) ignore(driver);
    return { networks: { defaultOptions: bridge } };
  },
  debug: (value) => {
    booleanValue(value);
    return undefined;
  },
  'log-level': (value) => ({ logLevel: logLevel(text(value)) }),
  'default-runtime': (value, ignore) => {
    const ociRuntime = OCI_RUNTIMES.find((name) => name === value);
    if (ociRuntime === undefined) ignore(text(value));
    return ociRuntime && { ociRuntime };
  },
  'metrics-addr': (value) => ({ metricsAddress: text(value) }),
};

/**
 * Keys that are read only from Shoal's own configuration file. In Docker's daemon.json, they refer to Docker's state
 * directory and sockets.
 */
const SHOAL_ONLY: Readonly<Record<string, Reader>> = {
  'data-root': (value) => ({ stateDir: absolutePath(value) }),
  'exec-root': (value) => ({ runDir: absolutePath(value) }),
  hosts: (value, ignore) => {
    const hosts = stringArray(value);
    const socket = hosts.find((host) => host.startsWith('unix://'));
    const tcpHosts = hosts.filter((host) => !/^(unix|fd):/.test(host));
    for (const host of hosts) if (host !== socket && !tcpHosts.includes(host)) ignore(host);
    return {
      ...(socket !== undefined && { socket: socket.slice('unix://'.length) }),
      ...(tcpHosts.length > 0 && { tcpHosts }),
    };
  },
  tlsverify: (value) => ({ tlsVerify: booleanValue(value) }),
  tlscacert: (value) => ({ tlsFiles: { ca: absolutePath(value) } }),
  tlscert: (value) => ({ tlsFiles: { cert: absolutePath(value) } }),
  tlskey: (value) => ({ tlsFiles: { key: absolutePath(value) } }),
};

/** All daemon.json keys that Shoal's own files accept. */
export const KNOWN_KEYS: readonly string[] = [COMMON, SHOAL_ONLY].flatMap(Object.keys);

/** The keys that are ignored in Docker's daemon.json. */
export const OWN_FILE_KEYS: readonly string[] = Object.keys(SHOAL_ONLY);

const LOG_OPTIONS = ['max-size', 'max-file', 'compress'];
/** Docker settings whose values match Shoal's fixed behavior, so they are not reported as ignored. */
const FIXED_SETTINGS: Readonly<Record<string, unknown>> = {
  'live-restore': true,
  'storage-driver': 'overlay2',
  experimental: false,
  'default-ipc-mode': 'private',
};

/**
 * Parses a daemon.json with Docker's and Shoal's keys. `isOwn` means that the file was written for shoald, so its paths
 * and sockets apply too. Throws `invalid-argument` with the line number.
 */
export function parseHostConfig(json: string, path: string, isOwn: boolean): HostConfig {
  const fail = (position: number, reason: string) => {
    const line = json.slice(0, position).split('\n').length;
    return new ShoalError('invalid-argument', `${path}, line ${line}: ${reason}`);
  };
  // Docker treats an empty file as having no settings.
  if (json.trim() === '') return NO_HOST_CONFIG;
  let parsed: unknown;
  try {
    parsed = JSON.parse(json);
  } catch (error) {
    throw fail(errorPosition(json, messageOf(error)), reasonOf(messageOf(error)));
  }
  if (!isObject(parsed)) throw fail(0, 'expected an object: { "key": value }');
  return hostConfig(parsed, isOwn, (key, reason) =>
    fail(json.search(new RegExp(`"${quoteRegExp(key)}"\\s*:`)), reason),
  );
}

/** Validates the keys of a parsed file. `fail` creates an error with the key's line number. */
export function hostConfig(
  parsed: Readonly<Record<string, unknown>>,
  isOwn: boolean,
  fail: (key: string, reason: string) => ShoalError,
): HostConfig {
  let settings: Partial<HostSettings> = {};
  const ignored: string[] = [];
  for (const [key, value] of Object.entries(parsed)) {
    const reader = COMMON[key] ?? (isOwn ? SHOAL_ONLY[key] : undefined);
    if (reader === undefined) {
      if (!Object.hasOwn(FIXED_SETTINGS, key) || FIXED_SETTINGS[key] !== value) ignored.push(key);
      continue;
    }
    try {
      const read = reader(value, (part) => ignored.push(`${key}: ${part}`)) ?? {};
      settings = {
        ...settings,
        ...read,
        ...(read.taskDefaults && {
          taskDefaults: { ...settings.taskDefaults, ...read.taskDefaults },
        }),
        ...(read.tlsFiles && { tlsFiles: { ...settings.tlsFiles, ...read.tlsFiles } }),
        ...(read.networks && { networks: mergeNetworks(settings.networks, read.networks) }),
      };
    } catch (error) {
      throw fail(key, `"${key}": ${messageOf(error)}`);
    }
  }
  const { bridgeAddress = '', bridgeRange = '' } = settings.networks ?? {};
  if (bridgeRange !== '' && !isInside(bridgeRange, bridgeAddress)) {
    throw fail('fixed-cidr', '"fixed-cidr": expected a range within the subnet of "bip"');
  }
  // `debug` overrides `log-level`, regardless of the order of the keys.
  return {
    settings: parsed.debug === true ? { ...settings, logLevel: 'debug' } : settings,
    ignored,
  };
}

/**
 * Returns the offset of a JSON.parse error. For an unexpected token, the message has no position, so it is found by
 * search.
 */
function errorPosition(json: string, message: string): number {
  const { position } = jsonFault(message);
  if (position !== undefined) return position;
  if (!isOutsideError('json-unexpected-token', message)) return json.trimEnd().length;
  // Binary search for the shortest prefix that fails with "Unexpected token". Shorter prefixes fail with other errors.
  let [good, bad] = [0, json.length];
  while (bad - good > 1) {
    const middle = (good + bad) >> 1;
    if (hasWrongToken(json.slice(0, middle))) bad = middle;
    else good = middle;
  }
  return good;
}

function hasWrongToken(json: string): boolean {
  try {
    JSON.parse(json);
    return false;
  } catch (error) {
    return isOutsideError('json-unexpected-token', messageOf(error));
  }
}

/** Returns a JSON.parse message without the position and the quoted excerpt. The caller adds a line number instead. */
function reasonOf(message: string): string {
  const reason = jsonFault(message).text;
  return `not valid JSON: ${reason.charAt(0).toLowerCase()}${reason.slice(1)}`;
}

/** Merges network settings. Several keys contribute to the options of the default bridge. */
function mergeNetworks(
  before: Partial<NetworkSettings> = {},
  more: Partial<NetworkSettings>,
): Partial<NetworkSettings> {
  const bridgeOptions = { ...before.bridgeOptions, ...more.bridgeOptions };
  return { ...before, ...more, bridgeOptions };
}

function bridgeOption(name: string, value: unknown): Partial<HostSettings> {
  return { networks: { bridgeOptions: { [name]: String(value) } } };
}

/**
 * Parses an image policy. An unknown key is rejected, because ignoring it could make the policy weaker than intended.
 */
function imagePolicy(value: Readonly<Record<string, unknown>>): ImagePolicy {
  const { 'signed-by': signedBy, for: patterns, command, ...rest } = value;
  const { 'vulnerability-db': db, 'least-severity': minSeverity, ...others } = rest;
  const [unknown] = Object.keys(others);
  if (unknown !== undefined) {
    throw new Error(
      `unknown key "${unknown}": expected "signed-by", "vulnerability-db", "least-severity", "for" and "command"`,
    );
  }
  if (signedBy === undefined && command === undefined && db === undefined) {
    throw new Error(
      'expected at least one of "signed-by" (public key files), "vulnerability-db" and "command"',
    );
  }
  const severity = minSeverity === undefined ? 'unknown' : severityNamed(text(minSeverity));
  if (severity === undefined || (minSeverity !== undefined && db === undefined)) {
    throw new Error(
      '"least-severity" must be low, medium, high or critical, and requires "vulnerability-db"',
    );
  }
  const policy = {
    signedBy: signedBy === undefined ? [] : list(signedBy).map(absolutePath),
    for: patterns === undefined ? [] : stringArray(list(patterns)),
    command: command === undefined ? [] : stringArray(list(command)),
    ...(db !== undefined && { scan: { db: absolutePath(db), least: severity } }),
  };
  const wrong = policy.for.find((pattern) => !isImagePattern(pattern));
  if (wrong !== undefined) {
    throw new Error(
      `"${wrong}" is not a valid repository pattern: expected a pattern such as "registry.example/*"`,
    );
  }
  if (command !== undefined) absolutePath(policy.command[0]);
  return policy;
}

function subnet(value: unknown, family: 4 | 6): string {
  if (parseCidr(text(value))?.family === family) return text(value);
  const example = family === 4 ? '192.168.1.0/24' : 'fd00::/64';
  throw new Error(`"${value}" is not an IPv${family} subnet: expected a subnet such as ${example}`);
}

function isInside(part: string, whole: string): boolean {
  const [a, b] = [parseCidr(part), parseCidr(whole)];
  return a !== undefined && b !== undefined && a.prefix >= b.prefix && cidrsOverlap(a, b);
}

function poolRange(value: unknown): PoolRange {
  const { base, size } = object(value);
  const cidr = parseCidr(text(base));
  const bits = integer(size);
  if (cidr !== undefined && bits >= cidr.prefix && bits <= (cidr.family === 4 ? 30 : 126)) {
    return { base: text(base), size: bits };
  }
  throw new Error(
    'expected {"base": "10.10.0.0/16", "size": 24}, where size is at least the prefix length of base',
  );
}

function list(value: unknown): unknown[] {
  if (Array.isArray(value) && value.length > 0) return value;
  throw new Error('expected a list');
}

function object(value: unknown): Record<string, unknown> {
  if (isObject(value)) return value;
  throw new Error('expected an object');
}

function mapOf<T>(value: unknown, read: (value: unknown) => T): Record<string, T> {
  const entries = Object.entries(object(value));
  return Object.fromEntries(entries.map(([name, each]) => [name, read(each)]));
}

function text(value: unknown): string {
  if (typeof value === 'string') return value;
  throw new Error('expected a string');
}

function stringArray(value: unknown): string[] {
  if (Array.isArray(value) && value.every((each) => typeof each === 'string')) return value;
  throw new Error('expected a list of strings: ["...", "..."]');
}

function booleanValue(value: unknown): boolean {
  if (typeof value === 'boolean') return value;
  throw new Error('expected true or false');
}

function integer(value: unknown): number {
  if (Number.isSafeInteger(value)) return value as number;
  throw new Error('expected a whole number');
}

/** Parses a size, which is a number of bytes or a string with a unit such as `64M`. */
function bytes(value: unknown): number {
  const found = typeof value === 'string' ? parseSize(value) : positive(value);
  if (found !== undefined && found > 0) return found;
  throw new Error('expected a size, for example "64M"');
}

/** Parses a threshold, which is a percentage such as "5%", 0, or an absolute value that `amount` parses. */
function threshold(value: unknown, amount: (value: unknown) => number): Threshold {
  if (value === 0 || value === '0') return { amount: 0 };
  if (typeof value !== 'string' || !value.endsWith('%')) return { amount: amount(value) };
  if (/^\d{1,2}(\.\d+)?%$/.test(value)) return { percent: Number.parseFloat(value) };
  throw new Error('expected a percentage below 100, for example "5%"');
}

function positive(value: unknown): number {
  const number = integer(value);
  if (number > 0) return number;
  throw new Error('expected a number above 0');
}

function address(value: string): string {
  if (parseIp(value) !== undefined) return value;
  throw new Error(`"${value}" is not an IP address`);
}

function label(value: string): string {
  if (value.indexOf('=') > 0) return value;
  throw new Error(`"${value}" is not a label: expected "KEY=VALUE"`);
}

function absolutePath(value: unknown): string {
  if (text(value).startsWith('/')) return text(value);
  throw new Error('expected an absolute path');
}

/** Parses a log level. Docker's `fatal` maps to `error`, because Shoal always logs errors. */
function logLevel(value: string): string {
  if (['debug', 'info', 'warn', 'error'].includes(value)) return value;
  if (value === 'fatal') return 'error';
  throw new Error('expected "debug", "info", "warn" or "error"');
}

function mirror(value: string): string {
  if (/^https?:\/\/[^/@?#]+(\/[^?#]*)?$/.test(value) && URL.canParse(value)) {
    return value.replace(/\/+$/, '');
  }
  throw new Error(
    `"${value}" is not a valid mirror URL: expected a URL such as https://mirror.example`,
  );
}

/** Parses `"ecr-login"`, `"/usr/local/bin/helper"`, or `{"username": "AWS", "command": ["aws", ...]}`. */
function credentialHelper(value: unknown): CredentialHelper {
  if (typeof value === 'string' && value !== '') return { kind: 'helper', name: value };
  if (isObject(value)) {
    const command = stringArray(value.command);
    if (command.length > 0) return { kind: 'command', username: text(value.username), command };
  }
  throw new Error(
    'expected the name of a credential helper, or {"username": "...", "command": ["...", "..."]}',
  );
}
