// Recognizes the errors of programs that report no code: OCI runtimes, shells and registries.

const BAD_COMMAND =
  /exec: ("(?:[^"\\]|\\.)*"): (executable file not found|stat |permission denied)/;

/** Returns the command, in quotes, that an OCI runtime could not run. */
export function badCommand(
  error: string,
): Readonly<{ quoted: string; isPresent: boolean }> | undefined {
  const [, quoted, problem] = BAD_COMMAND.exec(error) ?? [];
  return quoted === undefined ? undefined : { quoted, isPresent: problem === 'permission denied' };
}

/** Returns the command that a shell did not find, from the shell's last line. */
export function missingShellCommand(output: string): string | undefined {
  return /sh: (?:(?:line )?\d+: )?([^\s:]+): (?:command )?not found$/.exec(output)?.[1];
}

/** Classifies the error of a pull. Returns undefined if another attempt can succeed. */
export function pullFault(error: string): 'wrong-platform' | 'refused' | 'untrusted' | undefined {
  if (error.includes('no matching manifest')) return 'wrong-platform';
  if (/certificate|HTTP response to an HTTPS client/.test(error)) return 'untrusted';
  if (/toomanyrequests|rate limit/i.test(error)) return undefined;
  return /manifest for \S+ not found|pull access denied/.test(error) ? 'refused' : undefined;
}

/** The errors of the kernel, the network and the runtime that can pass without a change of the service. */
const TRANSIENT = [
  /no space left|quota exceeded|too many open files|cannot allocate memory|\b(ENOSPC|EDQUOT|EMFILE|ENFILE|ENOMEM)\b/i,
  /temporar(y|ily)|try again|resource busy|file busy|address already in use|\b(EAGAIN|EAI_AGAIN|EBUSY|EADDRINUSE)\b/i,
  /timed out|i\/o timeout|deadline exceeded|\bETIMEDOUT\b/i,
  /connection (refused|reset)|is unreachable|no route to host|\bE(CONNREFUSED|CONNRESET|HOSTUNREACH|NETUNREACH)\b/i,
];

/** Reports whether an error in creating or starting a container is on the list of temporary ones. */
export function isTransient(error: string): boolean {
  return TRANSIENT.some((pattern) => pattern.test(error));
}

export type LogFault = 'wrong-format' | 'no-interpreter' | 'line-endings';

const LOG_FAULTS: readonly (readonly [RegExp, LogFault])[] = [
  [/exec format error$/im, 'wrong-format'],
  [/^exec \S+: no such file or directory$/m, 'no-interpreter'],
  [
    /(\r|\\r|\^M)['’]?: (command not found|not found|no such file|bad interpreter)|illegal option -\r/i,
    'line-endings',
  ],
];

/** Returns a mistake that only the log of a failed task shows. */
export function logFault(log: string): LogFault | undefined {
  return LOG_FAULTS.find(([pattern]) => pattern.test(log))?.[1];
}
