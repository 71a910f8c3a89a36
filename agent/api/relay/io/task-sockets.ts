import { createReadStream } from 'node:fs';
import { ShoalError } from '../../../../shared/errors.ts';
import { socketCounts } from '../../../../shared/io/listening-ports.ts';

/** A table of this size has about 25,000 sockets. */
const MAX_TABLE_BYTES = 4 << 20;

/** Returns the TCP socket tables of a process's network namespace. */
export async function readTcpSockets(pid: number): Promise<string> {
  // The second table is missing if IPv6 is disabled.
  const tables = socketCounts(pid).get('tcp6') ? ['tcp', 'tcp6'] : ['tcp'];
  let text = '';
  for (const table of tables) {
    for await (const chunk of createReadStream(`/proc/${pid}/net/${table}`, 'latin1')) {
      text += chunk;
      if (text.length > MAX_TABLE_BYTES)
        throw new ShoalError('resource-exhausted', 'the task has too many sockets to check them');
    }
  }
  return text;
}
