/**
 * The earlier names of commands, with their current names. An alias replaces the first words of a command line, so it
 * can also name a group. The longest alias applies. Never remove a row, because scripts use these names.
 */
export const ALIASES: Readonly<Record<string, string>> = {
  'alert-sink': 'alert sink',
  'cluster backup': 'backup create cluster',
  'cluster hosts': 'node autoscale',
  'cluster policy': 'image policy',
  'cluster restore': 'backup restore cluster',
  ingress: 'route proxy',
  'ingress acme': 'cert acme',
  'ingress certificate': 'cert',
  'node remove': 'node rm',
  'service abort': 'rollout abort',
  'service pause': 'rollout pause',
  'service promote': 'rollout promote',
  'service resume': 'rollout resume',
  setup: 'node setup',
  swarm: 'cluster',
  'swarm init': 'cluster create',
  'swarm join': 'node join',
  'swarm leave': 'node leave',
  'swarm unlock': 'node unlock',
  'volume backup': 'backup create volume',
  'volume restore': 'backup restore volume',
};
