import type { Caller } from '../../../shared/access/caller.ts';
import { can } from '../../../shared/access/can.ts';
import type { Release } from '../../../shared/gen/shoal/v1/objects.ts';
import type { Deployment } from '../../../shared/gen/shoal/v1/releases.ts';
import { precondition } from '../../model/errors.ts';
import type { ReadView } from '../../store/types.ts';
import { subjectOfSpec } from './changes.ts';
import { servicesOf } from './history.ts';
import { statusOf } from './status.ts';

/**
 * Throws ShoalError `failed-precondition` if the stack is no longer in the state from which the client has computed a
 * deployment. Only the releases and services that the caller can read count. `history` is newest first.
 */
export function checkPreconditions(
  view: ReadView,
  caller: Caller,
  stack: string,
  history: readonly Release[],
  { afterRelease, prunes, changes, watched }: Deployment,
): void {
  if (afterRelease !== undefined) {
    const options = { isNewest: false, withSpecs: false };
    const newest = history.find((one) => statusOf(view, caller, one, options));
    if ((newest?.number ?? 0) !== afterRelease) {
      const event = newest ? `has got release ${newest.number}` : 'was removed';
      throw precondition(
        `stack ${stack} ${event} in the meantime, so no service was changed: review the changes again`,
      );
    }
  }
  if (!prunes) return;
  const known = new Set([...watched, ...changes.map(({ name }) => name)]);
  for (const [name, { spec }] of servicesOf(view, stack)) {
    if (!known.has(name) && can(caller, 'read', subjectOfSpec(spec)))
      throw precondition(`service ${name} was created in the meantime: deploy again`);
  }
}
