import { printable } from '../../../shared/text/text.ts';
import { printNote } from '../../output/io/output.ts';

type Waiting = Readonly<{ name: string; text: string; notice: string | undefined }>;

/** Describes the services that a command waits for. */
export class ProgressDisplay {
  readonly #notices = new Map<string, string>();

  /** Prints each notice that is new on standard error, and returns the progress line. */
  update(waiting: readonly Waiting[]): string {
    for (const { name, notice } of waiting) {
      if (!notice || this.#notices.get(name) === notice) continue;
      this.#notices.set(name, notice);
      printNote(`${name}: ${printable(notice)}\n`);
    }
    return waiting.map(({ name, text }) => `${name} ${text}`).join(', ');
  }
}
