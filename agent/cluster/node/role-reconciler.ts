import { Backoff } from '../../../shared/async/backoff.ts';
import { type Clock, sleepOrAbort } from '../../../shared/clock.ts';
import { messageOf } from '../../../shared/errors.ts';
import type { SessionUpdate } from '../../../shared/gen/shoal/v1/dispatcher.ts';
import { NodeRole } from '../../../shared/gen/shoal/v1/objects.ts';
import type { Log } from '../../../shared/log.ts';
import type { IdentityHolder, TlsIdentity } from '../../../shared/pki/identity.ts';
import { unreachable } from '../../../shared/unreachable.ts';
import { nextRoleStep, type RoleView } from './role.ts';

/** Starts and stops the manager process when the role changes. Both operations are idempotent. */
export interface ManagerSlot {
  readonly isRunning: boolean;
  start(): Promise<void>;
  /** Stops the manager and deletes its Raft log, so that state from the old membership can never be reused. */
  retire(): Promise<void>;
}

export type RoleReconcilerDeps = Readonly<{
  nodeId: string;
  identity: IdentityHolder;
  /** Asks a manager for a new certificate and saves it. */
  renew(signal: AbortSignal): Promise<TlsIdentity>;
  manager: ManagerSlot;
  clock: Clock;
  log: Log;
}>;

// Retry delays for a certificate renewal after a role change. They match those of Swarm's agents, except for a shorter
// first delay.
const RETRY = { firstMs: 500, lastMs: 10_000 };

/** Applies the role changes that sessions report for this node. Tasks keep running during a change. */
export class RoleReconciler {
  readonly #deps: RoleReconcilerDeps;
  #pendingUpdate: Pick<RoleView, 'wanted' | 'isMember'> | undefined;
  #wake: (() => void) | undefined;

  constructor(deps: RoleReconcilerDeps) {
    this.#deps = deps;
  }

  update({ node, managers }: SessionUpdate): void {
    const role = node?.spec?.role;
    if (role === undefined) return;
    this.#pendingUpdate = {
      wanted: role === NodeRole.MANAGER ? 'manager' : 'worker',
      isMember: managers.some(({ nodeId }) => nodeId === this.#deps.nodeId),
    };
    this.#wake?.();
  }

  /** Runs until `signal` aborts. */
  async run(signal: AbortSignal): Promise<void> {
    const { clock, log } = this.#deps;
    const backoff = new Backoff(RETRY);
    while (!signal.aborted) {
      const update = this.#pendingUpdate;
      this.#pendingUpdate = undefined;
      try {
        if (update === undefined) await this.#nextUpdate(signal);
        else await this.#follow(update, signal);
        backoff.reset();
      } catch (error) {
        if (signal.aborted) return;
        log.warn('cannot change the node role yet', {
          error: messageOf(error),
          againInMs: backoff.delayMs,
        });
        this.#pendingUpdate ??= update;
        await sleepOrAbort(clock, backoff.next(), signal);
      }
    }
  }

  async #follow(update: Pick<RoleView, 'wanted' | 'isMember'>, signal: AbortSignal): Promise<void> {
    const { identity, manager, renew, log } = this.#deps;
    for (;;) {
      const certificate = identity.current().holder.role;
      const step = nextRoleStep({ ...update, certificate, runsManager: manager.isRunning });
      switch (step) {
        case 'none':
        case 'await-removal': // A manager later reports this node's removal from the Raft group.
          return;
        case 'renew': {
          const fresh = await renew(signal);
          identity.replace(fresh);
          // The leader issued a certificate with the old role, so the manager that reported the change had stale state.
          if (fresh.holder.role === certificate) return;
          log.info('node role changed', { role: fresh.holder.role });
          break;
        }
        case 'start-manager':
          await manager.start();
          return;
        case 'stop-manager':
          await manager.retire();
          return;
        default:
          unreachable(step);
      }
    }
  }

  #nextUpdate(signal: AbortSignal): Promise<void> {
    return new Promise((resolve) => {
      const done = () => {
        signal.removeEventListener('abort', done);
        this.#wake = undefined;
        resolve();
      };
      if (this.#pendingUpdate !== undefined || signal.aborted) {
        done();
        return;
      }
      this.#wake = done;
      signal.addEventListener('abort', done, { once: true });
    });
  }
}
