import { createHash } from 'node:crypto';
import type { IncomingMessage } from 'node:http';
import type { Duplex } from '../../http/http.ts';
import { ClientFrames, closeFrame, dataFrame } from '../streams/websocket-frames.ts';

/** The GUID from RFC 6455 with which a server proves that it understood the WebSocket handshake. */
const MAGIC = '258EAFA5-E914-47DA-95CA-C5AB0DC85B11';

/** Returns the response headers for a WebSocket handshake, or undefined if the client requested another protocol. */
export function webSocketHeaders({ headers }: IncomingMessage): string | undefined {
  const key = headers['sec-websocket-key'];
  if (headers.upgrade?.toLowerCase() !== 'websocket' || key === undefined) return undefined;
  const accept = createHash('sha1').update(`${key}${MAGIC}`).digest('base64');
  return `Connection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Accept: ${accept}\r\n`;
}

/** Wraps a raw connection in WebSocket framing. `end` sends a close frame. */
export function webSocketDuplex(raw: Duplex): Duplex & { end(): Promise<void> } {
  return {
    async *input() {
      const frames = new ClientFrames();
      for await (const chunk of raw.input()) {
        const { data, answers, isClosed } = frames.push(chunk);
        for (const answer of answers) await raw.write(answer);
        yield* data;
        if (isClosed) return;
      }
    },
    write: (data) => raw.write(dataFrame(data)),
    end: () => raw.write(closeFrame()),
  };
}
