import { connect, type Socket } from 'node:net';
import { messageOf, ShoalError } from '../../../../../shared/errors.ts';
import { TtrpcRequest, TtrpcResponse } from '../../../../../shared/gen/containerd/shim.ts';
import { containerdError } from '../../../../host/containerd/io/containerd.ts';

const HEADER_BYTES = 10;
const REQUEST = 1;
const RESPONSE = 2;
/** The protocol's maximum message size. A peer that sends more is not a shim. */
const MAX_RESPONSE_BYTES = 4 << 20;

export type TtrpcCall = Readonly<{
  service: string;
  method: string;
  payload: Uint8Array;
  /** Timeout, which is also sent to the server. 0 means no timeout. */
  timeoutMs: number;
  /** Aborts the call locally. The server continues to process it. */
  signal?: AbortSignal | undefined;
}>;

type Waiter = Readonly<{ resolve: (payload: Uint8Array) => void; fail: (error: unknown) => void }>;

/**
 * A ttrpc client (see PROTOCOL.md in containerd/ttrpc) that multiplexes calls over one connection. It connects on the
 * first call and reconnects on the next call after a failure. Errors are mapped like containerd's, with `unavailable`
 * if the peer does not respond.
 */
export class TtrpcConnection {
  readonly #path: string;
  readonly #namespace: string;
  readonly #waiting = new Map<number, Waiter>();
  #isClosed = false;
  #socket: Socket | undefined;
  #received: Buffer = Buffer.alloc(0);
  /** Stream ID of the last call. Clients use odd IDs. */
  #stream = -1;

  constructor(path: string, namespace: string) {
    this.#path = path;
    this.#namespace = namespace;
  }

  call(call: TtrpcCall): Promise<Uint8Array> {
    const { method, timeoutMs, signal } = call;
    if (this.#isClosed) return Promise.reject(closedError());
    return new Promise((resolve, reject) => {
      const socket = this.#open();
      this.#stream += 2;
      const stream = this.#stream;
      const leave = () => {
        clearTimeout(timer);
        signal?.removeEventListener('abort', onAbort);
        this.#waiting.delete(stream);
      };
      const fail = (error: unknown) => {
        leave();
        reject(error);
      };
      const onAbort = () => fail(signal?.reason);
      const late = () => fail(unavailableError(`no response to ${method} in ${timeoutMs} ms`));
      const timer = timeoutMs === 0 ? undefined : setTimeout(late, timeoutMs);
      this.#waiting.set(stream, {
        resolve: (payload) => {
          leave();
          resolve(payload);
        },
        fail,
      });
      if (signal?.aborted) {
        onAbort();
        return;
      }
      signal?.addEventListener('abort', onAbort, { once: true });
      socket.write(this.#frame(stream, call));
    });
  }

  /** Closes the connection. Pending and future calls fail with `cancelled`. */
  close(): void {
    this.#isClosed = true;
    this.#onDisconnect(this.#socket, closedError);
  }

  #open(): Socket {
    if (this.#socket !== undefined) return this.#socket;
    const socket = connect(this.#path);
    this.#socket = socket;
    this.#received = Buffer.alloc(0);
    socket.on('data', (chunk) => this.#onData(socket, chunk));
    socket.on('error', (error) =>
      this.#onDisconnect(socket, () => unavailableError(messageOf(error))),
    );
    socket.on('close', () =>
      this.#onDisconnect(socket, () => unavailableError('connection closed by peer')),
    );
    return socket;
  }

  #onDisconnect(socket: Socket | undefined, error: () => ShoalError): void {
    socket?.destroy();
    if (this.#socket !== socket) return;
    this.#socket = undefined;
    for (const { fail } of [...this.#waiting.values()]) fail(error());
  }

  #onData(socket: Socket, chunk: Buffer): void {
    if (socket !== this.#socket) return;
    this.#received = this.#received.length === 0 ? chunk : Buffer.concat([this.#received, chunk]);
    while (this.#received.length >= HEADER_BYTES) {
      const length = this.#received.readUInt32BE(0);
      if (length > MAX_RESPONSE_BYTES || this.#received.readUInt8(8) !== RESPONSE) {
        this.#onDisconnect(socket, () => unavailableError('invalid ttrpc response frame'));
        return;
      }
      const end = HEADER_BYTES + length;
      if (this.#received.length < end) return;
      const waiter = this.#waiting.get(this.#received.readUInt32BE(4));
      const body = this.#received.subarray(HEADER_BYTES, end);
      this.#received = this.#received.subarray(end);
      if (waiter !== undefined) handleResponse(waiter, body);
    }
  }

  #frame(stream: number, { service, method, payload, timeoutMs }: TtrpcCall): Buffer {
    const body = TtrpcRequest.encode({
      service,
      method,
      payload: Buffer.from(payload),
      timeoutNano: timeoutMs * 1e6,
      metadata: [{ key: 'containerd-namespace-ttrpc', value: this.#namespace }],
    }).finish();
    const header = Buffer.alloc(HEADER_BYTES);
    header.writeUInt32BE(body.length, 0);
    header.writeUInt32BE(stream, 4);
    header.writeUInt8(REQUEST, 8);
    return Buffer.concat([header, body]);
  }
}

function handleResponse({ resolve, fail }: Waiter, body: Uint8Array): void {
  try {
    const { status, payload } = TtrpcResponse.decode(body);
    const { code = 0, message = '' } = status ?? {};
    if (code === 0) resolve(payload);
    else fail(containerdError({ code, details: message }));
  } catch (error) {
    fail(unavailableError(`cannot decode the ttrpc response: ${messageOf(error)}`));
  }
}

function unavailableError(why: string): ShoalError {
  return new ShoalError('unavailable', `shim: ${why}`);
}

function closedError(): ShoalError {
  return new ShoalError('cancelled', 'shim: the connection was closed');
}
