import { type ProgramResult, runProgram } from '../../../../shared/io/run-program.ts';

/**
 * Environment for system tools. PATH contains only system directories, because a PATH set by npm can contain programs
 * with the same names. One of Shoal's dependencies ships an `nft`. HOME is /dev/null because `nft -i` keeps a command
 * history there, or in `/` if HOME is unset. Users' key bindings are disabled too.
 */
export const TOOL_ENV = {
  PATH: '/usr/sbin:/usr/bin:/sbin:/bin',
  LC_ALL: 'C',
  HOME: '/dev/null',
  INPUTRC: '/dev/null',
  EDITRC: '/dev/null',
};

/** Calls `runProgram` with the environment for system tools. */
export function run(
  command: string,
  args: readonly string[],
  input?: string,
): Promise<ProgramResult> {
  return runProgram(command, args, { env: TOOL_ENV, input });
}
