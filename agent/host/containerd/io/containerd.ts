import {
  type CallOptions,
  Client,
  type ClientDuplexStream,
  credentials,
  Metadata,
  type ServiceError,
  status,
} from '@grpc/grpc-js';
import { type ErrorCode, ShoalError } from '../../../../shared/errors.ts';

/** The part of a generated service definition that a call needs. */
type Method<Request, Response> = Readonly<{
  path: string;
  requestSerialize: (value: Request) => Buffer;
  responseDeserialize: (bytes: Buffer) => Response;
}>;
type Unary<Request, Response> = Method<Request, Response> &
  Readonly<{ requestStream: false; responseStream: false }>;
type ServerStream<Request, Response> = Method<Request, Response> &
  Readonly<{ requestStream: false; responseStream: true }>;
type Duplex<Request, Response> = Method<Request, Response> &
  Readonly<{ requestStream: true; responseStream: true }>;

export type ContainerdCall = Readonly<{
  /** The lease that owns the objects created by the call. */
  lease?: string | undefined;
  /** Defaults to 30 s. Use 0 for no deadline, which containerd's Wait call requires. */
  deadlineMs?: number;
  /** Cancels the call. Work that containerd has already started is not undone. */
  signal?: AbortSignal | undefined;
}>;

const DEFAULT_DEADLINE_MS = 30_000;
/**
 * Task and image lists arrive in one message, at about 600 bytes per item. gRPC's default limit of 4 MiB would allow
 * only 7,000 items.
 */
export const MAX_MESSAGE_BYTES = 64 << 20;

/**
 * A client for containerd's API. It uses one connection, which reconnects automatically after containerd restarts.
 * Errors are ShoalError with containerd's message.
 */
export class ContainerdClient {
  readonly address: string;
  readonly namespace: string;
  readonly #client: Client;
  /** The number of calls in progress that a restart of containerd would fail. */
  #activeCalls = 0;
  #pause: Promise<void> | undefined;

  /** `address` is the socket path. All calls use the containerd namespace `namespace`. */
  constructor(options: Readonly<{ address: string; namespace: string }>) {
    this.address = options.address;
    this.namespace = options.namespace;
    this.#client = new Client(`unix://${options.address}`, credentials.createInsecure(), {
      'grpc.max_receive_message_length': MAX_MESSAGE_BYTES,
      // Nothing reads the statistics that channelz collects for each call.
      'grpc.enable_channelz': 0,
      'grpc.initial_reconnect_backoff_ms': 50,
      'grpc.min_reconnect_backoff_ms': 50,
      'grpc.max_reconnect_backoff_ms': 500,
    });
  }

  /** Runs `restart` if no call is in progress, and makes new calls wait until containerd is back. Reports whether it ran. */
  async whileIdle(restart: () => Promise<void>): Promise<boolean> {
    if (this.#activeCalls > 0 || this.#pause !== undefined) return false;
    const pause = Promise.withResolvers<void>();
    this.#pause = pause.promise;
    try {
      await restart();
      // If the connection does not return in time, the waiting calls fail and report that.
      await new Promise((resolve) =>
        this.#client.waitForReady(Date.now() + DEFAULT_DEADLINE_MS, resolve),
      );
      return true;
    } finally {
      this.#pause = undefined;
      pause.resolve();
    }
  }

  async call<Request, Response>(
    method: Unary<Request, Response>,
    request: Request,
    call: ContainerdCall = {},
  ): Promise<Response> {
    if (this.#pause !== undefined) await this.#pause;
    const finish = this.#begin(method.path);
    return this.#unary(method, request, call).finally(finish);
  }

  #unary<Request, Response>(
    method: Unary<Request, Response>,
    request: Request,
    call: ContainerdCall,
  ): Promise<Response> {
    return new Promise((resolve, reject) => {
      const { signal } = call;
      if (signal?.aborted) {
        reject(signal.reason);
        return;
      }
      const onAbort = () => pending.cancel();
      const pending = this.#client.makeUnaryRequest(
        method.path,
        method.requestSerialize,
        method.responseDeserialize,
        request,
        this.#metadata(call.lease),
        deadline(call.deadlineMs ?? DEFAULT_DEADLINE_MS),
        (error, response) => {
          signal?.removeEventListener('abort', onAbort);
          if (error === null && response !== undefined) resolve(response);
          else if (signal?.aborted) reject(signal.reason);
          else reject(containerdError(error));
        },
      );
      signal?.addEventListener('abort', onAbort, { once: true });
    });
  }

  /** Calls a server-streaming method. Throws if the connection is lost. Breaking out of the loop cancels the call. */
  async *stream<Request, Response>(
    method: ServerStream<Request, Response>,
    request: Request,
    call: ContainerdCall = {},
  ): AsyncGenerator<Response, void, void> {
    if (this.#pause !== undefined) await this.#pause;
    const stream = this.#client.makeServerStreamRequest(
      method.path,
      method.requestSerialize,
      method.responseDeserialize,
      request,
      this.#metadata(call.lease),
      deadline(call.deadlineMs ?? 0),
    );
    const onAbort = () => stream.cancel();
    if (call.signal?.aborted) stream.cancel();
    call.signal?.addEventListener('abort', onAbort, { once: true });
    const finish = this.#begin(method.path);
    try {
      for await (const message of stream) yield message as Response;
    } catch (error) {
      if (call.signal?.aborted) throw call.signal.reason;
      throw containerdError(error);
    } finally {
      call.signal?.removeEventListener('abort', onAbort);
      stream.cancel();
      finish();
    }
  }

  duplex<Request, Response>(
    method: Duplex<Request, Response>,
    call: ContainerdCall = {},
  ): ClientDuplexStream<Request, Response> {
    const stream = this.#client.makeBidiStreamRequest(
      method.path,
      method.requestSerialize,
      method.responseDeserialize,
      this.#metadata(call.lease),
      deadline(call.deadlineMs ?? 0),
    );
    return stream.once('status', this.#begin(method.path));
  }

  close(): void {
    this.#client.close();
  }

  /** Counts a call until the returned function is called. Callers of `Wait` and `Subscribe` repeat them after a restart. */
  #begin(path: string): () => void {
    const weight = /\/(Wait|Subscribe)$/.test(path) ? 0 : 1;
    this.#activeCalls += weight;
    return () => {
      this.#activeCalls -= weight;
    };
  }

  #metadata(lease: string | undefined): Metadata {
    const metadata = new Metadata({ waitForReady: this.#pause !== undefined });
    metadata.set('containerd-namespace', this.namespace);
    if (lease !== undefined) metadata.set('containerd-lease', lease);
    return metadata;
  }
}

function deadline(ms: number): CallOptions {
  return ms === 0 ? {} : { deadline: Date.now() + ms };
}

const CODES: Readonly<Record<number, ErrorCode>> = {
  [status.CANCELLED]: 'cancelled',
  [status.INVALID_ARGUMENT]: 'invalid-argument',
  [status.DEADLINE_EXCEEDED]: 'deadline-exceeded',
  [status.NOT_FOUND]: 'not-found',
  [status.ALREADY_EXISTS]: 'already-exists',
  [status.FAILED_PRECONDITION]: 'failed-precondition',
  [status.RESOURCE_EXHAUSTED]: 'resource-exhausted',
  [status.UNAVAILABLE]: 'unavailable',
  [status.UNIMPLEMENTED]: 'unimplemented',
};

/** Converts a gRPC error from containerd or its connection to a ShoalError. UNKNOWN becomes `internal`. */
export function containerdError(error: unknown): ShoalError {
  if (error instanceof ShoalError) return error;
  const { code, details, message } = (error ?? {}) as Partial<ServiceError>;
  const known = CODES[code ?? status.UNKNOWN] ?? 'internal';
  const text = details || message || 'no response';
  if (known === 'unavailable') {
    return new ShoalError(known, `containerd is unavailable: ${text}`, { cause: error });
  }
  return new ShoalError(known, text, { cause: error });
}
