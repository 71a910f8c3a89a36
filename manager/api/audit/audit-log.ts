import type { Caller } from '../../../shared/access/caller.ts';
import type { Clock } from '../../../shared/clock.ts';
import { isShoalError, messageOf, NotLeaderError } from '../../../shared/errors.ts';
import { AuditLine, type AuditQuery } from '../../../shared/gen/shoal/v1/access.ts';
import type { Log } from '../../../shared/log.ts';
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
  /** Returns the stored lines, oldest first. */
  read(category: Category): Promise<readonly string[]>;
  /** Resolves when all appended lines are synced to disk. */
  flush(): Promise<void>;
}

/** The action and object that an audit entry describes. */
export type Subject = Readonly<{
  action: string;
  kind: string;
  name: string;
  id: string;
  /** The command that was run in the task's container, or the argument of an action on a volume. */
  command?: string;
}>;

export interface AuditTrail {
  /** Runs `change` and records its result. `subject` is evaluated after the change has finished. */
  follow<T>(caller: Caller, subject: () => Subject, change: () => Promise<T>): Promise<T>;
}

/** `sequence` orders entries of the same millisecond that are stored in different files. */
type StoredLine = Readonly<{ line: AuditLine; sequence: number }>;

/**
 * Maximum number of audit log lines per category that can wait to be written. Further lines are dropped and counted.
 */
const MAX_WAITING = 10_000;

/**
 * Records the changes that this manager applied as the leader, and the actions on task containers, such as `exec`, that
 * went through this manager's host. Each entry has the user, the origin, the action and the result. Entries hold names
 * and IDs but no values, so only a user's command line can contain a secret.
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

  /** Returns an audit trail for calls that came through `host`. */
  by(host: string): AuditTrail {
    return {
      follow: async (caller, subject, change) => {
        const end = (result: string) => this.#record(caller, host, subject(), result);
        try {
          const outcome = await change();
          end('done');
          return outcome;
        } catch (error) {
          // After a NotLeaderError nothing was done. The call is retried on the next leader, which records it.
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
        if (found.length >= max) break;
        // An earlier line can have a later time if the clock was set back, so an old line does not end the search.
        if (stored.line.atMs >= sinceMs) found.push(stored);
      }
    }
    found.reverse().sort((a, b) => a.sequence - b.sequence);
    // The files can hold fields of any length, so truncate them when reading too.
    return mergeLines([found.map(({ line }) => line)], limit).map(boundedLine);
  }

  /** Resolves when all lines are synced to disk. */
  async close(): Promise<void> {
    await this.#writing;
    await this.#file.flush();
  }

  #record(caller: Caller, host: string, subject: Subject, result: string): void {
    const { name: who, way, from } = caller;
    const atMs = this.#clock.now();
    const line = boundedLine({ atMs, who, way, from, host, command: '', ...subject, result });
    const category = categoryOf(line);
    const waiting = this.#waiting.get(category) ?? [];
    this.#waiting.set(category, waiting);
    if (waiting.length >= MAX_WAITING) this.#lost += 1;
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
        this.#log.error('failed to record some changes in the audit log', {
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
