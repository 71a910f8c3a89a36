import type { Node } from '../../../shared/gen/shoal/v1/objects.ts';
import { isCordoned, phaseOf } from '../../../shared/maintenance/plan.ts';

type Proxy = Readonly<{ isSettled: boolean; problem: string | undefined }>;

/** Keeps load balancers away from this node, from the start of a planned reboot until its HTTP proxy serves again. */
export class RebootReadiness {
  readonly #proxy: Proxy;
  #state: 'ready' | 'rebooting' | 'awaiting-routes';

  /** `wasRebooting` is the saved value of `isRebooting`. It applies until the first update from a manager. */
  constructor(proxy: Proxy, wasRebooting: boolean) {
    this.#proxy = proxy;
    this.#state = wasRebooting ? 'rebooting' : 'ready';
  }

  get isRebooting(): boolean {
    return this.#state !== 'ready';
  }

  update(node: Pick<Node, 'maintenance'> | undefined): void {
    // An upgrade has the phase `verifying` too, but its proxy keeps running.
    const isBack = this.isRebooting && phaseOf(node?.maintenance) === 'verifying';
    this.#state = isCordoned(node) ? 'rebooting' : isBack ? 'awaiting-routes' : 'ready';
  }

  /** Returns why the node must not receive requests, or undefined if no reboot prevents it. */
  problem(): string | undefined {
    if (this.#state === 'ready') return undefined;
    if (this.#state === 'rebooting') return 'the node is being rebooted';
    const { isSettled, problem } = this.#proxy;
    if (!isSettled || problem !== undefined)
      return problem ?? 'the node has rebooted, and its HTTP proxy has no routes yet';
    // Later changes of the routes do not interrupt the proxy.
    this.#state = 'ready';
    return undefined;
  }
}
