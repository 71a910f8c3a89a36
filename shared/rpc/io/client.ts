import { createSecureContext } from 'node:tls';
import {
  type CallOptions,
  type ChannelCredentials,
  type ChannelOptions,
  Client,
  credentials as grpcCredentials,
  Metadata,
  type MethodDefinition,
  type ServiceError,
} from '@grpc/grpc-js';
import { messageOf, ShoalError } from '../../errors.ts';
import type { IdentitySource } from '../../pki/identity.ts';
import { holderOf } from '../../pki/roles.ts';
import { fromStatus, isFromHandler, type ReceivedStatus } from '../status.ts';
import { ClusterChannelCredentials } from './credentials.ts';

export type Channel = Client;

/** Maximum message size. gRPC's default receive limit is 4 MiB, and stream chunks are far below both limits. */
export const MESSAGE_MAX_BYTES = 8 * 1024 * 1024;

const CHANNEL_OPTIONS: ChannelOptions = {
  'grpc.max_receive_message_length': MESSAGE_MAX_BYTES,
  'grpc.max_send_message_length': MESSAGE_MAX_BYTES,
  // A host that loses power sends no FIN. Keepalive pings detect that while calls are open.
  'grpc.keepalive_time_ms': 10_000,
  'grpc.keepalive_timeout_ms': 5_000,
  'grpc.keepalive_permit_without_calls': 0,
  'grpc.initial_reconnect_backoff_ms': 100,
  'grpc.min_reconnect_backoff_ms': 100,
  'grpc.max_reconnect_backoff_ms': 2_000,
  'grpc.enable_channelz': 0,
  'grpc.enable_http_proxy': 0, // Never send cluster traffic through an HTTP proxy.
  'grpc.service_config_disable_resolution': 1,
  // The target name is also sent as the TLS server name (SNI), which must not be an IP address.
  'grpc.ssl_target_name_override': 'swarm-manager',
};

/**
 * Opens a channel to `target` (`unix:///path` or `host:port`). It connects on the first call and reconnects if the
 * connection is lost. Close it with `channel.close()`.
 */
export function openChannel(
  target: string,
  credentials: ChannelCredentials,
  options: ChannelOptions = {},
): Channel {
  return new Client(target, credentials, { ...CHANNEL_OPTIONS, ...options });
}

/**
 * Returns mutual TLS 1.3 credentials for calls to another host. The server must be a manager of the identity's cluster.
 */
export function clusterCredentials(identity: IdentitySource): ChannelCredentials {
  return new ClusterChannelCredentials(identity);
}

/**
 * Returns credentials for a node that has no certificate yet. The server must have a manager certificate from one of
 * the roots.
 */
export function clusterRootCredentials(rootsPem: string): ChannelCredentials {
  return grpcCredentials.createFromSecureContext(
    createSecureContext({ ca: rootsPem, minVersion: 'TLSv1.3' }),
    {
      checkServerIdentity: (_name, certificate) =>
        holderOf(certificate.subject)?.role === 'manager'
          ? undefined
          : new Error('the server is not a manager of the cluster'),
    },
  );
}

/** Returns credentials for Unix sockets, which are protected by their file mode. */
export function localCredentials(): ChannelCredentials {
  return grpcCredentials.createInsecure();
}

export type RpcOptions = Readonly<{
  signal?: AbortSignal | undefined;
  /** The timeout, relative to now. Without it, a call waits for as long as its connection is open. */
  deadlineMs?: number | undefined;
  metadata?: Readonly<Record<string, string>> | undefined;
  /**
   * Marks a call that changes state. If the transport fails after the request may have been sent, the error is
   * `unknown-outcome` instead of `unavailable`.
   */
  mutates?: boolean | undefined;
}>;

type StreamDefinition<Req, Res> = MethodDefinition<Req, Res>;

/** Makes a unary call. Rejects only with ShoalError, whose code is `cancelled` if the signal aborts. */
export function unary<Req, Res>(
  channel: Channel,
  method: MethodDefinition<Req, Res>,
  request: Req,
  options: RpcOptions = {},
): Promise<Res> {
  return new Promise<Res>((resolve, reject) => {
    if (options.signal?.aborted) {
      reject(cancelledError(options.signal));
      return;
    }
    const call = channel.makeUnaryRequest(
      method.path,
      method.requestSerialize,
      method.responseDeserialize,
      request,
      toMetadata(options.metadata),
      callOptions(options),
      (error, response) => {
        stop();
        if (error) reject(toShoalError(error, options));
        else if (response === undefined) {
          reject(new ShoalError('internal', `${method.path} returned no response message`));
        } else resolve(response);
      },
    );
    const stop = cancelOnAbort(call, options.signal);
  });
}

/**
 * Makes a server-streaming call. Messages are read on demand, so a slow consumer applies backpressure to the server.
 * Exiting the loop cancels the call. Throws only ShoalError.
 */
export async function* serverStream<Req, Res>(
  channel: Channel,
  method: StreamDefinition<Req, Res>,
  request: Req,
  options: RpcOptions = {},
): AsyncGenerator<Res, void, void> {
  if (options.signal?.aborted) throw cancelledError(options.signal);
  const call = channel.makeServerStreamRequest(
    method.path,
    method.requestSerialize,
    method.responseDeserialize,
    request,
    toMetadata(options.metadata),
    callOptions(options),
  );
  yield* readAll<Res>(call, options);
}

export type BidiCall<Req, Res> = Readonly<{
  /**
   * Resolves when the transport has accepted the message, so awaiting it applies backpressure. It may never settle if
   * the call has ended, so wait for `responses` at the same time.
   */
  send(message: Req): Promise<void>;
  /** Closes the request stream. The server can continue to send responses. */
  end(): void;
  /** The response stream, which can be read only once. It throws ShoalError unless the server ends the call with OK. */
  responses: AsyncIterable<Res>;
  cancel(): void;
}>;

/** Starts a bidirectional streaming call. */
export function bidiStream<Req, Res>(
  channel: Channel,
  method: StreamDefinition<Req, Res>,
  options: RpcOptions = {},
): BidiCall<Req, Res> {
  if (options.signal?.aborted) throw cancelledError(options.signal);
  const call = channel.makeBidiStreamRequest(
    method.path,
    method.requestSerialize,
    method.responseDeserialize,
    toMetadata(options.metadata),
    callOptions(options),
  );
  // `responses` reports errors. Without this listener, an error before the first read would crash the process.
  call.on('error', () => undefined);
  return {
    send: (message) =>
      new Promise((resolve, reject) => {
        call.write(message, (error?: Error | null) => {
          if (error) reject(toShoalError(error, options));
          else resolve();
        });
      }),
    end: () => call.end(),
    responses: readAll<Res>(call, options),
    cancel: () => call.cancel(),
  };
}

/**
 * Makes a client-streaming call. The next request is read only when the transport can accept it. When the call ends,
 * iteration of `requests` stops.
 */
export async function clientStream<Req, Res>(
  channel: Channel,
  method: StreamDefinition<Req, Res>,
  requests: AsyncIterable<Req>,
  options: RpcOptions = {},
): Promise<Res> {
  if (options.signal?.aborted) throw cancelledError(options.signal);
  const answer = Promise.withResolvers<Res>();
  const call = channel.makeClientStreamRequest(
    method.path,
    method.requestSerialize,
    method.responseDeserialize,
    toMetadata(options.metadata),
    callOptions(options),
    (error, response) => {
      if (error) answer.reject(toShoalError(error, options));
      else if (response === undefined) {
        answer.reject(new ShoalError('internal', `${method.path} returned no response message`));
      } else answer.resolve(response);
    },
  );
  const stop = cancelOnAbort(call, options.signal);
  let isOver = false;
  let goOn: (() => void) | undefined;
  call.on('drain', () => goOn?.());
  const sending = (async () => {
    for await (const request of requests) {
      if (isOver) break;
      if (call.write(request)) continue;
      await new Promise<void>((resolve) => {
        goOn = resolve;
      });
    }
    call.end();
  })();
  try {
    // The call can end before all requests are sent, if the server responds early or the call fails.
    await Promise.race([answer.promise, sending.then(() => answer.promise)]);
    return await answer.promise;
  } finally {
    isOver = true;
    goOn?.(); // Wake the sender, because an ended call never emits `drain`.
    stop();
    call.cancel();
  }
}

type ReadableCall = AsyncIterable<unknown> & {
  cancel(): void;
  on(event: 'error', listener: (error: Error) => void): unknown;
};

async function* readAll<Res>(
  call: ReadableCall,
  options: RpcOptions,
): AsyncGenerator<Res, void, void> {
  const stop = cancelOnAbort(call, options.signal);
  // The iterator removes its own error listener when it finishes, but the status can still arrive after that.
  call.on('error', () => undefined);
  try {
    for await (const message of call) yield message as Res;
  } catch (error) {
    throw toShoalError(error, options);
  } finally {
    stop();
    call.cancel();
  }
}

function cancelOnAbort(call: { cancel(): void }, signal: AbortSignal | undefined): () => void {
  if (signal === undefined) return () => undefined;
  const onAbort = () => call.cancel();
  signal.addEventListener('abort', onAbort, { once: true });
  return () => signal.removeEventListener('abort', onAbort);
}

function callOptions(options: RpcOptions): CallOptions {
  return options.deadlineMs === undefined ? {} : { deadline: Date.now() + options.deadlineMs };
}

function toMetadata(entries: Readonly<Record<string, string>> | undefined): Metadata {
  const metadata = new Metadata();
  for (const [key, value] of Object.entries(entries ?? {})) metadata.set(key, value);
  return metadata;
}

export function cancelledError(signal: AbortSignal): ShoalError {
  return new ShoalError('cancelled', `the call was cancelled: ${messageOf(signal.reason)}`, {
    cause: signal.reason,
  });
}

function toShoalError(error: unknown, options: RpcOptions): ShoalError {
  if (options.signal?.aborted) return cancelledError(options.signal);
  if (!isServiceError(error)) {
    return new ShoalError('internal', messageOf(error), { cause: error });
  }
  const status: ReceivedStatus = {
    code: error.code,
    details: error.details,
    metadata: (key) => {
      const [value] = error.metadata?.get(key) ?? [];
      return value === undefined ? undefined : value.toString();
    },
  };
  const result = fromStatus(status, error);
  if (options.mutates !== true || isFromHandler(status) || NEVER_SENT.test(status.details)) {
    return result;
  }
  const lost: readonly string[] = ['unavailable', 'deadline-exceeded', 'internal', 'cancelled'];
  if (!lost.includes(result.code)) return result;
  return unknownOutcome(status.details, error);
}

/** Returns the error for a state-changing call that may or may not have been applied. */
export function unknownOutcome(why: string, cause?: unknown): ShoalError {
  return new ShoalError(
    'unknown-outcome',
    `the response was lost (${why}): check the current state before retrying`,
    { cause },
  );
}

/** The grpc-js error messages for calls that were never sent. */
const NEVER_SENT =
  /^(No connection established|Name resolution failed|The channel has been closed)/;

function isServiceError(error: unknown): error is ServiceError {
  return error instanceof Error && 'code' in error && typeof error.code === 'number';
}
