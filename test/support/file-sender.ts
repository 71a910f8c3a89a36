// Serves a local directory like a BuildKit client. It always lists the whole directory and ignores path filters.

import type { ServerDuplexStream } from '@grpc/grpc-js';
import { sendTree } from '../../agent/api/buildkit/io/send-tree.ts';
import type { OfferedService } from './build-client.ts';

const bytes = (value: Buffer) => value;

export class FileSender {
  /** Request metadata and number of bytes sent, for each transfer. */
  readonly transfers: { asked: Record<string, unknown>; bytes: number }[] = [];
  readonly #root: string;

  constructor(root: string) {
    this.#root = root;
  }

  get service(): OfferedService {
    const definition = {
      path: '/moby.filesync.v1.FileSync/DiffCopy',
      requestStream: true,
      responseStream: true,
      requestSerialize: bytes,
      requestDeserialize: bytes,
      responseSerialize: bytes,
      responseDeserialize: bytes,
    };
    return [
      { diffCopy: definition },
      {
        diffCopy: (call: ServerDuplexStream<Buffer, Buffer>) => {
          this.#serve(call).catch((error: Error) => call.destroy(error)); // For example, the build was cancelled.
        },
      },
    ];
  }

  async #serve(call: ServerDuplexStream<Buffer, Buffer>): Promise<void> {
    const transfer = { asked: call.metadata.getMap(), bytes: 0 };
    this.transfers.push(transfer);
    const send = async (message: Uint8Array) => void call.write(message as Buffer);
    // Keep the writable side open when reading ends.
    const messages = call.iterator({ destroyOnReturn: false });
    const sending = { messages, send, end: () => void call.end() };
    await sendTree(sending, this.#root, (sent) => {
      transfer.bytes += sent;
    });
  }
}
