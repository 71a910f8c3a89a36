import { NS_PER_MS, NS_PER_SECOND } from '../../docker/units.ts';
import { ShoalError } from '../../errors.ts';
import { ClusterSpec, type ImagePolicy } from '../../gen/shoal/v1/objects.ts';
import { DATA_PATH_PORT } from '../../process/manager-start.ts';
import { sameValue } from '../equal.ts';
import { checkAcmeSettings } from '../http/acme.ts';
import { checkDnsSettings } from '../http/dns-settings.ts';
import { checkIngressSettings } from '../http/ingress-settings.ts';
import { isImagePattern } from '../image/image-pattern.ts';
import { checkLabels } from '../labels.ts';
import { checkLogDriver } from '../logging/log-driver.ts';
import { checkLogPatterns } from '../logging/log-patterns.ts';
import { DEFAULT_RANGES } from '../network/address-ranges.ts';
import { cidrsOverlap, formatCidr, parseCidr } from '../network/cidr.ts';
import { checkFloatingAddresses } from '../network/floating-address.ts';
import { checkHostPool } from './host-pool.ts';

const HOUR_NS = 3600 * NS_PER_SECOND;
const MIN_CERT_EXPIRY_NS = HOUR_NS;
const MIN_HEARTBEAT_NS = 100 * NS_PER_MS;
const DATA_PATH_PORTS = [1024, 49_151] as const;
/** Maximum prefix length of an overlay subnet, which leaves a few usable addresses. */
const MAX_SUBNET_SIZE = 29;
const MAX_EXTERNAL_CAS = 4;
const MAX_POLICY_ITEMS = 64;

/** The default address pools and prefix length for overlay subnets. They match Docker's. */
export const DEFAULT_ADDRESS_POOLS: readonly string[] = [DEFAULT_RANGES.overlays];
export const DEFAULT_SUBNET_SIZE = 24;

/** The default cluster spec. It matches Swarm's, except that heartbeats are five times as frequent. */
export const DEFAULT_CLUSTER_SPEC: ClusterSpec = ClusterSpec.fromPartial({
  name: 'default',
  taskHistoryLimit: 5,
  snapshotInterval: 10_000,
  keepOldSnapshots: 0,
  logEntriesForSlowFollowers: 500,
  electionTick: 10, // A Raft tick is 100 ms.
  heartbeatTick: 1,
  dispatcherHeartbeatNs: NS_PER_SECOND,
  nodeCertExpiryNs: 90 * 24 * HOUR_NS,
});

/**
 * Fills omitted fields from `before`. Clients send 0 for an omitted field, so 0 means "unchanged" wherever it is not a
 * valid value.
 */
export function completeClusterSpec(given: ClusterSpec, before: ClusterSpec): ClusterSpec {
  const floating = given.floating ?? before.floating;
  return {
    ...given,
    name: given.name || before.name,
    snapshotInterval: given.snapshotInterval || before.snapshotInterval,
    logEntriesForSlowFollowers:
      given.logEntriesForSlowFollowers || before.logEntriesForSlowFollowers,
    electionTick: given.electionTick || before.electionTick,
    heartbeatTick: given.heartbeatTick || before.heartbeatTick,
    dispatcherHeartbeatNs: given.dispatcherHeartbeatNs || before.dispatcherHeartbeatNs,
    nodeCertExpiryNs: given.nodeCertExpiryNs || before.nodeCertExpiryNs,
    longCertExpiryMs: (given.nodeCertExpiryNs ? given : before).longCertExpiryMs,
    forceRotate: given.forceRotate || before.forceRotate,
    // Docker clients do not support the following Shoal fields, and omit them when they send the spec back.
    imagePolicy: given.imagePolicy ?? before.imagePolicy,
    backupSchedule: given.backupSchedule ?? before.backupSchedule,
    hostPool: given.hostPool ?? before.hostPool,
    httpIngress: given.httpIngress ?? before.httpIngress,
    acme: given.acme ?? before.acme,
    dns: given.dns ?? before.dns,
    floating: floating?.addresses.length ? floating : undefined,
    drill: before.drill,
    addressRanges: given.addressRanges ?? before.addressRanges,
    mesh: (given.mesh ?? before.mesh) || undefined,
    tokenApi: (given.tokenApi ?? before.tokenApi) || undefined,
    dashboard: (given.dashboard ?? before.dashboard) || undefined,
    imageChecksOff: (given.imageChecksOff ?? before.imageChecksOff) || undefined,
  };
}

/** Returns the configured lifetime of node certificates, or 0 if there is none. */
export function certExpiryMs(spec: ClusterSpec | undefined): number {
  return spec?.longCertExpiryMs ?? (spec?.nodeCertExpiryNs ?? 0) / NS_PER_MS;
}

/** Validates a completed spec. `before` is the spec that it replaces, or the defaults for a new cluster. */
export function checkClusterSpec(spec: ClusterSpec, before: ClusterSpec): void {
  if (spec.name !== before.name) throw invalid('cluster name is immutable');
  if (!sameValue(spec.addressRanges, before.addressRanges))
    throw invalid('the address ranges cannot be changed after the cluster has been created');
  checkLabels('labels', spec.labels);
  if (spec.dns?.provider) checkDnsSettings(spec.dns);
  checkFloatingAddresses(spec.floating?.addresses ?? []);
  if (spec.dispatcherHeartbeatNs < 0) {
    throw invalid('heartbeat time period cannot be a negative duration');
  }
  if (spec.dispatcherHeartbeatNs < MIN_HEARTBEAT_NS) {
    throw invalid('heartbeat time period must be at least 100ms');
  }
  if (spec.nodeCertExpiryNs < MIN_CERT_EXPIRY_NS) {
    throw invalid('minimum certificate expiry time is: 1h0m0s');
  }
  for (const field of [
    'snapshotInterval',
    'keepOldSnapshots',
    'logEntriesForSlowFollowers',
  ] as const) {
    if (spec[field] < 0) throw invalid(`Raft: ${field} cannot be negative`);
  }
  for (const field of ['electionTick', 'heartbeatTick'] as const) {
    if (spec[field] !== before[field]) {
      throw invalid(`Raft: ${field} cannot be changed: it is ${before[field]}`);
    }
  }
  checkLogDriver('TaskDefaults', spec.defaultLogDriver);
  checkLogPatterns(
    'TaskDefaults',
    spec.defaultLogDriver?.options,
    before.defaultLogDriver?.options,
  );
  checkImagePolicy(spec.imagePolicy);
  checkHostPool(spec.hostPool);
  checkIngressSettings(spec);
  checkAcmeSettings(spec.acme, before.acme);
  checkExternalCas(spec);
}

function checkExternalCas({ externalCas }: ClusterSpec): void {
  if (externalCas.length > MAX_EXTERNAL_CAS)
    throw invalid(`at most ${MAX_EXTERNAL_CAS} external CAs are allowed`);
  for (const { protocol, url } of externalCas) {
    if (protocol.toLowerCase() !== 'cfssl')
      throw invalid(`external CA: unknown protocol "${protocol}": use cfssl`);
    // Do not quote the URL, because it may contain a password.
    if (!/^https:\/\/[^@]+$/.test(url) || !URL.canParse(url))
      throw invalid('external CA: the URL is not valid: use https://HOST:PORT/api/v1/cfssl/sign');
  }
}

const isSeverity = (value: string) => ['low', 'medium', 'high', 'critical'].includes(value);

/**
 * Validates an image policy. Its size is limited, because every node receives it with each session and keeps it in
 * memory.
 */
function checkImagePolicy(policy: ImagePolicy | undefined): void {
  if (policy === undefined) return;
  const { keysPem, repositories, vulnerabilityDb, leastSeverity } = policy;
  if (keysPem.length > MAX_POLICY_ITEMS || repositories.length > MAX_POLICY_ITEMS) {
    throw invalid(`image policy: at most ${MAX_POLICY_ITEMS} keys and repositories are allowed`);
  }
  if (keysPem.length === 0 && vulnerabilityDb === '' && repositories.length > 0) {
    throw invalid('image policy: repositories require a key or a vulnerability database');
  }
  if (vulnerabilityDb !== '' && !/^\/[^\0\n]{1,4095}$/.test(vulnerabilityDb)) {
    throw invalid(`image policy: "${vulnerabilityDb}" is not an absolute path`);
  }
  if (leastSeverity !== '' && (vulnerabilityDb === '' || !isSeverity(leastSeverity))) {
    throw invalid(
      `image policy: severity "${leastSeverity}" must be low, medium, high or critical, and requires a vulnerability database`,
    );
  }
  const isKey = (pem: string) => pem.startsWith('-----BEGIN PUBLIC KEY-----') && pem.length < 1_024;
  if (!keysPem.every(isKey))
    throw invalid('image policy: each key must be a PEM-encoded public key');
  const badPattern = repositories.find((each) => !isImagePattern(each));
  if (badPattern !== undefined) {
    throw invalid(
      `image policy: "${badPattern}" is not a valid repository pattern: use for example registry.example/*`,
    );
  }
}

/** The address pool settings, which are fixed when the cluster is created. */
export type AddressPools = Readonly<{ defaultAddressPools: readonly string[]; subnetSize: number }>;

/**
 * Returns the spec of a new cluster for `swarm init`, with defaults for empty and zero fields. Throws ShoalError
 * `invalid-argument` or `unimplemented` for settings that a new cluster cannot have.
 */
export function newClusterSpec(given: ClusterSpec): ClusterSpec {
  if (given.externalCas.length > 0) {
    throw invalid(
      'an external CA cannot sign for a newly generated root: initialize the swarm without the external CA, then run "shoal cluster ca --rotate --ca-cert FILE --external-ca ..."',
    );
  }
  const spec = completeClusterSpec(given, DEFAULT_CLUSTER_SPEC);
  checkClusterSpec(spec, { ...DEFAULT_CLUSTER_SPEC, addressRanges: spec.addressRanges });
  return spec;
}

/** Applies the defaults to the address pools of a new cluster and validates them. */
export function newAddressPools(given: AddressPools): AddressPools {
  const { length } = given.defaultAddressPools;
  const defaultAddressPools = length > 0 ? given.defaultAddressPools : DEFAULT_ADDRESS_POOLS;
  const subnetSize = given.subnetSize || DEFAULT_SUBNET_SIZE;
  checkAddressPools(defaultAddressPools, subnetSize);
  return { defaultAddressPools, subnetSize };
}

/** Applies the default to the data path port of a new cluster and validates it. */
export function newDataPathPort(given: number): number {
  const port = given || DATA_PATH_PORT;
  const [lowest, highest] = DATA_PATH_PORTS;
  if (port < lowest || port > highest) {
    throw invalid(`Datapath port number is not in valid range (${lowest}-${highest}) : ${port}`);
  }
  return port;
}

function checkAddressPools(pools: readonly string[], subnetSize: number): void {
  const parsed = pools.map((text) => {
    const pool = parseCidr(text);
    if (pool === undefined || pool.family !== 4) {
      throw invalid(`default address pool ${JSON.stringify(text)} is not an IPv4 subnet`);
    }
    if (subnetSize < pool.prefix || subnetSize > MAX_SUBNET_SIZE) {
      throw invalid(
        `default address pool ${text}: invalid mask length ${subnetSize}: must be from ${pool.prefix} to ${MAX_SUBNET_SIZE}`,
      );
    }
    return pool;
  });
  for (const [i, pool] of parsed.entries()) {
    const other = parsed.slice(0, i).find((before) => cidrsOverlap(before, pool));
    if (other !== undefined) {
      throw invalid(`default address pools ${formatCidr(other)} and ${formatCidr(pool)} overlap`);
    }
  }
}

function invalid(message: string): ShoalError {
  return new ShoalError('invalid-argument', message);
}
