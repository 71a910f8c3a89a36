import { printable } from '../../../shared/text/text.ts';

type Waiting = Readonly<{ name: string; text: string; notice: string | undefined }>;

/** Shows the services that a command waits for on standard error. The summary line appears only on a terminal. */
export class ProgressDisplay {
  readonly #notices = new Map<string, string>();

  /** Replaces the summary line, and prints each notice that is new. */
  show(waiting: readonly Waiting[]): void {
    const { stderr } = process;
    for (const { name, notice } of waiting) {
      if (!notice || this.#notices.get(name) === notice) continue;
      this.#notices.set(name, notice);
      this.clear();
      stderr.write(`${name}: ${printable(notice)}\n`);
    }
    const line = waiting.map(({ name, text }) => `${name} ${text}`).join(', ');
    if (stderr.isTTY) stderr.write(`\r${line.slice(0, (stderr.columns ?? 80) - 1)}\x1b[K`);
  }

  clear(): void {
    if (process.stderr.isTTY) process.stderr.write('\r\x1b[K');
  }
}
