const NAMES =
  'HUP INT QUIT ILL TRAP ABRT BUS FPE KILL USR1 SEGV USR2 PIPE ALRM TERM STKFLT CHLD CONT STOP TSTP TTIN TTOU URG XCPU XFSZ VTALRM PROF WINCH IO PWR SYS'.split(
    ' ',
  );
const OTHER_NAMES = [
  ['IOT', 6],
  ['CLD', 17],
  ['POLL', 29],
] as const;
const NUMBERS = new Map<string, number>([
  ...NAMES.map((name, index) => [name, index + 1] as const),
  ...OTHER_NAMES,
]);
export const SIGKILL = 9;
/** The exit code of a process that SIGKILL has ended. */
export const KILLED_EXIT_CODE = 128 + SIGKILL;
export const SIGTERM = 15;
const RTMIN = 34; // The C library's SIGRTMIN, which Docker also uses.
const RTMAX = 64;

/** Returns the name of the signal that an exit code above 128 stands for, such as `SIGKILL` for 137. */
export function signalOfExitCode(exitCode: number): string | undefined {
  const name = NAMES[exitCode - 129];
  return name && `SIG${name}`;
}

/**
 * Returns the Linux signal number for a name such as `SIGTERM`, `term`, `15` or `RTMIN+3`, or undefined if it is
 * invalid.
 */
export function signalNumber(text: string): number | undefined {
  const name = text.toUpperCase().replace(/^SIG/, '');
  const realtime = /^RT(?:(MIN)(?:\+(\d{1,2}))?|MAX(?:-(\d{1,2}))?)$/.exec(name);
  const [, min, up = 0, down = 0] = realtime ?? [];
  if (realtime !== null) {
    const number = min === undefined ? RTMAX - Number(down) : RTMIN + Number(up);
    return number >= RTMIN && number <= RTMAX ? number : undefined;
  }
  if (!/^\d{1,2}$/.test(name)) return NUMBERS.get(name);
  const number = Number(name);
  return number >= 1 && number <= RTMAX ? number : undefined;
}
