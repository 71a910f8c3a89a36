import {
  createServer,
  type IncomingHttpHeaders,
  type OutgoingHttpHeaders,
  type ServerHttp2Stream,
} from 'node:http2';
import type { Socket } from 'node:net';
import { Duplex } from 'node:stream';
import { ShoalError } from '../../../../shared/errors.ts';
import { BytesMessage } from '../../../../shared/gen/buildkit/common.ts';
import { drained } from '../../../../shared/io/drained.ts';
import { buildStatus, statusDetails } from '../build-status.ts';
import { ClientFailure } from '../builds.ts';
import { GrpcMessages, grpcFrame } from '../grpc-frames.ts';

export type CallContext = Readonly<{
  /** Aborts when the client cancels the call or disconnects. */
  signal: AbortSignal;
  metadata: (name: string) => string | undefined;
  /** Sends a response header. Must be called before the first message. */
  tell: (name: string, value: string) => void;
}>;

/** A method definition as ts-proto generates it. */
type Method<Req, Res> = Readonly<{
  path: string;
  requestDeserialize: (bytes: Buffer) => Req;
  responseSerialize: (value: Res) => Buffer;
}>;
type Serve = (stream: ServerHttp2Stream, headers: IncomingHttpHeaders) => void;
export type Route = readonly [path: string, serve: Serve];

/** Limits the error message, because headers have a size limit and percent-encoding can triple a string's length. */
const MAX_MESSAGE_CHARACTERS = 4_000;
/** Large enough for a status that contains the message twice and a Dockerfile excerpt. */
const MAX_STATUS_BYTES = 1024 * 1024;
const MAX_CALLS = 100;
/**
 * Memory limit of an HTTP/2 session in MB. Every call can have a message in flight, which would exceed Node's default
 * of 10 and cause new calls to be rejected.
 */
const MAX_SESSION_MEMORY = 512;
const UNIMPLEMENTED = 12;
const HEADERS = { ':status': 200, 'content-type': 'application/grpc' } as const;
const SUCCESS = { 'grpc-status': 0 } as const;
/** Shared instance, because creating an error is expensive. */
const CANCELLED = new ShoalError('cancelled', 'the client cancelled the build');

/**
 * Returns a function that serves gRPC on a connection. It does not use grpc-js, because the calls of a cached build do
 * very little work and that library's overhead would dominate the CPU time.
 */
export function serveCalls(routes: readonly Route[]): (socket: Socket) => void {
  const byPath = new Map(routes);
  const server = createServer({
    maxSendHeaderBlockLength: MAX_STATUS_BYTES,
    maxSessionMemory: MAX_SESSION_MEMORY,
    settings: { maxConcurrentStreams: MAX_CALLS },
  });
  server.on('stream', (stream: ServerHttp2Stream, headers) => {
    stream.on('error', () => undefined); // The stream also emits `close`, which ends the call.
    const path = headers[':path'] ?? '';
    const serve = byPath.get(path);
    if (serve !== undefined) serve(stream, headers);
    else new Answer(stream.resume()).end(statusHeaders(UNIMPLEMENTED, `unknown method ${path}`));
  });
  return (socket) => void server.emit('connection', socket);
}

export function unary<Req, Res>(
  method: Method<Req, Res>,
  reply: (request: Req, context: CallContext) => Promise<NoInfer<Res>>,
): Route {
  return withRequest(method, async (request, context, answer) => {
    answer.end(SUCCESS, method.responseSerialize(await reply(request, context)));
  });
}

export function serverStream<Req, Res>(
  method: Method<Req, Res>,
  reply: (request: Req, context: CallContext) => AsyncIterable<NoInfer<Res>>,
): Route {
  return withRequest(method, async (request, context, answer) => {
    for await (const message of reply(request, context)) {
      if (answer.isOver) return;
      await answer.send(method.responseSerialize(message));
    }
    answer.end(SUCCESS);
  });
}

/** Returns a route that tunnels a connection through a bidirectional stream of byte messages. */
export function tunnel(
  { path }: Method<BytesMessage, BytesMessage>,
  accept: (headers: IncomingHttpHeaders, connection: Duplex) => void,
): Route {
  const serve: Serve = (stream, headers) => {
    const answer = new Answer(stream);
    const connection = new Duplex({
      read: () => void stream.resume(),
      write: (data: Buffer, _encoding, done) => {
        answer.send(BytesMessage.encode({ data }).finish()).then(() => done(), done);
      },
    });
    const end = () => answer.end(SUCCESS);
    connection.once('finish', end).once('close', end);
    eachMessage(stream, answer, (message) => {
      if (!connection.push(BytesMessage.decode(message).data)) stream.pause();
    });
    stream.once('end', () => connection.push(null)).once('close', () => connection.destroy());
    accept(headers, connection);
  };
  return [path, serve];
}

function withRequest<Req, Res>(
  method: Method<Req, Res>,
  work: (request: Req, context: CallContext, answer: Answer) => Promise<void>,
): Route {
  const serve: Serve = (stream, headers) => {
    const answer = new Answer(stream);
    let request: Req | undefined;
    eachMessage(stream, answer, (message) => {
      request = method.requestDeserialize(message);
    });
    stream.once('end', () => {
      if (answer.isOver) return;
      if (request === undefined) {
        answer.fail(new ShoalError('invalid-argument', 'incomplete gRPC request'));
        return;
      }
      const gone = new AbortController();
      stream.once('close', () => gone.abort(CANCELLED));
      const context: CallContext = {
        signal: gone.signal,
        metadata: (name) => headers[name]?.toString(),
        tell: (name, value) => answer.begin({ [name]: value }),
      };
      work(request, context, answer).catch((error: unknown) => answer.fail(error));
    });
  };
  return [method.path, serve];
}

/** Calls `take` for each message. A malformed message fails the call. */
function eachMessage(
  stream: ServerHttp2Stream,
  answer: Answer,
  take: (message: Buffer) => void,
): void {
  const messages = new GrpcMessages();
  stream.on('data', (chunk: Buffer) => {
    if (answer.isOver) return;
    try {
      for (const message of messages.push(chunk)) take(message);
    } catch (error) {
      answer.fail(error);
    }
  });
}

/** The response side of a call. Its methods do nothing after the client has disconnected. */
class Answer {
  readonly #stream: ServerHttp2Stream;
  #isFinished = false;

  constructor(stream: ServerHttp2Stream) {
    this.#stream = stream;
  }

  get isOver(): boolean {
    return this.#isFinished || this.#isClosed;
  }

  get #isClosed(): boolean {
    return this.#stream.closed || this.#stream.destroyed;
  }

  begin(headers: OutgoingHttpHeaders = {}): void {
    if (this.isOver || this.#stream.headersSent) return;
    this.#stream.respond({ ...HEADERS, ...headers }, { waitForTrailers: true });
  }

  /** Sends a message. Resolves when the stream can accept more data. */
  async send(message: Uint8Array): Promise<void> {
    this.begin();
    if (!this.isOver && !this.#stream.write(grpcFrame(message))) await drained(this.#stream);
  }

  end(status: OutgoingHttpHeaders, last?: Uint8Array): void {
    if (this.isOver) return;
    const stream = this.#stream;
    if (last !== undefined) this.begin();
    this.#isFinished = true;
    if (!stream.headersSent) {
      stream.respond({ ...HEADERS, ...status }, { endStream: true });
      return;
    }
    stream.once('wantTrailers', () => {
      if (!this.#isClosed) stream.sendTrailers(status);
    });
    stream.end(last && grpcFrame(last));
  }

  fail(error: unknown): void {
    const status = error instanceof ClientFailure ? error.status : buildStatus(error);
    const message = status.message.slice(0, MAX_MESSAGE_CHARACTERS).toWellFormed();
    const details = statusDetails({ ...status, message }).toString('base64');
    this.end({ ...statusHeaders(status.code, message), 'grpc-status-details-bin': details });
  }
}

function statusHeaders(code: number, message: string): OutgoingHttpHeaders {
  return { 'grpc-status': code, 'grpc-message': encodeURI(message) };
}
