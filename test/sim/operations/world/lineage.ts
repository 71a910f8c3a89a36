/** `lastWrite` is the number of the newest write in the content, or 0 if it has none. */
export type Content = { lastWrite: number };

/** Numbers the writes of all programs, and records which writes each content includes. */
export class Lineage {
  /** The write that the content had before each write. */
  readonly #parents = [0];

  append(content: Content): void {
    content.lastWrite = this.#parents.push(content.lastWrite) - 1;
  }

  includes(content: Content | undefined, write: number): boolean {
    let next = content?.lastWrite ?? 0;
    while (next > write) next = this.#parents[next] ?? 0;
    return next === write;
  }
}
