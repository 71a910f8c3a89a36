import type { ClusterSpec, NetworkSpec, ServiceSpec } from '../../shared/gen/shoal/v1/objects.ts';
import { ALLOW_FROM_LABEL, PARTITION_LABEL } from '../../shared/labels/names.ts';
import {
  BRIDGED_FEATURE,
  ENCRYPTION_FEATURE,
  EXTENDED_SPECS_FEATURE,
  EXTERNAL_CA_FEATURE,
  IPV6_FEATURE,
  NODE_LOCAL_FEATURE,
  PARTITION_FEATURE,
  POLICIES_FEATURE,
  PROVIDER_ACCOUNTS_FEATURE,
  S3_OPTIONS_FEATURE,
  SECRET_DRIVERS_FEATURE,
  TASK_OPTIONS_FEATURE,
  USERS_FEATURE,
} from '../../shared/model/cluster/features.ts';
import { outdatedManager } from '../../shared/model/cluster/outdated-manager.ts';
import { S3_OPTIONS, usesS3Options } from '../../shared/model/cluster/s3-options.ts';
import { isBridgedToo } from '../../shared/model/network/bridged.ts';
import { isEncrypted } from '../../shared/model/network/network-options.ts';
import { isNodeLocal } from '../../shared/model/network/node-local.ts';
import { partitionPolicyOf } from '../../shared/model/service/partition.ts';
import type { ReadView } from '../store/types.ts';
import { precondition } from './refuse.ts';
import { TASK_OPTIONS, usesTaskOptions } from './task-options.ts';

/** The feature names in error messages, where they follow "knows no". */
const NAMES: Readonly<Record<string, string>> = {
  [USERS_FEATURE]: 'users',
  [EXTERNAL_CA_FEATURE]: 'external certificate authorities',
  [SECRET_DRIVERS_FEATURE]: 'secrets of drivers',
  [IPV6_FEATURE]: 'networks with IPv6',
  [ENCRYPTION_FEATURE]: 'encrypted networks',
  [POLICIES_FEATURE]: 'policies between services',
  [PARTITION_FEATURE]: PARTITION_LABEL,
  [NODE_LOCAL_FEATURE]: 'bridge, macvlan and ipvlan networks of the cluster',
  [BRIDGED_FEATURE]: 'network bridge beside others',
  [TASK_OPTIONS_FEATURE]: TASK_OPTIONS,
  [S3_OPTIONS_FEATURE]: S3_OPTIONS,
  [PROVIDER_ACCOUNTS_FEATURE]: 'users that are bound to OpenID Connect accounts',
  [EXTENDED_SPECS_FEATURE]: '64-bit integers and named resource reservations',
};

/** Throws if any manager lacks a feature, because that manager would lose the corresponding state. */
export function requireManagers(view: ReadView, feature: string): void {
  const manager = outdatedManager(view.all('node'), feature);
  if (manager === undefined) return;
  throw precondition(
    `manager ${manager} has an earlier version of Shoal, which knows no ${NAMES[feature]}: update it first`,
  );
}

/** Returns the features that all managers must support to store these cluster settings. */
export function featuresOfCluster(spec: ClusterSpec | undefined): string[] {
  return [
    ...(spec?.externalCas.length ? [EXTERNAL_CA_FEATURE] : []),
    ...(usesS3Options(spec?.backupSchedule) ? [S3_OPTIONS_FEATURE] : []),
    ...(spec?.longCertExpiryMs ? [EXTENDED_SPECS_FEATURE] : []),
  ];
}

/** Returns the features that all managers must support to store this network. */
export function featuresOf(spec: NetworkSpec | undefined): string[] {
  return [
    ...(isNodeLocal(spec) ? [NODE_LOCAL_FEATURE] : []),
    ...(spec?.ipv6 ? [IPV6_FEATURE] : []),
    ...(isEncrypted(spec?.driverOptions) ? [ENCRYPTION_FEATURE] : []),
    ...policyFeature(spec?.labels),
  ];
}

/** Returns the features that all managers must support to store and enforce this service spec. */
export function featuresOfService(spec: Partial<ServiceSpec> = {}): string[] {
  const { labels = {}, task } = spec;
  const isAwaited = partitionPolicyOf(labels).kind !== 'keep';
  return [
    ...policyFeature(labels),
    ...(isAwaited ? [PARTITION_FEATURE] : []),
    ...(isBridgedToo(task?.networks) ? [BRIDGED_FEATURE] : []),
    ...(usesTaskOptions(task) ? [TASK_OPTIONS_FEATURE] : []),
    ...(isExtended(spec) ? [EXTENDED_SPECS_FEATURE] : []),
  ];
}

function isExtended({ task, update, rollback }: Partial<ServiceSpec>): boolean {
  return (
    [task, update, rollback].some((part) => part?.largeIntegers !== undefined) ||
    (task?.resources?.reservations?.generic ?? []).some(({ value }) => value?.$case === 'named')
  );
}

/** A manager without this feature would not send the access policy to the nodes. */
function policyFeature(labels: Readonly<Record<string, string>> = {}): string[] {
  return ALLOW_FROM_LABEL in labels ? [POLICIES_FEATURE] : [];
}

/** Returns the name of the first feature that the cluster uses and `features` lacks, or undefined if there is none. */
export function unknownFeature(view: ReadView, features: readonly string[]): string | undefined {
  const used = new Set<string>();
  if (view.count('user') > 0) used.add(USERS_FEATURE);
  for (const { spec } of view.all('network')) {
    for (const feature of featuresOf(spec)) used.add(feature);
  }
  for (const { spec } of view.all('service')) {
    for (const feature of featuresOfService(spec)) used.add(feature);
  }
  for (const { spec } of view.all('secret')) if (spec?.driver) used.add(SECRET_DRIVERS_FEATURE);
  for (const user of view.all('user'))
    if (user.providerAccount) used.add(PROVIDER_ACCOUNTS_FEATURE);
  for (const feature of featuresOfCluster(view.cluster()?.spec)) used.add(feature);
  const unknown = [...used].find((feature) => !features.includes(feature));
  return unknown && NAMES[unknown];
}
