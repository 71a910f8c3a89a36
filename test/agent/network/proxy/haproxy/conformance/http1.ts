import type { Socket } from 'node:net';
import {
  type Connection,
  type Exchange,
  type Fields,
  fieldOf,
  type Listeners,
  Message,
} from './wire.ts';

/** HTTP/1.1 for a client or a task. A task ignores `Connection: close` and always keeps reading. */
export class Http1 implements Connection {
  readonly #socket: Socket;
  readonly #listeners: Listeners;
  readonly #parser = this.#parse();
  #input = '';
  #message = new Message();
  #method = '';
  #endsWithConnection = false;

  constructor(socket: Socket, listeners: Listeners) {
    this.#socket = socket;
    this.#listeners = listeners;
    socket.on('data', (chunk: Buffer) => {
      this.#input += chunk.toString('latin1');
      this.#parser.next();
      listeners.onChange();
    });
    socket.on('end', () => {
      if (this.#endsWithConnection) this.#message.state = 'complete';
    });
    socket.on('error', () => socket.destroy());
    socket.on('close', () => {
      this.#message.close();
      listeners.onChange();
    });
  }

  open(): Exchange {
    const socket = this.#socket;
    const write = (text: string) => void socket.write(text, 'latin1');
    let isChunked = false;
    this.#message = new Message();
    if (socket.destroyed) this.#message.close();
    return {
      socket,
      received: this.#message,
      head: (fields, hasBody) => {
        this.#method = fieldOf(fields, ':method') ?? '';
        isChunked = hasBody && fieldOf(fields, 'content-length') === undefined;
        write(headOf(isChunked ? [...fields, ['transfer-encoding', 'chunked']] : fields));
      },
      partialHead: (fields) => write(headOf(fields).slice(0, -6)),
      data: (text) => write(isChunked ? `${text.length.toString(16)}\r\n${text}\r\n` : text),
      end: () => write(isChunked ? '0\r\n\r\n' : ''),
      garbage: () => write('\x01 garbage\r\n\r\n'),
      cancel: () => socket.destroy(),
    };
  }

  /** Yields whenever it needs more input. */
  *#parse(): Generator<void> {
    const { onRequest } = this.#listeners;
    for (;;) {
      const fields = parseHead(yield* this.#until('\r\n\r\n'), onRequest !== undefined);
      const exchange = onRequest && this.open();
      const message = this.#message;
      const status = fieldOf(fields, ':status') ?? '';
      if (status.startsWith('1')) {
        message.interim.push(fields);
        continue;
      }
      message.fields = fields;
      if (exchange) onRequest(exchange);
      const length = message.get('content-length');
      if (this.#method !== 'HEAD' && status !== '204' && status !== '304') {
        if (message.get('transfer-encoding') === 'chunked') yield* this.#chunks(message);
        else if (length !== undefined) yield* this.#body(message, Number(length));
        else if (!exchange) {
          this.#endsWithConnection = true;
          yield* this.#body(message, Number.POSITIVE_INFINITY);
        }
      }
      message.state = 'complete';
    }
  }

  *#chunks(message: Message): Generator<void> {
    for (;;) {
      const size = Number.parseInt(yield* this.#until('\r\n'), 16);
      if (size === 0) break;
      yield* this.#body(message, size || Number.POSITIVE_INFINITY);
      yield* this.#until('\r\n');
    }
    while ((yield* this.#until('\r\n')) !== '');
  }

  *#body(message: Message, length: number): Generator<void> {
    for (let left = length; left > 0; ) {
      if (this.#input === '') yield;
      const part = this.#input.slice(0, left);
      this.#input = this.#input.slice(part.length);
      message.body += part;
      left -= part.length;
    }
  }

  *#until(delimiter: string): Generator<void, string> {
    while (!this.#input.includes(delimiter)) yield;
    const text = this.#input.slice(0, this.#input.indexOf(delimiter));
    this.#input = this.#input.slice(text.length + delimiter.length);
    return text;
  }
}

function headOf(fields: Fields): string {
  const status = fieldOf(fields, ':status');
  const start = status
    ? `HTTP/1.1 ${status} Status`
    : `${fieldOf(fields, ':method')} ${fieldOf(fields, ':path')} HTTP/1.1\r\nhost: ${fieldOf(fields, ':authority')}`;
  const lines = fields.filter(([name]) => !name.startsWith(':')).map((field) => field.join(': '));
  return [start, ...lines, '', ''].join('\r\n');
}

function parseHead(head: string, isRequest: boolean): Fields {
  const [start = '', ...lines] = head.split('\r\n');
  const [first = '', second = ''] = start.split(' ');
  const fields = lines.map((line): [string, string] => {
    const colon = line.indexOf(':');
    return [line.slice(0, colon).toLowerCase(), line.slice(colon + 1).replace(/^ /, '')];
  });
  if (!isRequest) return [[':status', second], ...fields];
  return [[':method', first], [':path', second], ...fields];
}
