import { type Clock, sleep } from '../../../shared/clock.ts';
import { messageOf } from '../../../shared/errors.ts';
import type { InboundCheck } from '../../../shared/gen/shoal/v1/dispatcher.ts';
import type { Log } from '../../../shared/log.ts';
import { joinHostPort } from '../../../shared/model/network/host-port.ts';

export type InboundDeps = Readonly<{
  /**
   * This node's advertised address and the port that every node listens on. Undefined if this node does not listen on
   * that port.
   */
  own: InboundCheck | undefined;
  /** Asks a manager on another host to connect to this node. Resolves to undefined if no manager can do that. */
  ask: (own: InboundCheck, signal: AbortSignal) => Promise<boolean | undefined>;
  /** Called when `problem` changes. */
  onChange: () => void;
  clock: Clock;
  log: Log;
}>;

const RECHECK_MS = 30_000;

/** Detects that other nodes cannot connect to this one, for example behind masquerading NAT. */
export class InboundMonitor {
  readonly #deps: InboundDeps;
  readonly #first = Promise.withResolvers<void>();
  #problem: string | undefined;
  #hasFailed = false;

  constructor(deps: InboundDeps) {
    this.#deps = deps;
  }

  /** Undefined while the node is reachable, or not known to be unreachable. */
  get problem(): string | undefined {
    return this.#problem;
  }

  /** Resolves after the first check, whatever its result. */
  get checked(): Promise<void> {
    return this.#first.promise;
  }

  /** Checks once, and then repeatedly for as long as the node is unreachable or no manager answers. */
  async run(signal: AbortSignal): Promise<void> {
    await this.check(signal);
    this.#first.resolve();
    while (!signal.aborted) {
      await sleep(this.#deps.clock, RECHECK_MS, signal);
      if (this.#problem !== undefined || this.#hasFailed) await this.check(signal);
    }
  }

  /** Never throws. If no manager answers, the last result is kept. */
  async check(signal: AbortSignal): Promise<void> {
    const { own, ask, onChange, log } = this.#deps;
    if (own === undefined) return;
    this.#hasFailed = false;
    const isReachable = await ask(own, signal).catch((error: unknown) => {
      this.#hasFailed = true;
      log.debug('cannot check whether other nodes can connect to this node', {
        error: messageOf(error),
      });
      return undefined;
    });
    if (isReachable === undefined || isReachable === (this.#problem === undefined)) return;
    const address = joinHostPort(own.address, own.port);
    this.#problem = isReachable
      ? undefined
      : `this node can only connect outward: it is not reachable at ${address}. Overlay networks, the routing mesh, remote exec and promotion need inbound connections. Open the cluster's ports in the firewall or, behind one-to-one NAT, join with the public address as --advertise-addr`;
    if (this.#problem === undefined) log.info('this node is reachable again', { address });
    else log.warn(this.#problem);
    onChange();
  }
}
