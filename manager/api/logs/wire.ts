import { LogBatch, LogMessage } from '../../../shared/gen/shoal/v1/logs.ts';

const NOTHING = LogMessage.fromPartial({});

/**
 * Converts batches of log lines to RPC messages: one per batch, or one per line for an older manager that does not
 * support batches.
 */
export async function* toMessages(
  batches: AsyncIterable<LogBatch>,
  isBatched: boolean,
): AsyncGenerator<LogMessage> {
  for await (const batch of batches) {
    if (isBatched) yield { ...NOTHING, batch };
    else yield* batch.messages;
  }
}

export function toBatch(message: LogMessage): LogBatch {
  return message.batch ?? LogBatch.fromPartial({ messages: [message] });
}
