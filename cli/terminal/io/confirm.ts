import { openSync } from 'node:fs';
import { createInterface } from 'node:readline';
import { ReadStream } from 'node:tty';
import { InterruptedError } from '../interrupted-error.ts';
import { safeText } from '../safe-text.ts';

/**
 * Prompts for confirmation on the terminal. Without a terminal and in CI, throws an error that suggests `flag`, which skips
 * the prompt. Throws InterruptedError on Ctrl-C, because a command can continue after the answer "no".
 */
export async function confirm(question: string, flag: string): Promise<boolean> {
  if (canConfirm()) return ask(process.stdin, question);
  const cause = process.stdin.isTTY ? 'while the variable CI is set' : 'without a terminal';
  throw new Error(`cannot prompt for confirmation ${cause}: use ${flag}`);
}

/** Reports whether `confirm` prompts. */
export const canConfirm = (): boolean => process.stdin.isTTY && !isCi();

/** A pipeline can have a terminal, on which a prompt would wait until the job times out. */
const isCi = () => !/^(|0|false)$/i.test(process.env.CI ?? '');

/** Reports whether stderr is a terminal outside CI, without which `confirmOnTerminal` never asks. */
export function isAttended(): boolean {
  return process.stderr.isTTY && !isCi();
}

/**
 * Like `confirm`, but returns undefined without a prompt if no user is watching. That is the case in CI, and if stderr or
 * stdin is redirected. If the command has read a file from stdin, the answer comes from the controlling terminal.
 */
export async function confirmOnTerminal(question: string): Promise<boolean | undefined> {
  const { stdin } = process;
  if (!isAttended()) return undefined;
  if (!stdin.readableEnded) return stdin.isTTY ? ask(stdin, question) : undefined;
  const terminal = openTerminal();
  try {
    return terminal && (await ask(terminal, question));
  } finally {
    terminal?.destroy();
  }
}

/** Returns undefined if the process has no controlling terminal. */
function openTerminal(): ReadStream | undefined {
  try {
    return new ReadStream(
      openSync(process.platform === 'win32' ? '\\\\.\\CONIN$' : '/dev/tty', 'r+'),
    );
  } catch (error) {
    if (error instanceof Error && 'syscall' in error) return undefined;
    throw error;
  }
}

async function ask(input: NodeJS.ReadableStream, question: string): Promise<boolean> {
  const lines = createInterface({ input, output: process.stderr });
  try {
    const answer = await new Promise<string>((resolve, reject) => {
      lines.question(`${safeText(question)} [y/N] `, resolve);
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
