import type { Socket } from 'node:net';
import { ShoalError } from '../../../../shared/errors.ts';

/** Maximum size of the INFO line, which lists every server of a cluster. */
const MAX_GREETING_BYTES = 256 * 1024;

export type Greeting = Readonly<{ tlsRequired: boolean }>;

/**
 * Reads the INFO line that a NATS server sends first, and rejects after `timeoutMs`. This probe closes `socket`. It exists
 * because the NATS client (3.4.0) has no clear error for a server that stays silent, is no NATS server or requires TLS.
 */
export function readGreeting(socket: Socket, timeoutMs: number): Promise<Greeting> {
  const { promise, resolve, reject } = Promise.withResolvers<Greeting>();
  const timer = setTimeout(() => {
    socket.destroy(
      new ShoalError('deadline-exceeded', 'the server did not send a NATS INFO line in time'),
    );
  }, timeoutMs);
  let text = '';
  socket.setEncoding('utf8');
  socket.on('data', (part: string) => {
    text += part;
    const end = text.indexOf('\r\n');
    if (end < 0 && text.length <= MAX_GREETING_BYTES) return;
    const greeting = end < 0 ? undefined : parseGreeting(text.slice(0, end));
    if (greeting === undefined) reject(notNatsError());
    else resolve(greeting);
    socket.destroy();
  });
  socket.once('error', reject);
  socket.once('close', () => {
    clearTimeout(timer);
    reject(notNatsError());
  });
  return promise;
}

function parseGreeting(line: string): Greeting | undefined {
  const [, json] = /^INFO\s+(\{.*\})\s*$/i.exec(line) ?? [];
  if (json === undefined) return undefined;
  try {
    const info: unknown = JSON.parse(json);
    const required = typeof info === 'object' && info !== null && 'tls_required' in info;
    return { tlsRequired: required && info.tls_required === true };
  } catch {
    return undefined;
  }
}

function notNatsError(): ShoalError {
  return new ShoalError('failed-precondition', 'the server is not a NATS server');
}
