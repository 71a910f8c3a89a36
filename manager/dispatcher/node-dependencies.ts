/**
 * Tracks which nodes need which objects (networks, secrets or configs), with a reference count per node that is the
 * number of tasks using the object. Supports lookups in both directions.
 */
export class NodeDependencies {
  readonly #nodesOf = new Map<string, Map<string, number>>();
  readonly #objectsOf = new Map<string, Set<string>>();

  /** Adds a reference. Returns true if it is the node's first. */
  add(nodeId: string, thing: string): boolean {
    const nodes = getOrCreate(this.#nodesOf, thing, () => new Map<string, number>());
    const count = nodes.get(nodeId) ?? 0;
    nodes.set(nodeId, count + 1);
    if (count > 0) return false;
    getOrCreate(this.#objectsOf, nodeId, () => new Set<string>()).add(thing);
    return true;
  }

  /** Removes a reference. Returns true if it was the node's last. */
  remove(nodeId: string, thing: string): boolean {
    const nodes = this.#nodesOf.get(thing);
    const count = nodes?.get(nodeId) ?? 0;
    if (nodes === undefined || count === 0) return false;
    if (count > 1) {
      nodes.set(nodeId, count - 1);
      return false;
    }
    nodes.delete(nodeId);
    if (nodes.size === 0) this.#nodesOf.delete(thing);
    const things = this.#objectsOf.get(nodeId);
    things?.delete(thing);
    if (things?.size === 0) this.#objectsOf.delete(nodeId);
    return true;
  }

  has(nodeId: string, thing: string): boolean {
    return this.#objectsOf.get(nodeId)?.has(thing) === true;
  }

  nodesOf(thing: string): Iterable<string> {
    return this.#nodesOf.get(thing)?.keys() ?? [];
  }

  thingsOf(nodeId: string): Iterable<string> {
    return this.#objectsOf.get(nodeId) ?? [];
  }

  /** Reports whether two nodes need at least one common object. */
  share(nodeId: string, otherId: string): boolean {
    const mine = this.#objectsOf.get(nodeId);
    const theirs = this.#objectsOf.get(otherId);
    if (mine === undefined || theirs === undefined) return false;
    const [few, many] = mine.size <= theirs.size ? [mine, theirs] : [theirs, mine];
    for (const thing of few) if (many.has(thing)) return true;
    return false;
  }
}

export function getOrCreate<K, V>(map: Map<K, V>, key: K, make: () => V): V {
  const present = map.get(key);
  if (present !== undefined) return present;
  const made = make();
  map.set(key, made);
  return made;
}
