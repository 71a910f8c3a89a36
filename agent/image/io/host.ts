/** Returns the host's CPU architecture as Node names it. */
export function hostArchitecture(): string {
  return process.arch;
}
