import { createInterface } from 'node:readline';

/**
 * Prompts for confirmation on the terminal. If there is no terminal, throws an error that suggests `flag`, which skips
 * the prompt.
 */
export async function confirm(question: string, flag: string): Promise<boolean> {
  if (!process.stdin.isTTY)
    throw new Error(`cannot prompt for confirmation without a terminal: use ${flag}`);
  const lines = createInterface({ input: process.stdin, output: process.stderr });
  try {
    const answer = await new Promise<string>((resolve) => {
      lines.question(`${question} [y/N] `, resolve);
      lines.once('close', () => resolve('')); // The input closes on Ctrl-C or Ctrl-D, which counts as an empty answer.
    });
    return /^y(es)?$/i.test(answer.trim());
  } finally {
    lines.close();
  }
}
