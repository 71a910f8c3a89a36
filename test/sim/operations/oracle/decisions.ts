import type { Observer, Write } from '../world/environment.ts';
import type { World } from '../world/world.ts';

/** Returns a rule that evaluates each write in the state in which it was decided, and fails if the write commits. */
export function ruleOnDecisions(
  world: World,
  rule: string,
  problemsOf: (write: Write) => Iterable<string>,
): Observer {
  const pending = new WeakMap<Write, string>();
  return {
    proposed(write) {
      if (write.author === 'agent') return;
      const [problem] = problemsOf(write);
      if (problem !== undefined) pending.set(write, problem);
    },
    committed(_batch, write) {
      const problem = pending.get(write);
      if (problem !== undefined) world.fail(rule, problem);
    },
  };
}
