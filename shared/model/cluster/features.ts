/**
 * Features that add replicated state which older managers cannot store. A feature can be used only when all managers
 * support it. A manager without the feature rejects its log entries instead of silently dropping the data.
 */
export const USERS_FEATURE = 'users';
export const EXTERNAL_CA_FEATURE = 'external-ca';
export const IPV6_FEATURE = 'ipv6-networks';
export const ENCRYPTION_FEATURE = 'encrypted-networks';
export const POLICIES_FEATURE = 'network-policies';
/** Nodes must support this too. An older node would keep running tasks that have been replaced elsewhere. */
export const PARTITION_FEATURE = 'partition-policies';
/** Combining the `bridge` network with other networks. */
export const BRIDGED_FEATURE = 'bridge-beside-networks';
/** Nodes must support this too. An older node would mount an empty secret. */
export const SECRET_DRIVERS_FEATURE = 'secret-drivers';
/** Swarm-scoped networks with the bridge, macvlan or ipvlan driver. */
export const NODE_LOCAL_FEATURE = 'node-local-networks';
/** See `usesTaskOptions`. Nodes must support this too. An older node would run the task without the options. */
export const TASK_OPTIONS_FEATURE = 'task-options';
/** See `usesS3Options`. */
export const S3_OPTIONS_FEATURE = 's3-options';
/** Users that are bound to an OpenID Connect account. */
export const PROVIDER_ACCOUNTS_FEATURE = 'provider-accounts';
/** Integers beyond 2^53 in specs, and generic resources that are reserved by name. */
export const EXTENDED_SPECS_FEATURE = 'extended-specs';

/** The features that this version supports. */
export const FEATURES: readonly string[] = [
  USERS_FEATURE,
  EXTERNAL_CA_FEATURE,
  SECRET_DRIVERS_FEATURE,
  IPV6_FEATURE,
  ENCRYPTION_FEATURE,
  POLICIES_FEATURE,
  PARTITION_FEATURE,
  BRIDGED_FEATURE,
  NODE_LOCAL_FEATURE,
  TASK_OPTIONS_FEATURE,
  S3_OPTIONS_FEATURE,
  PROVIDER_ACCOUNTS_FEATURE,
  EXTENDED_SPECS_FEATURE,
];
