import type { DeclaredArg } from '../plan-types.ts';
import type { Dockerfile } from './dockerfile.ts';
import type { Instruction } from './instructions.ts';
import { variablesOf } from './lint-args.ts';
import type { Stages } from './stages.ts';

/** Returns the description of a stage or argument, taken from a `# NAME text` comment above its instruction. */
export function descriptionOf({ comments }: Instruction, name: string): string {
  const comment = comments.findLast((each) => each.startsWith(`${name} `));
  return comment?.slice(name.length).trim() ?? '';
}

export function declaredArg(instruction: Instruction, name: string, value = ''): DeclaredArg {
  const { firstLine, lastLine } = instruction;
  return { name, value, description: descriptionOf(instruction, name), firstLine, lastLine };
}

/**
 * Returns the arguments that can affect a build, without duplicates. These are `ofStages` and the global arguments that
 * the stages depend on.
 */
export function declaredArgs(
  file: Dockerfile,
  { stages, args: values }: Stages,
  ofStages: readonly DeclaredArg[],
): readonly DeclaredArg[] {
  const used = new Set(ofStages.map(({ name }) => name));
  const use = (text: string) => {
    if (text.includes('$')) for (const name of variablesOf(text, file)) used.add(name);
  };
  for (const { text } of stages) use(`${text.from.image} ${text.from.platform ?? ''}`);
  const globals: DeclaredArg[] = [];
  // Iterate backwards, because a default value can only use earlier arguments.
  for (const instruction of file.args.toReversed()) {
    for (const { name, value = '' } of instruction.args.toReversed()) {
      if (!used.has(name)) continue;
      use(value);
      globals.push(declaredArg(instruction, name, values.get(name)));
    }
  }
  const byName = new Map<string, DeclaredArg>();
  for (const arg of [...globals.reverse(), ...ofStages]) {
    const description = arg.description || (byName.get(arg.name)?.description ?? '');
    byName.set(arg.name, { ...arg, description });
  }
  return [...byName.values()];
}
