import { createHash } from 'node:crypto';
import { mkdirSync, readdirSync, readFileSync, rmSync, statSync } from 'node:fs';
import { join } from 'node:path';
import type { ServiceJson } from '../../../../shared/docker/api/swarm.ts';
import { replaceFileSync } from '../../../../shared/io/replace-file.ts';
import { cacheDirectory } from '../../../files/io/local-system.ts';

type Services = readonly Pick<ServiceJson, 'ID' | 'CreatedAt'>[];

/** Maximum number of topics for one stack. The least recently seen ones are dropped. */
const MAX_TOPICS = 500;
/** The record of a stack is removed after this time without a deployment. */
const MAX_AGE_MS = 180 * 24 * 3_600_000;

const hashOf = (text: string) => createHash('sha256').update(text).digest('hex').slice(0, 24);

/**
 * Records which standing advice this user has received for a stack. The record is a cache file with hashes. If the file is
 * missing or cannot be written, the advice is repeated.
 */
export class GivenAdvice {
  readonly #repeatsAll: boolean;
  readonly #directory: string;
  /** The hash of the content by the hash of its topic. */
  #given = new Map<string, string>();
  #path: string | undefined;

  constructor(repeatsAll: boolean, directory = cacheDirectory('advice')) {
    this.#repeatsAll = repeatsAll;
    this.#directory = directory;
  }

  /** Reads the record of the stack with these services. The ID of its oldest service distinguishes it from other stacks of its name. */
  load(services: Services): void {
    const order = ({ CreatedAt, ID }: Services[number]) => `${CreatedAt} ${ID}`;
    const [oldest] = services.map(order).sort();
    if (oldest === undefined) return;
    const path = join(this.#directory, hashOf(oldest));
    this.#path = path;
    const lines = unlessFileError(() => readFileSync(path, 'utf8').split('\n')) ?? [];
    const stored = lines.map((line) => line.split(' ') as [string, string]);
    this.#given = new Map([...stored.filter((pair) => pair.length === 2), ...this.#given]);
  }

  /** Reports whether the advice on a topic is new or has changed, and counts it as given. */
  isDue(topic: string, content = ''): boolean {
    const [key, value] = [hashOf(topic), hashOf(content)];
    const isGiven = this.#given.get(key) === value;
    this.#given.delete(key);
    this.#given.set(key, value);
    return this.#repeatsAll || !isGiven;
  }

  /** Stores the record. Only a successful deployment calls this, so the next attempt after a failure repeats its advice. */
  save(): void {
    const path = this.#path;
    if (path === undefined || this.#given.size === 0) return;
    const lines = [...this.#given].slice(-MAX_TOPICS).map((pair) => pair.join(' '));
    unlessFileError(() => {
      mkdirSync(this.#directory, { recursive: true });
      const isNew = statSync(path, { throwIfNoEntry: false }) === undefined;
      replaceFileSync(path, lines.join('\n'));
      if (isNew) this.#removeOldRecords();
    });
  }

  #removeOldRecords(): void {
    for (const name of readdirSync(this.#directory)) {
      const path = join(this.#directory, name);
      if (Date.now() - statSync(path).mtimeMs > MAX_AGE_MS) rmSync(path, { force: true });
    }
  }
}

/** Returns undefined if a system call fails, as it does in a read-only home directory. */
function unlessFileError<T>(access: () => T): T | undefined {
  try {
    return access();
  } catch (error) {
    if (error instanceof Error && 'syscall' in error) return undefined;
    throw error;
  }
}
