import { createInterface } from 'node:readline';
import { Writable } from 'node:stream';
import { readTextFile } from '../../../shared/text/io/text-file.ts';

/** Prompts on the terminal without echoing the input. */
export async function promptHidden(question: string): Promise<string> {
  process.stderr.write(question);
  const silent = new Writable({ write: (_chunk, _encoding, done) => done() });
  const lines = createInterface({ input: process.stdin, output: silent, terminal: true });
  try {
    return await new Promise<string>((resolve) => lines.question('', resolve));
  } finally {
    lines.close();
    process.stderr.write('\n');
  }
}

/** Reads a credential from a file, from a prompt, or from standard input. `flag` is the flag that names the file. */
export async function readCredential(
  label: string,
  file: string | undefined,
  flag: string,
): Promise<string> {
  const text =
    file === undefined && process.stdin.isTTY
      ? await promptHidden(`Enter the ${label} (not shown): `)
      : (await readTextFile(file ?? '-')).text;
  // Only the line ending is removed, because a password can end with a space.
  const value = text.replace(/\n+$/, '');
  if (value.trim() === '') throw new Error(`the ${label} is empty: enter it, or use ${flag} FILE`);
  return value;
}
