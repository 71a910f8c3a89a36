/** The values of `bind-propagation`. The first is the default. */
export const PROPAGATIONS: readonly string[] = [
  'rprivate',
  'private',
  'rshared',
  'shared',
  'rslave',
  'slave',
];
