// The chores that start a replica's process again, and change nothing else.

import type { SeededRandom } from '../sim/random.ts';
import type { Project } from './project.ts';

/** `replica` is the index among the service's replicas. A restart without services applies to the whole project. */
export type Restart =
  | Readonly<{ kind: 'crash'; service: string; replica: number }>
  | Readonly<{ kind: 'restart'; services: readonly string[] }>;

export function drawRestart(
  random: SeededRandom,
  { services }: Project,
  kind: Restart['kind'],
): Restart {
  const { name, replicas } = random.pick(services);
  if (kind === 'crash') return { kind, service: name, replica: random.between(0, replicas - 1) };
  // Shoal restarts one replica after the other, so a whole project takes long.
  return { kind, services: services.length <= 2 && random.chance(0.3) ? [] : [name] };
}
