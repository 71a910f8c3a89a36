/** Returns a command that runs a bash script, and then prints the user and system time of its processes to stderr. */
export function timed(script: string, ...args: string[]): string[] {
  const wrapped = `set -eo pipefail; TIMEFORMAT='%3U %3S'; time { ${script}; }`;
  return ['bash', '-c', wrapped, 'bash', ...args];
}

/** Returns the CPU time in the stderr of a `timed` command. */
export function cpuMsOf(stderr: string): number {
  const [user, system] = stderr.trim().split(/\s+/).slice(-2);
  return (Number(user) + Number(system)) * 1000;
}
