/** Marks volumes as in use by containers that are still being created and do not appear in the container list yet. */
export class VolumeClaims {
  readonly #byContainer = new Map<string, readonly string[]>();

  add(containerId: string, volumes: readonly string[]): void {
    const before = this.#byContainer.get(containerId) ?? [];
    this.#byContainer.set(containerId, [...before, ...volumes]);
  }

  /** Releases a container's claims after its creation has succeeded or failed. */
  release(containerId: string): void {
    this.#byContainer.delete(containerId);
  }

  /** Returns the ids of the containers that have claimed a volume. */
  usersOf(volume: string): string[] {
    return [...this.#byContainer].flatMap(([id, names]) => (names.includes(volume) ? [id] : []));
  }
}
