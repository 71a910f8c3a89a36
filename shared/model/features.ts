/**
 * Parts of the replicated state that earlier versions of managers cannot hold. They are used once all managers know them; a
 * manager that does not refuses the entries, and so does not lose them in silence.
 */
export const USERS_FEATURE = 'users';
export const EXTERNAL_CA_FEATURE = 'external-ca';
export const IPV6_FEATURE = 'ipv6-networks';
export const ENCRYPTION_FEATURE = 'encrypted-networks';
export const POLICIES_FEATURE = 'network-policies';
/** Hosts need it, too: one that does not know it goes on with tasks that others have replaced. */
export const PARTITION_FEATURE = 'partition-policies';
/** The network `bridge` beside others. */
export const BRIDGED_FEATURE = 'bridge-beside-networks';
/** Hosts need it, too: one that does not know it would mount an empty secret. */
export const SECRET_DRIVERS_FEATURE = 'secret-drivers';
/** Networks of the cluster with the drivers bridge, macvlan and ipvlan. */
export const NODE_LOCAL_FEATURE = 'node-local-networks';
/** See `usesTaskOptions`. Hosts need it, too: one that does not know it would run the task without them. */
export const TASK_OPTIONS_FEATURE = 'task-options';
/** See `usesS3Options`. */
export const S3_OPTIONS_FEATURE = 's3-options';
/** Users that are bound to an OpenID Connect account. */
export const PROVIDER_ACCOUNTS_FEATURE = 'provider-accounts';
/** Integers beyond 2^53 in specs, and generic resources that are reserved by name. */
export const EXTENDED_SPECS_FEATURE = 'extended-specs';

/** That this version knows. */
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
