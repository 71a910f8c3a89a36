import { type Clock, sleep } from '../../../../shared/clock.ts';
import { remedyFor, usageText } from '../../../../shared/disk/pressure.ts';
import { ShoalError } from '../../../../shared/errors.ts';
import type { Log } from '../../../../shared/log.ts';
import type { DiskMonitor } from '../../../containers/disk/monitor.ts';
import { json, type Reply } from '../../http/http.ts';
import { type Dispatch, engineDispatch } from '../dispatch.ts';
import { EngineServer } from './server.ts';

const POLL_MS = 1_000;

/**
 * Waits until the state disks are writable, because containerd cannot start before that. Meanwhile the API socket
 * answers every request except pings with the reason. Returns immediately if the disks are writable.
 */
export async function waitForWritableDisk(
  deps: Readonly<{ disk: DiskMonitor; socketPath: string; clock: Clock; log: Log }>,
  signal: AbortSignal,
): Promise<void> {
  const { disk, socketPath, clock, log } = deps;
  const readOnly = () => disk.check().find(({ isWritable }) => !isWritable);
  const first = readOnly();
  if (first === undefined) return;
  const message = `shoald is waiting to start, because ${usageText(first)}: ${remedyFor(first)}`;
  log.error(message);
  const server = new EngineServer(unavailableApi(message), { socketPath, log });
  try {
    await server.listen();
    while (readOnly() !== undefined) await sleep(clock, POLL_MS, signal);
  } catch (error) {
    throw signal.aborted ? new ShoalError('unavailable', message, { cause: error }) : error;
  } finally {
    await server.close();
  }
}

function unavailableApi(message: string): Dispatch {
  const ok = (): Reply => ({ kind: 'text', status: 200, body: 'OK', contentType: 'text/plain' });
  const pings = engineDispatch([
    ['GET /_ping', ok],
    ['HEAD /_ping', ok],
    ['GET /healthz', ok],
  ]);
  return async (request) => {
    const { reply } = await pings(request);
    return { reply: reply.kind === 'text' ? reply : json({ message }, 503) };
  };
}
