import type { Log } from '../../../shared/log.ts';
import { isTooOld, tooOldText, UPGRADE_NODE } from '../../../shared/upgrade-path.ts';

/**
 * Decides which peers are too old to take part in Raft. The version in a peer's hello takes precedence over the refusals
 * from the store, because the stored description of a manager stays old until the manager has rejoined Raft.
 */
export class PeerVersions {
  readonly #log: Log;
  /** The refusal, if any, of each node whose last hello named a version. */
  readonly #versioned = new Map<string, string | undefined>();
  #unversioned: Readonly<Record<string, string>> = {};
  /** The nodes whose refusal was logged. A refused peer retries every second. */
  readonly #logged = new Set<string>();

  constructor(log: Log) {
    this.#log = log;
  }

  refuseUnversioned(refusals: Readonly<Record<string, string>>): void {
    this.#unversioned = refusals;
  }

  refusalOf(nodeId: string): string | undefined {
    return this.#versioned.has(nodeId) ? this.#versioned.get(nodeId) : this.#unversioned[nodeId];
  }

  /** Records the hello of an authenticated manager, and returns its refusal. */
  greeted(nodeId: string, version: string | undefined): string | undefined {
    if (version === undefined) this.#versioned.delete(nodeId);
    else if (!isTooOld(version)) this.#versioned.set(nodeId, undefined);
    else this.#versioned.set(nodeId, `${tooOldText(`node ${nodeId}`, version)}: ${UPGRADE_NODE}`);
    const refusal = this.refusalOf(nodeId);
    if (refusal !== undefined && !this.#logged.has(nodeId)) {
      this.#logged.add(nodeId);
      this.#log.warn('rejected Raft peer connection', { nodeId, refusal });
    }
    return refusal;
  }
}
