import { createInterface } from 'node:readline';
import { InterruptedError } from '../interrupted-error.ts';

/**
 * Prompts for confirmation on the terminal. If there is no terminal, throws an error that suggests `flag`, which skips
 * the prompt. Throws InterruptedError on Ctrl-C, because a command can continue after the answer "no".
 */
export async function confirm(question: string, flag: string): Promise<boolean> {
  if (!process.stdin.isTTY)
    throw new Error(`cannot prompt for confirmation without a terminal: use ${flag}`);
  const lines = createInterface({ input: process.stdin, output: process.stderr });
  try {
    const answer = await new Promise<string>((resolve, reject) => {
      lines.question(`${question} [y/N] `, resolve);
      lines.once('SIGINT', () => {
        process.stderr.write('\n');
        reject(new InterruptedError('interrupted'));
      });
      lines.once('close', () => resolve('')); // The input closes on Ctrl-D, which counts as an empty answer.
    });
    return /^y(es)?$/i.test(answer.trim());
  } finally {
    lines.close();
  }
}
