import type { Message } from '../../manager/raft/core/types.ts';

/** The detail of an event. It is formatted only if the run fails. */
export type EventDetail = Message | string | number | undefined;
type Event = Readonly<{ atMs: number; who: string; what: string; detail: EventDetail }>;

const KEPT = 400;

/** A ring buffer of the latest events of a run, for debugging a failure. */
export class EventLog {
  readonly #ring: Event[] = [];
  #at = 0;

  note(atMs: number, who: string, what: string, detail: EventDetail): void {
    this.#ring[this.#at] = { atMs, who, what, detail };
    this.#at = (this.#at + 1) % KEPT;
  }

  /** Returns the last events as lines, oldest first. `nameOf` shortens ids. */
  last(count: number, nameOf: (id: string) => string): string[] {
    const all = [...this.#ring.slice(this.#at), ...this.#ring.slice(0, this.#at)];
    return all
      .slice(-count)
      .map(
        ({ atMs, who, what, detail }) =>
          `${atMs.toFixed(1).padStart(9)} ms  ${nameOf(who).padEnd(4)} ${what} ${describe(detail, nameOf)}`,
      );
  }
}

function describe(detail: EventDetail, nameOf: (id: string) => string): string {
  if (detail === undefined) return '';
  if (typeof detail !== 'object') return nameOf(String(detail));
  const { type, from, to, term, ...rest } = detail;
  const fields = Object.entries(rest).map(([key, value]) => `${key} ${inShort(value, nameOf)}`);
  return `${type} ${nameOf(from)}>${nameOf(to)} t${term} ${fields.join(' ')}`;
}

function inShort(value: unknown, nameOf: (id: string) => string): string {
  if (Array.isArray(value)) return `[${value.map((one) => inShort(one, nameOf)).join(' ')}]`;
  if (value instanceof Uint8Array) return `${value.length} B`;
  if (typeof value === 'object' && value !== null) {
    const { index, term } = value as { index?: number; term?: number };
    return index === undefined ? JSON.stringify(value) : `${index}/t${term}`;
  }
  return nameOf(String(value));
}
