import { ShoalError } from '../../../../shared/errors.ts';
import {
  type AssignmentChange,
  DispatcherService,
  type OwnItemsRequest,
  type OwnItemsSummary,
} from '../../../../shared/gen/shoal/v1/dispatcher.ts';
import { localCredentials, openChannel, serverStream } from '../../../../shared/rpc/io/client.ts';
import type { OwnItems } from '../../task/saved-items.ts';

const DEADLINE_MS = 15_000;

/** Reads this node's secrets, certificates and routes from the store of its own manager, which needs no leader. */
export async function readOwnItems(
  socketPath: string,
  request: OwnItemsRequest,
  signal: AbortSignal,
): Promise<OwnItems> {
  // A new channel does not back off while the manager starts.
  const channel = openChannel(`unix://${socketPath}`, localCredentials(), {
    'grpc.use_local_subchannel_pool': 1,
  });
  try {
    let summary: OwnItemsSummary | undefined;
    const changes: AssignmentChange[] = [];
    const options = { signal, deadlineMs: DEADLINE_MS };
    const items = serverStream(channel, DispatcherService.readOwnItems, request, options);
    for await (const { kind } of items) {
      if (kind?.$case === 'summary') summary = kind.value;
      else if (kind?.$case === 'change') changes.push(kind.value);
    }
    if (summary === undefined) throw new ShoalError('internal', 'the manager sent no summary');
    return { summary, changes };
  } finally {
    channel.close();
  }
}
