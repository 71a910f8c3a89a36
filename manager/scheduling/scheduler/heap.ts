/**
 * A binary min-heap, ordered by `before`. The children of the item at position `p` are at `2p + 1` and `2p + 2`. An
 * item can be modified if `changedAt` is called afterwards.
 */
export class Heap<T> {
  readonly #items: T[];
  readonly #before: (a: T, b: T) => boolean;
  readonly #moved: ((item: T, position: number) => void) | undefined;

  /**
   * Takes ownership of the array and builds the heap in linear time. `moved` is called whenever an item is pushed or
   * changes its position.
   */
  constructor(
    items: T[],
    before: (a: T, b: T) => boolean,
    moved?: (item: T, position: number) => void,
  ) {
    this.#items = items;
    this.#before = before;
    this.#moved = moved;
    for (let i = (items.length >> 1) - 1; i >= 0; i--) this.#sink(i);
  }

  get size(): number {
    return this.#items.length;
  }

  peek(): T | undefined {
    return this.#items[0];
  }

  at(position: number): T | undefined {
    return position < this.#items.length ? this.#items[position] : undefined;
  }

  push(item: T): void {
    this.#items.push(item);
    this.#rise(this.#items.length - 1);
  }

  /** Restores the heap order after the top item was modified. */
  topChanged(): void {
    if (this.#items.length > 1) this.#sink(0);
  }

  /** Restores the heap order after the item at `position` was modified. */
  changedAt(position: number): void {
    if (this.#rise(position) === position) this.#sink(position);
  }

  pop(): T | undefined {
    const top = this.#items[0];
    this.removeAt(0);
    return top;
  }

  removeAt(position: number): void {
    const last = this.#items.pop();
    if (last === undefined || position === this.#items.length) return;
    this.#items[position] = last;
    this.changedAt(position);
  }

  /** Moves an item towards the top, and returns its new position. */
  #rise(start: number): number {
    const item = this.#items[start];
    if (item === undefined) return start;
    let at = start;
    while (at > 0) {
      const above = (at - 1) >> 1;
      const parent = this.#items[above];
      if (parent === undefined || !this.#before(item, parent)) break;
      this.#put(parent, at);
      at = above;
    }
    this.#put(item, at);
    return at;
  }

  #sink(start: number): void {
    const item = this.#items[start];
    if (item === undefined) return;
    let at = start;
    for (;;) {
      let smallest = 2 * at + 1;
      let child = this.at(smallest);
      if (child === undefined) break;
      const right = this.at(smallest + 1);
      if (right !== undefined && this.#before(right, child)) {
        smallest += 1;
        child = right;
      }
      if (!this.#before(child, item)) break;
      this.#put(child, at);
      at = smallest;
    }
    this.#put(item, at);
  }

  #put(item: T, position: number): void {
    this.#items[position] = item;
    this.#moved?.(item, position);
  }
}
