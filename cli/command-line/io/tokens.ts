import { parseArgs } from 'node:util';
import type { FlagSyntax } from '../command.ts';

/**
 * Splits the arguments into flags and positional arguments. `known` determines which flags take a value. The first
 * declaration of a short form applies.
 */
export function tokensOf(args: readonly string[], known: FlagSyntax) {
  // Node validates every declaration, which is slow with the flags of all commands. Only those that occur matter.
  const typed = args.filter((arg) => arg.startsWith('-')).join(' ');
  const occurring = Object.entries(known).filter(
    ([name, { short }]) => typed.includes(name) || (short !== undefined && typed.includes(short)),
  );
  const options = Object.fromEntries(
    occurring.map(([name, { short, value }]) => [
      name,
      {
        type: value === undefined ? ('boolean' as const) : ('string' as const),
        ...(short === undefined ? {} : { short }),
      },
    ]),
  );
  const config = { args: [...args], options, allowPositionals: true, strict: false, tokens: true };
  return parseArgs(config as typeof config & { tokens: true }).tokens;
}
