// Classifies and explains the failures of Git.

import { isOutsideError } from '../../../shared/reasons/outside.ts';
import type { SandboxResult } from './types.ts';

const MAX_REASON_LENGTH = 600;
const COLOR_CODE = /\p{Cc}\[[\d;]*[mK]/gu;

/** Reports whether the server has responded, and has refused to serve the repository. */
export function isRefusal({ stderr }: SandboxResult): boolean {
  if (isOutsideError('git-denied', stderr)) return true;
  // Each provider words its refusals differently, so any message counts that does not describe an outage.
  return (
    isOutsideError('git-not-served', stderr) &&
    causesIn(stderr).length > 0 &&
    !isOutsideError('git-outage', stderr)
  );
}

/** Reports whether a download would fail again until another commit is pushed. */
export function isFaultOfCommit({ stderr, isOutOfMemory }: SandboxResult): boolean {
  return isOutOfMemory || isOutsideError('git-bad-commit', stderr);
}

/** Returns the messages of the server and of Git as one line. If they are too long, the last ones are kept. */
export function reasonOf({ stderr, exitCode, isOutOfMemory }: SandboxResult): string {
  if (isOutOfMemory) return 'git has run out of memory';
  const text = causesIn(stderr).join('. ');
  if (text.length > MAX_REASON_LENGTH) return `...${text.slice(-MAX_REASON_LENGTH)}`.toWellFormed();
  if (text !== '') return text;
  return isOutsideError('git-not-served', stderr)
    ? 'the server has closed the connection without a message'
    : `git exited with code ${exitCode}`;
}

/** Returns the distinct lines of Git's output, without prefixes, frames, warnings and the sentences that follow any failure. */
function causesIn(stderr: string): string[] {
  const lines = stderr
    .replaceAll(COLOR_CODE, '')
    .split(/[\r\n]+/)
    .filter((line) => !isOutsideError('git-filler', line))
    .map((line) => line.replace(/^(\s*(remote|fatal|error|remote error):)+/i, '').trim())
    .map((line) => line.replace(/\.$/, '').replaceAll(/\p{Cc}/gu, ' '))
    .filter((line) => /[\p{L}\p{N}]/u.test(line));
  return [...new Set(lines)];
}
