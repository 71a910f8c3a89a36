import type { Socket } from 'node:net';
import type { Readable } from 'node:stream';
import type { PeerCertificate, TLSSocket } from 'node:tls';
import {
  Metadata,
  type MethodDefinition,
  Server,
  ServerCredentials,
  type ServerDuplexStream,
  type ServerUnaryCall,
  type ServerWritableStream,
  type ServiceDefinition,
  type UntypedHandleCall,
  type UntypedServiceImplementation,
} from '@grpc/grpc-js';
import { ShoalError } from '../../errors.ts';
import { type Log, silentLog } from '../../log.ts';
import type { IdentitySource } from '../../pki/identity.ts';
import type { CallContext } from '../call-context.ts';
import type { Caller } from '../caller.ts';
import { loggedStatus } from '../status.ts';
import { MESSAGE_MAX_BYTES } from './client.ts';
import { callerOf, listenForCluster, parseTarget } from './cluster-listener.ts';
import { DroppedRoots } from './dropped-roots.ts';
import { type LinkMethod, LinkServer } from './link-server.ts';
import { linkPathOf, listenAt } from './link-socket.ts';

/** The per-server dependencies of a gRPC handler. */
type ServerEnvironment = Readonly<{
  callerOf: (call: ServerCall) => Caller | undefined;
  log: Log;
}>;
/** The members that all four kinds of grpc-js calls share. */
type ServerCall = Pick<
  ServerUnaryCall<unknown, unknown>,
  'metadata' | 'getDeadline' | 'getAuthContext' | 'getPeer'
> &
  Pick<NodeJS.EventEmitter, 'once' | 'off'>;

declare const types: unique symbol;
/** A handler that is not yet bound to a server. Create one with `handleUnary`, `handleServerStream` or `handleBidi`. */
export type Handler<Req, Res> = Readonly<{
  grpc: (environment: ServerEnvironment) => UntypedHandleCall;
  onLink: (definition: AnyMethod) => LinkMethod;
  [types]?: (request: Req) => Res;
}>;
type AnyMethod = MethodDefinition<unknown, unknown>;

export type UnaryFunction<Req, Res> = (request: Req, context: CallContext) => Promise<Res> | Res;
export type ServerStreamFunction<Req, Res> = (
  request: Req,
  context: CallContext,
) => AsyncIterable<Res>;
export type BidiFunction<Req, Res> = (
  requests: AsyncIterable<Req>,
  context: CallContext,
) => AsyncIterable<Res>;

/**
 * Creates a unary handler. Thrown errors become statuses (shared/rpc/status.ts), and those that are not a ShoalError
 * are also logged.
 */
export function handleUnary<Req, Res>(fn: UnaryFunction<Req, Res>): Handler<Req, Res> {
  return {
    grpc: (environment) => (call: ServerUnaryCall<Req, Res>, callback: UnaryCallback<Res>) => {
      const { context, done } = contextOf(call, environment);
      answer(fn, call.request, context).then(
        (response) => {
          done();
          callback(null, response);
        },
        (error: unknown) => {
          done();
          callback(toServerError(error, call.getPath(), environment.log));
        },
      );
    },
    onLink: ({ requestDeserialize, responseSerialize }) => ({
      kind: 'unary',
      serve: async (bytes, context) =>
        responseSerialize(await fn(requestDeserialize(bytes) as Req, context)),
    }),
  };
}

/** Calls `fn` and turns a synchronous throw into a rejected promise. */
async function answer<Req, Res>(
  fn: UnaryFunction<Req, Res>,
  request: Req,
  context: CallContext,
): Promise<Res> {
  return fn(request, context);
}
type UnaryCallback<Res> = (error: ServerError | null, response?: Res) => void;

/**
 * Creates a server-streaming handler. Messages are pulled from `fn` only as the transport accepts them, so a slow
 * client applies backpressure.
 */
export function handleServerStream<Req, Res>(
  fn: ServerStreamFunction<Req, Res>,
): Handler<Req, Res> {
  return {
    grpc: (environment) => (call: ServerWritableStream<Req, Res>) => {
      const untyped = call as ServerWritableStream<unknown, unknown>;
      const { context, done } = contextOf(untyped, environment);
      void pump(untyped, context, environment, () => fn(call.request, context)).finally(done);
    },
    onLink: ({ requestDeserialize, responseSerialize }) => ({
      kind: 'stream',
      async *serve(bytes, context) {
        const request = requestDeserialize(bytes) as Req;
        for await (const response of fn(request, context)) yield responseSerialize(response);
      },
    }),
  };
}

/**
 * Creates a bidirectional handler, with the same backpressure as handleServerStream. `requests` ends when the client
 * closes its side, and throws if the connection is lost.
 */
export function handleBidi<Req, Res>(fn: BidiFunction<Req, Res>): Handler<Req, Res> {
  return {
    grpc: (environment) => (call: ServerDuplexStream<Req, Res>) => {
      const untyped = call as ServerDuplexStream<unknown, unknown>;
      const { context, done } = contextOf(untyped, environment);
      const requests = requestsOf<Req>(call, context.signal);
      void pump(untyped, context, environment, () => fn(requests, context)).finally(done);
    },
    onLink: ({ requestDeserialize, responseSerialize }) => ({
      kind: 'bidi',
      async *serve(requests, context) {
        const decoded = decodedBy(requestDeserialize as (bytes: Buffer) => Req, requests);
        for await (const response of fn(decoded, context)) yield responseSerialize(response);
      },
    }),
  };
}

async function* decodedBy<Req>(
  decode: (bytes: Buffer) => Req,
  requests: AsyncIterable<Buffer>,
): AsyncGenerator<Req> {
  for await (const bytes of requests) yield decode(bytes);
}

/** The handlers of a service, keyed by the method names in its generated definition. */
export type ServiceHandlers<S> = {
  [K in keyof S]: S[K] extends MethodDefinition<infer Req, infer Res> ? Handler<Req, Res> : never;
};

export type RpcServerOptions = Readonly<{
  identity: IdentitySource;
  log?: Log;
  /**
   * Reports whether a client whose certificate fails TLS verification is admitted as unauthenticated. By default, none
   * is.
   */
  mayRecover?: (certificatePem: string) => boolean;
}>;

/**
 * Serves one set of services on two kinds of listeners: mutual TLS for the network, and Unix sockets for this host,
 * whose callers count as the node itself. Each kind has its own gRPC server, so that nothing a client sends can make a
 * remote call appear local.
 */
export class RpcServer {
  readonly #log: Log;
  readonly #remote: Server;
  readonly #local: Server;
  readonly #identity: IdentitySource;
  readonly #mayRecover: (certificatePem: string) => boolean;
  readonly #links: LinkServer;
  readonly #droppedRoots: DroppedRoots;
  readonly #listeners: { close: () => void }[] = [];
  /** The open sockets that carry gRPC. */
  readonly #sockets = new Set<Socket>();
  #onConnection: (() => void) | undefined;
  #closing: Promise<void> | undefined;
  constructor(options: RpcServerOptions) {
    this.#log = options.log ?? silentLog;
    this.#identity = options.identity;
    this.#mayRecover = options.mayRecover ?? (() => false);
    this.#links = new LinkServer(this.#log);
    this.#droppedRoots = new DroppedRoots(options.identity);
    const limits = {
      'grpc.max_receive_message_length': MESSAGE_MAX_BYTES,
      'grpc.max_send_message_length': MESSAGE_MAX_BYTES,
      // TCP keepalive detects a lost client on an idle connection. Pings are needed only for a client that is lost while
      // data is in flight, or whose process hangs. Their timeout must outlast a stall of this process.
      'grpc.keepalive_time_ms': 60_000,
      'grpc.keepalive_timeout_ms': 30_000,
      'grpc.enable_channelz': 0,
    };
    this.#remote = new Server(limits);
    this.#local = new Server(limits);
  }

  /** Registers a service. Register all services before listening. */
  serve<S extends ServiceDefinition>(service: S, handlers: ServiceHandlers<S>): void {
    const bind = (callerOf: ServerEnvironment['callerOf']): UntypedServiceImplementation =>
      Object.fromEntries(
        Object.entries<Handler<unknown, unknown>>(handlers).map(([name, handler]) => [
          name,
          handler.grpc({ callerOf, log: this.#log }),
        ]),
      );
    // grpc-js exposes a peer certificate only if its chain was verified against the roots.
    const remoteCaller = (call: ServerCall) =>
      this.#callerOf(call.getAuthContext().sslPeerCertificate);
    this.#remote.addService(service, bind(remoteCaller));
    this.#local.addService(
      service,
      bind(() => this.#localCaller()),
    );
    for (const [name, definition] of Object.entries<AnyMethod>(service)) {
      const method = (handlers as Record<string, Handler<unknown, unknown>>)[name]?.onLink(
        definition,
      );
      if (method !== undefined) this.#links.serve(definition.path, method);
    }
  }

  /** Sets the function that is called for each connection from the network, before its client is authenticated. */
  onConnection(listener: () => void): void {
    this.#onConnection = listener;
  }

  /** Listens on `address` (host:port) and returns the bound port. Port 0 selects a free port. */
  async listen(address: string): Promise<number> {
    const injector = this.#remote.createConnectionInjector(ServerCredentials.createInsecure());
    const listener = await listenForCluster({
      ...parseTarget(address),
      identity: this.#identity,
      log: this.#log,
      mayRecover: this.#mayRecover,
      accepted: () => this.#onConnection?.(),
      // The "insecure" credentials are safe here. The listener has done the TLS handshake, and gRPC inspects the
      // injected socket.
      grpc: (socket) => {
        readCertificateOnce(socket);
        this.#trackSocket(socket);
        injector.injectConnection(socket);
      },
      link: (socket) => {
        const certificate = socket.authorized ? socket.getPeerCertificate() : undefined;
        this.#links.accept(socket, () => this.#callerOf(certificate));
      },
    });
    this.#listeners.push(listener);
    return listener.port;
  }

  /**
   * Listens on two Unix sockets with mode 0600: one for gRPC at `path`, and one for links at `linkPathOf(path)`. Stale
   * sockets from a crashed process are replaced.
   */
  async listenLocal(path: string): Promise<void> {
    const injector = this.#local.createConnectionInjector(ServerCredentials.createInsecure());
    const grpc = await listenAt(path, (socket) => {
      this.#trackSocket(socket);
      injector.injectConnection(socket);
    });
    const links = await listenAt(linkPathOf(path), (socket) =>
      this.#links.accept(socket, () => this.#localCaller()),
    );
    this.#listeners.push(grpc, links);
  }

  #trackSocket(socket: Socket): void {
    this.#sockets.add(socket);
    socket.once('close', () => this.#sockets.delete(socket));
  }

  /**
   * Returns the caller for a certificate that was verified at the handshake, unless its root has been dropped since.
   */
  #callerOf(certificate: PeerCertificate | undefined): Caller | undefined {
    if (certificate !== undefined && this.#droppedRoots.issued(certificate)) return undefined;
    return callerOf(certificate);
  }

  /** Anyone who can open the local socket acts as the node itself, with administrator rights. */
  #localCaller(): Caller {
    return { ...this.#identity.current().holder, role: 'manager', local: true };
  }

  /**
   * Gives active calls `graceMs` to finish, then closes all connections. Streams do not end on their own, so abort them
   * first.
   */
  close(graceMs = 1_000): Promise<void> {
    this.#closing ??= this.#close(graceMs);
    return this.#closing;
  }

  async #close(graceMs: number): Promise<void> {
    this.#droppedRoots.close();
    for (const listener of this.#listeners) listener.close(); // This also removes a Unix socket's file.
    await Promise.all([
      this.#links.close(graceMs),
      ...[this.#remote, this.#local].map((server) => shutDown(server, graceMs)),
    ]);
    // Forcing shutdown after a graceful attempt can leave a session's socket half open, and its client would hang.
    for (const socket of this.#sockets) socket.destroy();
  }
}

/**
 * Caches the peer certificate, which never changes on a connection. gRPC reads it for every call, which would cost a
 * quarter of an idle leader's CPU.
 */
function readCertificateOnce(socket: TLSSocket): void {
  const certificate = socket.getPeerCertificate();
  Object.assign(socket, { getPeerCertificate: () => certificate });
}

function shutDown(server: Server, graceMs: number): Promise<void> {
  return new Promise((resolve) => {
    const timer = setTimeout(() => {
      server.forceShutdown();
      resolve(); // tryShutdown() does not always call back after sessions are destroyed.
    }, graceMs);
    server.tryShutdown(() => {
      clearTimeout(timer);
      resolve();
    });
  });
}

function contextOf(
  call: ServerCall,
  environment: ServerEnvironment,
): { context: CallContext; done: () => void } {
  const controller = new AbortController();
  const onCancel = () =>
    controller.abort(new ShoalError('cancelled', 'the client disconnected or cancelled the call'));
  call.once('cancelled', onCancel);
  const deadline = call.getDeadline();
  const deadlineAtMs = deadline instanceof Date ? deadline.getTime() : deadline;
  return {
    context: {
      caller: environment.callerOf(call),
      peer: peerOf(call),
      signal: controller.signal,
      metadata: (key) => call.metadata.get(key)[0]?.toString(),
      deadlineAtMs: Number.isFinite(deadlineAtMs) ? deadlineAtMs : undefined,
    },
    done: () => call.off('cancelled', onCancel),
  };
}

/** Returns the client's address, or undefined for a socket without one, which gRPC reports as `unknown`. */
function peerOf(call: ServerCall): string | undefined {
  const peer = call.getPeer();
  return peer === 'unknown' ? undefined : peer;
}

async function pump(
  call: ServerWritableStream<unknown, unknown> | ServerDuplexStream<unknown, unknown>,
  context: CallContext,
  environment: ServerEnvironment,
  open: () => AsyncIterable<unknown>,
): Promise<void> {
  try {
    for await (const message of open()) {
      if (context.signal.aborted) return;
      if (!call.write(message)) await drained(call, context.signal);
    }
    call.end();
  } catch (error) {
    // A client that cancelled the call does not read its status.
    if (context.signal.aborted) return;
    call.emit('error', toServerError(error, call.getPath(), environment.log));
  }
}

function drained(call: NodeJS.EventEmitter, signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    const settle = () => {
      call.off('drain', settle);
      signal.removeEventListener('abort', settle);
      resolve();
    };
    call.once('drain', settle);
    signal.addEventListener('abort', settle, { once: true });
  });
}

async function* requestsOf<Req>(
  call: ServerDuplexStream<Req, unknown>,
  signal: AbortSignal,
): AsyncGenerator<Req, void, void> {
  const readable = call as unknown as Readable;
  try {
    // Exiting the loop early must not destroy the stream, because its response side may still be writing.
    for await (const request of readable.iterator({ destroyOnReturn: false })) {
      yield request as Req;
    }
  } catch (error) {
    // A cancelled call is destroyed, which the iterator reports as a premature close.
    throw signal.aborted ? signal.reason : error;
  }
  // Node's HTTP/2 reports a reset stream as ended first and as closed a moment later, so wait before checking for
  // cancellation.
  await new Promise(setImmediate);
  signal.throwIfAborted();
}

type ServerError = Error & { code: number; details: string; metadata: Metadata };

function toServerError(error: unknown, path: string, log: Log): ServerError {
  const status = loggedStatus(error, path, log);
  const metadata = new Metadata();
  for (const [key, value] of Object.entries(status.metadata)) metadata.set(key, value);
  return Object.assign(new Error(status.details), {
    code: status.code,
    details: status.details,
    metadata,
  });
}
