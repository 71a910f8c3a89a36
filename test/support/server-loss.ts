import { serverLossOf } from '../../manager/problems/server-loss.ts';
import { Mirror } from '../../manager/scheduling/scheduler/mirror.ts';
import type { ReadView } from '../../manager/store/types.ts';
import { SOCKET_CALLER } from '../../shared/access/caller.ts';
import type { Clock } from '../../shared/clock.ts';
import type { ListServerLossRequest } from '../../shared/gen/shoal/v1/operations.ts';
import { partialFake } from './partial-fake.ts';

/** Returns a store with the account that a scheduler would have of it. */
export function lossSourceOf(store: ReadView) {
  const mirror = new Mirror();
  mirror.load(store, 0);
  return { store, mirror, clock: partialFake<Clock>({ monotonicMs: () => 0 }) };
}

/** Returns the answer about the loss of a server, for a store on which no scheduler runs. */
export function askServerLoss(
  store: ReadView,
  { stack = '', includesUnknown = true }: Partial<ListServerLossRequest> = {},
  caller = SOCKET_CALLER,
) {
  return serverLossOf(lossSourceOf(store), caller, { stack, includesUnknown });
}
