import { printable } from '../../../shared/text/text.ts';
import { printNote, statusArea } from '../../output/io/output.ts';
import { progressLines, type ServiceProgress } from '../progress-lines.ts';

type Notice = Readonly<{ name: string; notice: string | undefined }>;

/** Describes the services that a command waits for. */
export class ProgressDisplay {
  readonly #notices = new Map<string, string>();

  /** Prints each notice that is new on standard error, and returns the progress text for a terminal. */
  update(notices: readonly Notice[], services: readonly ServiceProgress[]): string {
    for (const { name, notice } of notices) {
      if (!notice || this.#notices.get(name) === notice) continue;
      this.#notices.set(name, notice);
      printNote(`${name}: ${printable(notice)}\n`);
    }
    return progressLines(services, statusArea()).join('\n');
  }
}
