/** Values of `bind-propagation`; the first is the default. */
export const PROPAGATIONS: readonly string[] = [
  'rprivate',
  'private',
  'rshared',
  'shared',
  'rslave',
  'slave',
];
