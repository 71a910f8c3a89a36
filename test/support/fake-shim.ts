import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { createServer, type Server, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { TtrpcRequest, TtrpcResponse } from '../../shared/gen/containerd/shim.ts';

export type Call = Readonly<{
  stream: number;
  method: string;
  payload: Uint8Array;
  socket: Socket;
}>;

/** A fake containerd shim that records ttrpc calls and leaves it to the test to respond. */
export class FakeShim {
  readonly folder = mkdtempSync(join(tmpdir(), 'ttrpc-'));
  readonly path = join(this.folder, 'shim.sock');
  readonly calls: Call[] = [];
  readonly server: Server;
  connections = 0;
  #wake: () => void = () => undefined;

  constructor() {
    this.server = createServer((socket) => {
      this.connections += 1;
      let received = Buffer.alloc(0);
      socket.on('error', () => undefined);
      socket.on('data', (chunk) => {
        received = Buffer.concat([received, chunk]);
        while (received.length >= 10 && received.length >= 10 + received.readUInt32BE(0)) {
          const end = 10 + received.readUInt32BE(0);
          const { method, payload } = TtrpcRequest.decode(received.subarray(10, end));
          this.calls.push({ stream: received.readUInt32BE(4), method, payload, socket });
          received = received.subarray(end);
          this.#wake();
        }
      });
    });
  }

  async listen(): Promise<void> {
    this.server.listen(this.path);
    await once(this.server, 'listening');
  }

  async called(count: number): Promise<void> {
    while (this.calls.length < count) {
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
    }
  }

  close(): void {
    this.server.close();
    for (const { socket } of this.calls) socket.destroy();
    rmSync(this.folder, { recursive: true });
  }
}

export function response(stream: number, text: string, status?: { code: number; message: string }) {
  const body = TtrpcResponse.encode({ status, payload: Buffer.from(text) }).finish();
  const header = Buffer.alloc(10);
  header.writeUInt32BE(body.length, 0);
  header.writeUInt32BE(stream, 4);
  header.writeUInt8(2, 8);
  return Buffer.concat([header, body]);
}
