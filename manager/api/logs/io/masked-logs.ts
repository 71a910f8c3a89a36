import type { LogBatch, LogMessage } from '../../../../shared/gen/shoal/v1/logs.ts';
import { compressLines, decompressLines } from '../../../../shared/io/log-compression.ts';
import type { Mask } from '../../../../shared/text/mask.ts';

/** Matches the time, the stream and the flag of a line in a block, and then its text. */
const LINE = /^(\S+ \S+ \S )([^\n]*)/gm;

/** Yields the batches with their lines masked. `maskOf` returns undefined for a service whose lines are relayed unread. */
export async function* maskedLogs(
  batches: AsyncIterable<LogBatch>,
  maskOf: (serviceId: string) => Mask | undefined,
): AsyncGenerator<LogBatch> {
  // A service can be removed while its last lines are in transit.
  const known = new Map<string, Mask | undefined>();
  for await (const batch of batches) {
    const messages = batch.messages.map((message) => {
      const mask = maskOf(message.serviceId) ?? known.get(message.serviceId);
      known.set(message.serviceId, mask);
      return mask ? maskedMessage(message, mask) : message;
    });
    yield { ...batch, messages };
  }
}

function maskedMessage(message: LogMessage, mask: Mask): LogMessage {
  const { block } = message;
  if (block === undefined) return { ...message, data: maskedBytes(message.data, mask) };
  const lines = maskedBytes(decompressLines(block), (text) =>
    text.replace(LINE, (_, head: string, line: string) => head + mask(line)),
  );
  return { ...message, block: { ...block, ...compressLines(lines) } };
}

/** Bytes that are not UTF-8 stay as they are unless the data has a secret. */
function maskedBytes(data: Buffer, mask: Mask): Buffer {
  const text = Buffer.from(data).toString();
  const masked = mask(text);
  return masked === text ? data : Buffer.from(masked);
}
