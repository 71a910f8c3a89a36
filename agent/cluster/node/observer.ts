// Reports what this node observes by itself, for `shoal status` and `/readyz` while it has no session with a manager.

import type { Clock } from '../../../shared/clock.ts';
import type { LocalObserver, LocalTask } from '../../api/engine/types.ts';
import { SEARCH_MS } from '../task/boot-admission.ts';
import type { TaskManager } from '../task/manager.ts';
import { type Backend, visitorBackends } from './serving.ts';

export type NodeObserverDeps = Readonly<{
  nodeId: string;
  tasks: Pick<TaskManager, 'localTasks' | 'reach'>;
  /** Resolves if a task accepts a TCP connection from the HTTP proxy's address, and rejects otherwise. */
  connect(backend: Backend, timeoutMs: number): Promise<void>;
  clock: Clock;
}>;

const CONNECT_TIMEOUT_MS = 1_500;
const MAX_CONNECTIONS = 32;
/** Anyone who reaches `metrics-addr` can request `/readyz`, so the connections to tasks have a minimum interval. */
const RESULT_TTL_MS = 1_000;
const NO_BACKEND =
  'this node cannot reach a leader, nor a task of any route or published port: run "shoal status" on it';

export class NodeObserver implements LocalObserver {
  readonly #deps: NodeObserverDeps;
  readonly #startedAtMs: number;
  #hasHadSession = false;
  #disconnectedAtMs: number | undefined;
  #check: { isAccepted: Promise<boolean>; validUntilMs: number } | undefined;

  constructor(deps: NodeObserverDeps) {
    this.#deps = deps;
    this.#startedAtMs = deps.clock.monotonicMs();
    this.#disconnectedAtMs = deps.clock.now();
  }

  get disconnectedAtMs(): number | undefined {
    return this.#disconnectedAtMs;
  }

  get isLeaderless(): boolean {
    return this.#hasHadSession ? this.#disconnectedAtMs !== undefined : this.hasStartedAlone;
  }

  /** Whether the node has found no leader since the daemon started, and no longer waits for one. */
  get hasStartedAlone(): boolean {
    const uptimeMs = this.#deps.clock.monotonicMs() - this.#startedAtMs;
    return !this.#hasHadSession && uptimeMs >= SEARCH_MS;
  }

  setConnected(isConnected: boolean): void {
    this.#hasHadSession ||= isConnected;
    if (isConnected) this.#disconnectedAtMs = undefined;
    else this.#disconnectedAtMs ??= this.#deps.clock.now();
  }

  tasks(): readonly LocalTask[] {
    return this.#deps.tasks.localTasks();
  }

  /**
   * Without a session, a node cannot determine whether other nodes serve more than it does. Avoiding a node that serves
   * nothing loses no request. A node that serves some routes stays ready, because one lost service would otherwise take all
   * nodes out of a load balancer.
   */
  async visitorProblem(): Promise<string | undefined> {
    if (this.#disconnectedAtMs === undefined) return undefined;
    const backends = visitorBackends(this.#deps);
    if (backends === 'not-needed') return undefined;
    return (await this.#isAnyAccepting(backends)) ? undefined : NO_BACKEND;
  }

  #isAnyAccepting(backends: readonly Backend[]): Promise<boolean> {
    const { clock, connect } = this.#deps;
    if (this.#check && clock.monotonicMs() < this.#check.validUntilMs)
      return this.#check.isAccepted;
    const attempts = backends
      .slice(0, MAX_CONNECTIONS)
      .map((backend) => connect(backend, CONNECT_TIMEOUT_MS));
    const isAccepted = Promise.any(attempts).then(
      () => true,
      () => false,
    );
    const check = { isAccepted, validUntilMs: Number.POSITIVE_INFINITY };
    this.#check = check;
    void isAccepted.then(() => {
      check.validUntilMs = clock.monotonicMs() + RESULT_TTL_MS;
    });
    return isAccepted;
  }
}
