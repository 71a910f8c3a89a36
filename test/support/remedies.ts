// Takes the commands from a remedy or a refusal, as its reader does.
import { splitCommand } from '../../shared/project/compose/command-words.ts';

/** Returns the arguments of the quoted `shoal` commands, grouped by the alternatives that the text offers. */
export function choicesOf(text: string): string[][][] {
  const commandsOf = (part: string) =>
    [...part.matchAll(/"shoal ([^"]+)"/g)].map(([, line = '']) => [
      ...(splitCommand(line)?.words ?? []),
    ]);
  return text
    .split(', or ')
    .map(commandsOf)
    .filter(({ length }) => length > 0);
}

/** Returns the remedy that the output of `shoal status` has for a kind of problem, and optionally for one object. */
export function remedyIn(status: string, kind: string, name = ''): string | undefined {
  const lines = status.split('\n');
  const at = lines.findIndex((line) => line.includes(kind) && line.includes(name));
  if (at < 0) return undefined;
  return lines
    .slice(at)
    .find((line) => line.trimStart().startsWith('-> '))
    ?.trim();
}
