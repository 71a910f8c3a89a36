/** The feature names that nodes of commit b03e9246 announce. Nodes of commit faa161a announce none. */
export const B03E9246_FEATURES: readonly string[] = [
  'users',
  'external-ca',
  'secret-drivers',
  'ipv6-networks',
  'encrypted-networks',
  'network-policies',
  'partition-policies',
  'bridge-beside-networks',
  'node-local-networks',
  'task-options',
];
