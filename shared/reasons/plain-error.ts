// Words the errors of the container runtime for users. A task's status keeps the original, which Docker's clients match.
import { badCommand, withoutRuntimePrefix } from './outside.ts';

/** Describes a command that the runtime could not run. */
export function badCommandText(command: Readonly<{ quoted: string; isPresent: boolean }>): string {
  return `the command ${command.quoted} is ${command.isPresent ? 'not executable' : 'not in the image'}`;
}

/** Returns the cause in an error of the container runtime, and any other error unchanged. */
export function plainError(error: string): string {
  const plain = withoutRuntimePrefix(error);
  const command = plain === error ? undefined : badCommand(plain);
  return command ? badCommandText(command) : plain;
}
