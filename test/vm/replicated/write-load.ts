import { setTimeout as sleep } from 'node:timers/promises';
import { messageOf } from '../../../shared/errors.ts';
import { PostgresConnection } from './postgres.ts';
import { waitFor } from './wait-for.ts';

/** A host that has lost power resets no connection, so the client has to time out. */
const WRITE_TIMEOUT_MS = 4_000;
const READ_TIMEOUT_MS = 60_000;
const COMMIT_PAUSE_MS = 20;
const THROTTLED_PAUSE_MS = 300;
const RECONNECT_PAUSE_MS = 500;

interface Commit {
  readonly id: number;
  readonly sentMs: number;
  readonly acknowledgedMs: number;
}

/** Commits one row after another from outside the guests, and records each commit that PostgreSQL acknowledges. */
export class WriteLoad {
  commits: Commit[] = [];
  readonly failures: string[] = [];
  readonly #host: string;
  readonly #port: number;
  readonly #timeoutMs: number;
  readonly #running: Promise<void>;
  /** Starts at the current time, so that a run on a reused cluster repeats no id. */
  #nextId = Date.now() * 1_000;
  #pauseMs = COMMIT_PAUSE_MS;
  #isStopped = false;

  constructor(host: string, port: number, timeoutMs = WRITE_TIMEOUT_MS) {
    this.#host = host;
    this.#port = port;
    this.#timeoutMs = timeoutMs;
    this.#running = this.#run();
  }

  /** Waits for `count` commits that were sent after `sinceMs`, and returns the seconds until the first one. */
  async resumed(sinceMs = performance.now(), count = 20): Promise<number> {
    const first = await waitFor(`${count} commits`, async () => {
      const later = this.commits.filter(({ sentMs }) => sentMs > sinceMs);
      if (later.length < count) throw new Error(this.failures.at(-1));
      return later[0];
    });
    return (first.acknowledgedMs - sinceMs) / 1_000;
  }

  /** Returns the longest time between two commits since `sinceMs`, in seconds. */
  longestPause(sinceMs: number): number {
    let previousMs = sinceMs;
    let longestMs = 0;
    for (const { acknowledgedMs } of this.commits) {
      if (acknowledgedMs < sinceMs) continue;
      longestMs = Math.max(longestMs, acknowledgedMs - previousMs);
      previousMs = acknowledgedMs;
    }
    return longestMs / 1_000;
  }

  /** Returns the median time of the last `count` commits, in milliseconds. */
  medianMs(count: number): number {
    const times = this.commits
      .slice(-count)
      .map(({ sentMs, acknowledgedMs }) => acknowledgedMs - sentMs);
    return times.sort((a, b) => a - b)[times.length >> 1] ?? Number.NaN;
  }

  /** Returns the ids of the acknowledged commits that the database does not have. */
  async missing(): Promise<number[]> {
    const ids = this.commits.map(({ id }) => id);
    const connection = await PostgresConnection.open(this.#host, this.#port, READ_TIMEOUT_MS);
    const stored = new Set(await connection.query('SELECT id FROM commits'));
    connection.close();
    return ids.filter((id) => !stored.has(String(id)));
  }

  /** Commits less often until `work` has finished, which leaves an emulated guest the CPU time for a resync. */
  async throttledDuring(work: Promise<unknown>): Promise<void> {
    this.#pauseMs = THROTTLED_PAUSE_MS;
    await work.finally(() => {
      this.#pauseMs = COMMIT_PAUSE_MS;
    });
  }

  /** Removes commits whose loss was expected. */
  forget(ids: readonly number[]): void {
    this.commits = this.commits.filter(({ id }) => !ids.includes(id));
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await this.#running;
  }

  async #run(): Promise<void> {
    while (!this.#isStopped) {
      try {
        await this.#write();
      } catch (error) {
        this.failures.push(messageOf(error));
        await sleep(RECONNECT_PAUSE_MS);
      }
    }
  }

  async #write(): Promise<void> {
    const connection = await PostgresConnection.open(this.#host, this.#port, this.#timeoutMs);
    await connection.query('CREATE TABLE IF NOT EXISTS commits (id bigint PRIMARY KEY)');
    while (!this.#isStopped) {
      const id = this.#nextId++;
      const sentMs = performance.now();
      await connection.query(`INSERT INTO commits VALUES (${id})`);
      this.commits.push({ id, sentMs, acknowledgedMs: performance.now() });
      await sleep(this.#pauseMs);
    }
    connection.close();
  }
}
