import type { Random } from '../../../shared/random.ts';

export type ManagerAddress = Readonly<{ nodeId: string; address: string }>;

/**
 * Chooses the order in which managers are tried. This host's own manager comes first, because it needs no network. The
 * others are shuffled, so that the agents of a failed manager spread over the remaining ones.
 */
export class ManagerDirectory {
  /** The period over which the cluster's agents spread their reconnects, as last sent by a manager. */
  reconnectSpreadMs = 0;
  readonly #random: Random;
  readonly #nodeId: string;
  #local: string | undefined;
  #managers: readonly ManagerAddress[];

  constructor(nodeId: string, managers: readonly ManagerAddress[], random: Random) {
    this.#nodeId = nodeId;
    this.#managers = managers;
    this.#random = random;
  }

  /** Sets the `unix:///path` of this host's own manager, or undefined if it has none. */
  setLocal(target: string | undefined): void {
    this.#local = target;
  }

  get hasLocal(): boolean {
    return this.#local !== undefined;
  }

  /** Replaces the list of managers. An empty list is ignored. */
  learn(managers: readonly ManagerAddress[]): void {
    if (managers.length > 0) this.#managers = managers;
  }

  all(): readonly ManagerAddress[] {
    return this.#managers;
  }

  /** Returns the targets to try in order. The target whose session was just `lost` comes last. */
  targets(lost?: string, localOnly = false): string[] {
    if (localOnly && this.#local !== undefined) return [this.#local];
    const others = this.#managers
      .filter(({ nodeId }) => this.#local === undefined || nodeId !== this.#nodeId)
      .map(({ address }) => ({ address, key: this.#random.next() }))
      .sort((a, b) => a.key - b.key)
      .map(({ address }) => address);
    const all = this.#local === undefined ? others : [this.#local, ...others];
    return lost === undefined || !all.includes(lost)
      ? all
      : [...all.filter((target) => target !== lost), lost];
  }
}
