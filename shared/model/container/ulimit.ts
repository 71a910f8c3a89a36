import type { Ulimit } from '../../gen/shoal/v1/objects.ts';

/** The resource limit names, from setrlimit(2). */
const NAMES = new Set(
  'core cpu data fsize locks memlock msgqueue nice nofile nproc rss rtprio rttime sigpending stack'.split(
    ' ',
  ),
);

/** Returns Docker's error message if a ulimit is invalid. A negative value means unlimited. */
export function ulimitProblem({ name, soft, hard }: Ulimit): string | undefined {
  if (!NAMES.has(name)) return `invalid ulimit type: ${name}`;
  if (hard < 0 || (soft >= 0 && soft <= hard)) return undefined;
  return `ulimit ${name}: ulimit soft limit must be less than or equal to hard limit: ${soft} > ${hard}`;
}
