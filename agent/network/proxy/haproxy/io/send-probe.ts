import { request } from 'node:http';
import { ShoalError } from '../../../../../shared/errors.ts';
import { PROBE_TIMEOUT_MS, type Probe } from '../../../../../shared/model/http/probe.ts';
import { PROBE_HEADERS } from '../probe.ts';

/**
 * Sends a probe through the proxy that listens on `socketPath`, and discards the response's body. Returns the status, or 0 if
 * there is no response in time. Throws if the proxy does not run.
 */
export function sendProbe(
  socketPath: string,
  { address, port, protocol, host, path, headers: changes }: Probe,
  signal: AbortSignal,
  timeoutMs = PROBE_TIMEOUT_MS,
): Promise<number> {
  const headers = {
    host,
    'user-agent': 'Shoal-Probe',
    accept: '*/*',
    'x-forwarded-host': host,
    'x-forwarded-proto': 'https',
    // Node sends one byte for each character.
    ...Object.fromEntries(
      changes.flatMap(({ name, value }) =>
        value === '' ? [] : [[name, Buffer.from(value).toString('latin1')]],
      ),
    ),
    [PROBE_HEADERS.address]: address,
    [PROBE_HEADERS.port]: port,
    [PROBE_HEADERS.protocol]: protocol,
  };
  return new Promise((resolve, reject) => {
    const sent = request({ socketPath, path, headers, agent: false, signal, timeout: timeoutMs });
    const end = (status = 0) => {
      resolve(status);
      sent.destroy();
    };
    sent.on('response', ({ statusCode }) => end(statusCode)).on('timeout', end);
    sent.on('error', (cause) => {
      reject(new ShoalError('unavailable', `cannot reach HAProxy: ${cause.message}`, { cause }));
    });
    sent.end();
  });
}
