import type { IncomingMessage } from 'node:http';
import { Duplex as NodeDuplex } from 'node:stream';
import type { WebSocket } from 'ws';
import type { Duplex } from '../../http/http.ts';

/** A message is buffered until it is complete. A larger one closes the WebSocket with status 1009. */
const MAX_MESSAGE_BYTES = 4 << 20;
/** Pings get no response while more output than this is waiting for the client. */
const MAX_UNSENT_BYTES = 256 << 10;
const NORMAL_CLOSURE = 1_000;

export function isWebSocket({ headers }: IncomingMessage): boolean {
  return headers.upgrade?.toLowerCase() === 'websocket' && 'sec-websocket-key' in headers;
}

/**
 * Completes the WebSocket handshake on a raw connection, and calls `run` unless the handshake is invalid. As in Docker, the
 * messages form a byte stream in each direction. The caller closes the connection.
 */
export async function serveWebSocket(
  request: IncomingMessage,
  raw: Duplex,
  run: (duplex: Duplex) => Promise<void>,
): Promise<void> {
  const { WebSocketServer, createWebSocketStream } = await import('ws');
  const server = new WebSocketServer({
    noServer: true,
    clientTracking: false,
    maxPayload: MAX_MESSAGE_BYTES,
    autoPong: false,
    skipUTF8Validation: true,
    handleProtocols: () => false,
  });
  const connection = streamOf(raw);
  const closed = new Promise<undefined>((resolve) => connection.once('close', resolve));
  const opened = new Promise<WebSocket>((resolve) =>
    server.handleUpgrade(request, connection, Buffer.alloc(0), resolve),
  );
  const socket = await Promise.race([opened, closed.then(() => undefined)]);
  if (socket === undefined) return;
  socket.on('ping', (data) => {
    if (socket.bufferedAmount <= MAX_UNSENT_BYTES) socket.pong(data);
  });
  // An invalid frame makes `input` throw. The listener covers a handler that reads no input.
  const messages = createWebSocketStream(socket).on('error', () => undefined);
  try {
    await run({
      input: () => messages.iterator({ destroyOnReturn: false }),
      // As on a raw connection, output for a client that has left is dropped.
      write: (data) => new Promise((resolve) => socket.send(data, () => resolve())),
    });
    socket.close(NORMAL_CLOSURE);
  } finally {
    connection.end();
    await closed;
  }
}

/** Returns a stream that closes when its output has ended, and leaves the raw connection open. */
function streamOf(raw: Duplex): NodeDuplex {
  const input = raw.input()[Symbol.asyncIterator]();
  const stream: NodeDuplex = new NodeDuplex({
    read() {
      input.next().then(
        ({ done, value }) => stream.push(done ? null : value),
        (error: Error) => stream.destroy(error),
      );
    },
    writev(chunks, done) {
      raw.write(Buffer.concat(chunks.map(({ chunk }) => chunk))).then(() => done(), done);
    },
  });
  return stream.once('finish', () => stream.destroy());
}
