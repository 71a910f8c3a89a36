import { isUtf8 } from 'node:buffer';
import { createInterface } from 'node:readline';
import { Writable } from 'node:stream';
import { readTextFile } from '../../../shared/text/io/text-file.ts';

/** Prompts on the terminal without echoing the input. */
export async function promptHidden(question: string): Promise<string> {
  process.stderr.write(question);
  const silent = new Writable({ write: (_chunk, _encoding, done) => done() });
  const lines = createInterface({ input: process.stdin, output: silent, terminal: true });
  try {
    // The further lines of a pasted text arrive together with the first one.
    const further: string[] = [];
    lines.on('line', (line) => further.push(line));
    const first = await new Promise<string>((resolve) => lines.question('', resolve));
    if (`${further.join('')}${lines.line}` !== '')
      throw new Error('the input has several lines: pass it in a file, or on standard input');
    return first;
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
  return withoutLineEnding(text, label, flag);
}

/** Like `readCredential`, but returns a text of several lines unchanged, because a key can need its line breaks. */
export async function readValue(
  label: string,
  file: string | undefined,
  flag: string,
): Promise<string> {
  if (file === undefined && process.stdin.isTTY) return readCredential(label, file, flag);
  const { text, bytes } = await readTextFile(file ?? '-');
  const line = withoutLineEnding(text, label, flag);
  if (!line.includes('\n')) return line;
  return isUtf8(bytes) ? new TextDecoder().decode(bytes) : text;
}

/** Removes only the line ending, because a password can end with a space. Throws if the text is empty. */
function withoutLineEnding(text: string, label: string, flag: string): string {
  const value = text.replace(/\n+$/, '');
  if (value.trim() === '') throw new Error(`the ${label} is empty: enter it, or use ${flag} FILE`);
  return value;
}
