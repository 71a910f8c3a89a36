import { CLAIM_KEY } from '../../../../shared/access/claim.ts';
import type { CallContext } from '../../../../shared/rpc/call-context.ts';
import type { RpcOptions } from '../../../../shared/rpc/io/client.ts';
import type { LinkClient } from '../../../../shared/rpc/io/link-client.ts';
import type { MethodPath } from '../authorization.ts';
import { type ForwardDeps, onLeader } from '../forward.ts';
import { type Admitted, FORWARDED_BY, FORWARDED_FOR, type Guard } from '../guard.ts';
import type { ManagerChannels } from './manager-channels.ts';

export type MethodDeps = ForwardDeps &
  Readonly<{
    nodeId: string;
    guard: Guard;
    channels: ManagerChannels;
    /** Aborts when the manager stops, which also ends all streams. */
    stop: AbortSignal;
  }>;

type Definition<Req, Res> = Parameters<typeof LinkClient.prototype.unary<Req, Res>>[0];

/**
 * The deadline for forwarding a call that has no deadline of its own, so that the call cannot wait forever on another
 * host.
 */
const FORWARD_DEADLINE_MS = 30_000;

/** The abort reason after a stream has ended. It is shared, because creating an error is expensive. */
const STREAM_ENDED = new DOMException('the stream has ended', 'AbortError');

/** Wrappers for RPC handlers. Each one first authorizes the call against the table in `../authorization.ts`. */
export class Methods {
  readonly #deps: MethodDeps;
  readonly #streams = new Set<AbortController>();

  constructor(deps: MethodDeps) {
    this.#deps = deps;
    deps.stop.addEventListener('abort', () => {
      for (const stream of this.#streams) stream.abort(deps.stop.reason);
    });
  }

  /** Wraps a handler that runs on this manager, whether or not it is the leader. */
  here<Req, Res>(
    path: MethodPath,
    fn: (request: Req, signal: AbortSignal, admitted: Admitted) => Promise<Res> | Res,
  ) {
    return async (request: Req, context: CallContext): Promise<Res> => {
      const admitted = await this.#deps.guard.admit(path, context);
      return fn(request, context.signal, admitted);
    };
  }

  /** Wraps a handler that must run on the leader. The call is forwarded if necessary. */
  onLeader<Req, Res>(
    method: Definition<Req, Res> & Readonly<{ path: MethodPath }>,
    fn: (request: Req, signal: AbortSignal, admitted: Admitted) => Promise<Res>,
  ) {
    return async (request: Req, context: CallContext): Promise<Res> => {
      const { guard, channels } = this.#deps;
      const admitted = await guard.admit(method.path, context);
      return onLeader(this.#deps, {
        local: (signal) => fn(request, signal, admitted),
        remote: (address, signal) =>
          channels
            .linkTo(address)
            .unary(method, request, this.#forwarding(admitted, context, signal)),
        isForwarded: admitted.isForwarded,
        signal: context.signal,
        deadlineAtMs: context.deadlineAtMs,
      });
    };
  }

  /** Wraps a streaming handler. The stream ends if the caller loses its authorization. */
  stream<Req, Res>(
    path: MethodPath,
    fn: (
      request: Req,
      signal: AbortSignal,
      admitted: Admitted,
      peer: string | undefined,
    ) => AsyncIterable<Res>,
  ) {
    const { guard, stop } = this.#deps;
    const streams = this.#streams;
    return async function* (request: Req, context: CallContext): AsyncGenerator<Res> {
      const admitted = await guard.admit(path, context);
      const { signal, release } = guard.follow(path, context, admitted.user);
      // Every list is a stream, and `AbortSignal.any` would cost more than a short list does.
      const stream = new AbortController();
      const abort = () => {
        const cause = [context.signal, stop, signal].find(({ aborted }) => aborted);
        if (cause !== undefined) stream.abort(cause.reason);
      };
      abort();
      context.signal.addEventListener('abort', abort);
      signal.addEventListener('abort', abort);
      streams.add(stream);
      try {
        yield* fn(request, stream.signal, admitted, context.peer);
        signal.throwIfAborted();
      } catch (error) {
        throw signal.aborted ? signal.reason : error;
      } finally {
        release();
        streams.delete(stream);
        stream.abort(STREAM_ENDED);
      }
    };
  }

  #forwarding(admitted: Admitted, context: CallContext, signal: AbortSignal): RpcOptions {
    const { clock, nodeId } = this.#deps;
    const leftMs =
      context.deadlineAtMs === undefined
        ? FORWARD_DEADLINE_MS
        : Math.max(1, context.deadlineAtMs - clock.now());
    const claim = context.metadata(CLAIM_KEY);
    const metadata = {
      [FORWARDED_BY]: nodeId,
      [FORWARDED_FOR]: admitted.nodeId,
      ...(claim !== undefined && { [CLAIM_KEY]: claim }),
    };
    return { signal, deadlineMs: leftMs, metadata, mutates: true };
  }
}
