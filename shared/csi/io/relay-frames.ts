// The protocol with which the leader calls a CSI controller through an agent. Each connection carries one call. The
// agent sends an empty frame, the leader sends a CsiRelayRequest, and the agent sends a CsiRelayResponse.
import type { Duplex } from 'node:stream';

/** The ALPN protocol of the relay, which shares a port with image transfers. */
export const CSI_RELAY_PROTOCOL = 'shoal-csi';
/**
 * The agent drops a request that arrives later than this after its first frame. Otherwise a request that a network
 * partition has delayed could reach the driver after the leader has made the opposite call.
 */
export const REQUEST_WINDOW_MS = 5_000;

const HEADER_BYTES = 4;
const MAX_FRAME_BYTES = 8 * 1024 * 1024;

export function frame(message: Uint8Array): Buffer {
  const header = Buffer.alloc(HEADER_BYTES);
  header.writeUInt32BE(message.length);
  return Buffer.concat([header, message]);
}

/** Reads one frame. The peer must not send the next frame before it has received a response to this one. */
export async function readFrame(socket: Duplex): Promise<Buffer> {
  let received = Buffer.alloc(0);
  for await (const chunk of socket.iterator({ destroyOnReturn: false })) {
    received = Buffer.concat([received, chunk]);
    if (received.length < HEADER_BYTES) continue;
    const length = received.readUInt32BE();
    if (length > MAX_FRAME_BYTES) throw new Error(`a message of ${length} bytes is too large`);
    const end = HEADER_BYTES + length;
    if (received.length >= end) return received.subarray(HEADER_BYTES, end);
  }
  throw new Error('the connection was closed');
}
