import type { Socket } from 'node:net';
import { decodeFields, encodeFields } from './hpack.ts';
import { type Connection, type Exchange, fieldOf, type Listeners, Message } from './wire.ts';

const PREFACE = 'PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n';
const [DATA, HEADERS, RST_STREAM, SETTINGS, PING, GOAWAY, WINDOW_UPDATE, CONTINUATION] = [
  0, 1, 3, 4, 6, 7, 8, 9,
];
const [END_STREAM, ACK, END_HEADERS] = [1, 1, 4];
const [REFUSED_STREAM, CANCEL] = [7, 8];
const INITIAL_WINDOW_SIZE = 4;
const MAX_FRAME_BYTES = 16_384;
const DEFAULT_WINDOW_BYTES = 65_535;
const WINDOW_BYTES = 2 ** 30;

type Stream = {
  message: Message;
  /** The sum of the peer's window updates, minus the bytes sent. */
  credit: number;
  unsent: string;
  mustEnd: boolean;
};

/** HTTP/2 for a client or a task. */
export class Http2 implements Connection {
  readonly #socket: Socket;
  readonly #listeners: Listeners;
  readonly #streams = new Map<number, Stream>();
  #input = Buffer.alloc(0);
  #prefaceBytes: number;
  #block = { bytes: Buffer.alloc(0), flags: 0 };
  #window = DEFAULT_WINDOW_BYTES;
  #streamWindow = DEFAULT_WINDOW_BYTES;

  constructor(socket: Socket, listeners: Listeners) {
    this.#socket = socket;
    this.#listeners = listeners;
    this.#prefaceBytes = listeners.onRequest ? PREFACE.length : 0;
    if (!listeners.onRequest) socket.write(PREFACE);
    this.#send(SETTINGS, 0, 0, Buffer.of(0, INITIAL_WINDOW_SIZE, ...uint32(WINDOW_BYTES)));
    this.#send(WINDOW_UPDATE, 0, 0, uint32(WINDOW_BYTES));
    socket.on('data', (chunk: Buffer) => {
      this.#read(chunk);
      this.#flush();
      listeners.onChange();
    });
    socket.on('error', () => socket.destroy());
    socket.on('close', () => {
      for (const { message } of this.#streams.values()) message.close();
      listeners.onChange();
    });
  }

  open(id = 2 * this.#streams.size + 1): Exchange {
    const stream: Stream = { message: new Message(), credit: 0, unsent: '', mustEnd: false };
    this.#streams.set(id, stream);
    if (this.#socket.destroyed) stream.message.close();
    return {
      socket: this.#socket,
      received: stream.message,
      head: (fields, hasBody) => {
        const block = encodeFields(fields);
        const isLast = !hasBody && !fieldOf(fields, ':status')?.startsWith('1');
        for (let start = 0; start < block.length; start += MAX_FRAME_BYTES) {
          const end = start + MAX_FRAME_BYTES;
          const flags =
            (end >= block.length ? END_HEADERS : 0) | (start === 0 && isLast ? END_STREAM : 0);
          this.#send(start === 0 ? HEADERS : CONTINUATION, flags, id, block.subarray(start, end));
        }
      },
      partialHead: (fields) => this.#send(HEADERS, 0, id, encodeFields(fields.slice(0, 1))),
      data: (text) => {
        stream.unsent += text;
        this.#flush();
      },
      end: () => {
        stream.mustEnd = true;
        this.#flush();
      },
      garbage: () => this.#send(CONTINUATION, 0, id, Buffer.from('garbage')),
      cancel: () => this.#send(RST_STREAM, 0, id, uint32(CANCEL)),
    };
  }

  #flush(): void {
    for (const [id, stream] of this.#streams) {
      if (stream.message.isClosed) continue;
      for (;;) {
        const allowed = Math.min(this.#window, this.#streamWindow + stream.credit, MAX_FRAME_BYTES);
        const size = Math.min(allowed, stream.unsent.length);
        if (size <= 0) break;
        this.#send(DATA, 0, id, Buffer.from(stream.unsent.slice(0, size), 'latin1'));
        stream.unsent = stream.unsent.slice(size);
        stream.credit -= size;
        this.#window -= size;
      }
      if (stream.mustEnd && stream.unsent === '') {
        stream.mustEnd = false;
        this.#send(DATA, END_STREAM, id, Buffer.alloc(0));
      }
    }
  }

  #read(chunk: Buffer): void {
    const skipped = Math.min(this.#prefaceBytes, chunk.length);
    this.#prefaceBytes -= skipped;
    let input = Buffer.concat([this.#input, chunk.subarray(skipped)]);
    while (input.length >= 9 && input.length >= 9 + input.readUIntBE(0, 3)) {
      const payload = input.subarray(9, 9 + input.readUIntBE(0, 3));
      const [type, flags, id] = [input.readUInt8(3), input.readUInt8(4), input.readUInt32BE(5)];
      if (id === 0) this.#onConnectionFrame(type, flags, payload);
      else this.#onStreamFrame(type, flags, id, payload);
      input = input.subarray(9 + payload.length);
    }
    this.#input = input;
  }

  #onConnectionFrame(type: number, flags: number, payload: Buffer): void {
    if (type === WINDOW_UPDATE) this.#window += payload.readUInt32BE();
    if (type === PING && flags !== ACK) this.#send(PING, ACK, 0, payload);
    if (type === SETTINGS && flags !== ACK) {
      for (let offset = 0; offset < payload.length; offset += 6) {
        if (payload.readUInt16BE(offset) !== INITIAL_WINDOW_SIZE) continue;
        this.#streamWindow = payload.readUInt32BE(offset + 2);
      }
      this.#send(SETTINGS, ACK, 0, Buffer.alloc(0));
    }
    if (type === GOAWAY && !this.#listeners.onRequest) {
      for (const [id, { message }] of this.#streams) {
        if (id > payload.readUInt32BE()) message.close('refused');
      }
    }
  }

  #onStreamFrame(type: number, flags: number, id: number, payload: Buffer): void {
    const { onRequest } = this.#listeners;
    if (type === HEADERS) this.#block = { bytes: Buffer.alloc(0), flags };
    if (type === HEADERS || type === CONTINUATION) {
      this.#block.bytes = Buffer.concat([this.#block.bytes, payload]);
      if (!(flags & END_HEADERS)) return;
      const exchange = this.#streams.has(id) ? undefined : this.open(id);
      const message = this.#streams.get(id)?.message ?? new Message();
      const fields = decodeFields(this.#block.bytes);
      if (fieldOf(fields, ':status')?.startsWith('1')) message.interim.push(fields);
      else message.fields = [...message.fields, ...fields];
      if (this.#block.flags & END_STREAM) finish(message);
      if (exchange) onRequest?.(exchange);
      return;
    }
    const stream = this.#streams.get(id);
    if (stream === undefined) return;
    if (type === WINDOW_UPDATE) stream.credit += payload.readUInt32BE();
    if (type === RST_STREAM) {
      const isRefused = !onRequest && payload.readUInt32BE() === REFUSED_STREAM;
      stream.message.close(isRefused ? 'refused' : 'aborted');
    }
    if (type === DATA) {
      stream.message.body += payload.toString('latin1');
      if (flags & END_STREAM) finish(stream.message);
    }
  }

  #send(type: number, flags: number, id: number, payload: Buffer): void {
    const header = Buffer.of(...uint32(payload.length).subarray(1), type, flags, ...uint32(id));
    this.#socket.write(Buffer.concat([header, payload]));
  }
}

/** A body that differs from its declared length is malformed (RFC 9113, 8.1.1). */
function finish(message: Message): void {
  const length = Number(message.get('content-length') ?? message.body.length);
  if (message.state === 'open') {
    message.state = length === message.body.length ? 'complete' : 'aborted';
  }
}

function uint32(value: number): Buffer {
  const bytes = Buffer.alloc(4);
  bytes.writeUInt32BE(value);
  return bytes;
}
