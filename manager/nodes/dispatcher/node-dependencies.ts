/**
 * Tracks which nodes need which objects (networks, secrets or configs), with a reference count per node that is the
 * number of tasks using the object. Supports lookups in both directions.
 */
export class NodeDependencies {
  readonly #nodesOf = new Map<string, Map<string, number>>();
  readonly #objectsOf = new Map<string, Set<string>>();

  /** Adds a reference. Returns true if it is the node's first. */
  add(nodeId: string, objectKey: string): boolean {
    const nodes = getOrCreate(this.#nodesOf, objectKey, () => new Map<string, number>());
    const count = nodes.get(nodeId) ?? 0;
    nodes.set(nodeId, count + 1);
    if (count > 0) return false;
    getOrCreate(this.#objectsOf, nodeId, () => new Set<string>()).add(objectKey);
    return true;
  }

  /** Removes a reference. Returns true if it was the node's last. */
  remove(nodeId: string, objectKey: string): boolean {
    const nodes = this.#nodesOf.get(objectKey);
    const count = nodes?.get(nodeId) ?? 0;
    if (nodes === undefined || count === 0) return false;
    if (count > 1) {
      nodes.set(nodeId, count - 1);
      return false;
    }
    nodes.delete(nodeId);
    if (nodes.size === 0) this.#nodesOf.delete(objectKey);
    const objectKeys = this.#objectsOf.get(nodeId);
    objectKeys?.delete(objectKey);
    if (objectKeys?.size === 0) this.#objectsOf.delete(nodeId);
    return true;
  }

  has(nodeId: string, objectKey: string): boolean {
    return this.#objectsOf.get(nodeId)?.has(objectKey) === true;
  }

  hasAny(nodeId: string): boolean {
    return this.#objectsOf.has(nodeId);
  }

  nodesOf(objectKey: string): Iterable<string> {
    return this.#nodesOf.get(objectKey)?.keys() ?? [];
  }

  objectsOf(nodeId: string): Iterable<string> {
    return this.#objectsOf.get(nodeId) ?? [];
  }

  /** Reports whether two nodes need at least one common object. */
  share(nodeId: string, otherId: string): boolean {
    const ownKeys = this.#objectsOf.get(nodeId);
    const otherKeys = this.#objectsOf.get(otherId);
    if (ownKeys === undefined || otherKeys === undefined) return false;
    const [few, many] =
      ownKeys.size <= otherKeys.size ? [ownKeys, otherKeys] : [otherKeys, ownKeys];
    for (const objectKey of few) if (many.has(objectKey)) return true;
    return false;
  }
}

export function getOrCreate<K, V>(map: Map<K, V>, key: K, create: () => V): V {
  const present = map.get(key);
  if (present !== undefined) return present;
  const created = create();
  map.set(key, created);
  return created;
}

/** Removes a value from the set of a key, and the set once it is empty. */
export function removeMember(
  sets: Map<string, Pick<Set<string>, 'size'> & { delete(value: string): unknown }>,
  key: string,
  value: string,
): void {
  const set = sets.get(key);
  set?.delete(value);
  if (set?.size === 0) sets.delete(key);
}
