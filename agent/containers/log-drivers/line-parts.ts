import type { Random } from '../../../shared/random.ts';
import type { LogLine } from '../runtime/types.ts';

/**
 * Identifies one part of a long log line that was split. `ordinal` starts at 1, and all parts of a line have the same
 * `id`.
 */
type Part = Readonly<{ id: string; ordinal: number; isLast: boolean }>;
export type LogMessage = LogLine & Readonly<{ part?: Part }>;

/**
 * Adds Docker's partial-message metadata to the parts of long lines, so that receivers can reassemble them. All parts
 * get the timestamp of the first. As in Docker, output that ends without a newline is marked as partial, and no part is
 * marked as the last.
 */
export class LineParts {
  readonly #random: Random;
  /** The latest part of the unfinished line of each stream. */
  readonly #unfinished = new Map<number, Readonly<{ id: string; ordinal: number; at: string }>>();

  constructor(random: Random) {
    this.#random = random;
  }

  mark(line: LogLine): LogMessage {
    const previous = this.#unfinished.get(line.stream);
    const isLast = !line.partial && !line.isOpen;
    if (previous === undefined && isLast) return line;
    const id = previous?.id ?? Buffer.from(this.#random.bytes(32)).toString('hex');
    const ordinal = (previous?.ordinal ?? 0) + 1;
    const at = previous?.at ?? line.at;
    if (isLast || line.isOpen) this.#unfinished.delete(line.stream);
    else this.#unfinished.set(line.stream, { id, ordinal, at });
    return { ...line, at, part: { id, ordinal, isLast } };
  }
}
