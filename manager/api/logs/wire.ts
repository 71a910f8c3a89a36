import { type LogBatch, LogMessage } from '../../../shared/gen/shoal/v1/logs.ts';

const NOTHING = LogMessage.fromPartial({});

/** Converts each batch of log lines to one RPC message. */
export async function* toMessages(batches: AsyncIterable<LogBatch>): AsyncGenerator<LogMessage> {
  for await (const batch of batches) yield { ...NOTHING, batch };
}
