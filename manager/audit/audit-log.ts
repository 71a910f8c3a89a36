import type { Caller } from '../../shared/access/caller.ts';
import type { Clock } from '../../shared/clock.ts';
import { isShoalError, messageOf, NotLeaderError } from '../../shared/errors.ts';
import { AuditLine, type AuditQuery } from '../../shared/gen/shoal/v1/access.ts';
import type { Log } from '../../shared/log.ts';
import {
  boundedLine,
  CATEGORIES,
  type Category,
  categoryOf,
  lineLimit,
  mergeLines,
} from './entries.ts';

/** Storage on this host, with a separate size limit for each category (`io/audit-file.ts`). */
export interface AuditFile {
  append(category: Category, lines: readonly string[]): Promise<void>;
  /** Newest last. */
  read(category: Category): Promise<readonly string[]>;
}

/** Object of a change. */
export type Subject = Readonly<{
  action: string;
  kind: string;
  name: string;
  id: string;
  /** Run in a container of the task. */
  command?: string;
}>;

export interface AuditTrail {
  /** Carries the change out, and writes down how it ended. `subject` is asked at the end. */
  follow<T>(caller: Caller, subject: () => Subject, change: () => Promise<T>): Promise<T>;
}

/** `sequence` orders entries of the same millisecond that are stored in different files. */
type StoredLine = Readonly<{ line: AuditLine; sequence: number }>;

/** Maximum number of lines of one category that wait for the disk. Further lines are dropped and counted. */
const MOST_WAITING = 10_000;

/**
 * Changes that this manager has carried out as the leader, and what its host did in tasks: who, from where, what, and the result.
 * Names and ids only, no values: nothing secret can be in it but what people write into commands.
 */
export class AuditLog {
  readonly #file: AuditFile;
  readonly #clock: Pick<Clock, 'now'>;
  readonly #log: Log;
  readonly #waiting = new Map<Category, string[]>();
  #sequence = 0;
  #lost = 0;
  #writing: Promise<void> | undefined;

  constructor(file: AuditFile, clock: Pick<Clock, 'now'>, log: Log) {
    this.#file = file;
    this.#clock = clock;
    this.#log = log;
  }

  /** For calls that came by `host`. */
  by(host: string): AuditTrail {
    return {
      follow: async (caller, subject, change) => {
        const end = (result: string) => this.#record(caller, host, subject(), result);
        try {
          const outcome = await change();
          end('done');
          return outcome;
        } catch (error) {
          // Nothing was done: the call goes to the next leader, which writes it down.
          if (!(error instanceof NotLeaderError)) {
            end(isShoalError(error) ? error.code : 'internal');
          }
          throw error;
        }
      },
    };
  }

  async read({ sinceMs, who, limit }: AuditQuery): Promise<AuditLine[]> {
    await this.#writing;
    const found: StoredLine[] = [];
    for (const category of CATEGORIES) {
      const max = found.length + lineLimit(limit);
      for (const text of (await this.#file.read(category)).toReversed()) {
        const stored = parseLine(text);
        if (stored === undefined || (who !== '' && stored.line.who !== who)) continue;
        if (stored.line.atMs < sinceMs || found.length >= max) break;
        found.push(stored);
      }
    }
    found.reverse().sort((a, b) => a.sequence - b.sequence);
    // Earlier versions stored fields of any length.
    return mergeLines([found.map(({ line }) => line)], limit).map(boundedLine);
  }

  /** Resolves when all lines are written. */
  async close(): Promise<void> {
    await this.#writing;
  }

  #record(caller: Caller, host: string, subject: Subject, result: string): void {
    const { name: who, way, from } = caller;
    const atMs = this.#clock.now();
    const line = boundedLine({ atMs, who, way, from, host, command: '', ...subject, result });
    const category = categoryOf(line);
    const waiting = this.#waiting.get(category) ?? [];
    this.#waiting.set(category, waiting);
    if (waiting.length >= MOST_WAITING) this.#lost += 1;
    else waiting.push(JSON.stringify({ ...line, sequence: ++this.#sequence }));
    this.#writing ??= this.#write();
  }

  async #write(): Promise<void> {
    // The iterator also visits the categories that are added while a write is in progress.
    for (const [category, lines] of this.#waiting) {
      this.#waiting.delete(category);
      try {
        await this.#file.append(category, lines);
      } catch (error) {
        this.#lost += lines.length;
        this.#log.error('changes are missing in the audit log', {
          lines: this.#lost,
          error: messageOf(error),
        });
      }
    }
    this.#writing = undefined;
  }
}

/** Returns undefined for a line that a power loss has truncated. */
function parseLine(text: string): StoredLine | undefined {
  try {
    const fields = JSON.parse(text);
    if (typeof fields?.atMs !== 'number') return undefined;
    return { line: AuditLine.fromPartial(fields), sequence: fields.sequence ?? 0 };
  } catch (error) {
    if (error instanceof SyntaxError) return undefined;
    throw error;
  }
}
