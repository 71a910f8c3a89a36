import type { Duplex } from 'node:stream';
import { frame, REQUEST_WINDOW_MS, readFrame } from '../../../../../shared/csi/io/relay-frames.ts';
import { CsiRelayRequest, CsiRelayResponse } from '../../../../../shared/gen/shoal/v1/csi_relay.ts';
import type { CsiDrivers } from '../drivers.ts';
import type { SlowCalls } from '../slow-calls.ts';
import { sendToDriver } from './driver-client.ts';

const CONTROLLER_METHOD = /^\/csi\.v1\.Controller\/[A-Za-z]+$/;
const MAX_TIMEOUT_MS = 600_000;

/** Relays one call to a controller on this host. The peer must already be authenticated as a manager of this cluster. */
export async function relayCall(
  socket: Duplex,
  drivers: Pick<CsiDrivers, 'find'>,
  slowCalls: SlowCalls,
): Promise<void> {
  const startedMs = performance.now();
  const late = setTimeout(() => socket.destroy(), REQUEST_WINDOW_MS);
  socket.write(frame(new Uint8Array()));
  const request = CsiRelayRequest.decode(await readFrame(socket).finally(() => clearTimeout(late)));
  const respond = (response: CsiRelayResponse) => {
    socket.resume();
    socket.end(frame(CsiRelayResponse.encode(response).finish()), () => socket.destroy());
  };
  const reject = (status: string, error: string) =>
    respond(CsiRelayResponse.fromPartial({ status, error }));
  const { driver, path, message, slow } = request;
  // The timer is not enough, because a process that was suspended can read the request before the timer fires.
  if (performance.now() - startedMs > REQUEST_WINDOW_MS)
    return reject('UNAVAILABLE', 'the request arrived too late');
  if (!CONTROLLER_METHOD.test(path))
    return reject('UNIMPLEMENTED', 'only calls to a controller are relayed');
  const endpoint = drivers.find(driver, 'controller')?.endpoint;
  if (endpoint === undefined)
    return reject('UNAVAILABLE', `the controller of the CSI driver ${driver} is not ready`);
  const timeoutMs = Math.min(request.timeoutMs, MAX_TIMEOUT_MS);
  const send = (deadlineMs: number) => sendToDriver(endpoint.socket, path, message, deadlineMs);
  if (slow === undefined) return respond(await send(timeoutMs));
  const key = `${driver} ${path} ${slow.key}`;
  respond(await slowCalls.wait(key, timeoutMs, () => send(slow.timeoutMs)));
}
