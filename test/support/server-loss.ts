import { serverLossOf } from '../../manager/problems/server-loss.ts';
import { Mirror } from '../../manager/scheduling/scheduler/mirror.ts';
import type { ReadView } from '../../manager/store/types.ts';
import { SOCKET_CALLER } from '../../shared/access/caller.ts';
import type { Clock } from '../../shared/clock.ts';
import type { NodeContents } from '../../shared/gen/shoal/v1/objects.ts';
import type { ListServerLossRequest } from '../../shared/gen/shoal/v1/operations.ts';
import { nodeContentsJson } from '../../shared/volumes/contents-request.ts';
import type { NodeGet, NodeResponse } from '../../shared/volumes/node-report.ts';
import { partialFake } from './partial-fake.ts';

/** Returns a store with the account that a scheduler would have of it. Each node answers with its stored contents. */
export function lossSourceOf(store: ReadView) {
  const mirror = new Mirror();
  mirror.load(store, 0);
  const getFromNode: NodeGet = async ({ nodeId }) =>
    contentsResponse(store.get('node', nodeId)?.description?.contents);
  const clock = partialFake<Clock>({
    monotonicMs: () => 0,
    after: () => ({ cancel: () => undefined }),
  });
  return { store, mirror, clock, getFromNode };
}

export function contentsResponse(
  contents: NodeContents = { storage: [], problem: '' },
): NodeResponse {
  const body = JSON.stringify(nodeContentsJson.encode(contents));
  return { status: 200, chunks: ReadableStream.from([body]) };
}

/** Returns the answer about the loss of a server, for a store on which no scheduler runs. */
export function askServerLoss(
  store: ReadView,
  { stack = '', includesUnknown = true }: Partial<ListServerLossRequest> = {},
  caller = SOCKET_CALLER,
) {
  return serverLossOf(lossSourceOf(store), caller, { stack, includesUnknown });
}
