import type { Instruction, InstructionOf } from './instructions.ts';
import { readLines, readSource } from './lines.ts';
import { parseInstruction } from './parse.ts';
import { atLines, dockerfileError, type SourceText, TOP } from './source.ts';

/** A FROM instruction and the other instructions of its stage. */
export type StageText = Readonly<{
  from: InstructionOf<'from'>;
  instructions: readonly Instruction[];
}>;

/** A parsed Dockerfile. */
export type Dockerfile = Readonly<{
  source: SourceText;
  escapeChar: string;
  /** The frontend from the `syntax` directive, or '' if there is none. */
  syntax: string;
  /** Lint settings from the `check` directive. */
  check: string;
  /** The instructions before the first FROM, where only ARG is allowed. */
  args: readonly InstructionOf<'arg'>[];
  stages: readonly StageText[];
  /** Line numbers of instructions that contain an empty continuation line. */
  emptyContinuations: readonly number[];
}>;

/** Parses a Dockerfile. Throws BuildError, with Docker's wording where clients match on it. */
export function parseDockerfile(file: Readonly<{ name: string; content: Uint8Array }>): Dockerfile {
  const source = readSource(file);
  const { directives, instructions: texts } = readLines(source);
  const args: InstructionOf<'arg'>[] = [];
  const stages: { from: InstructionOf<'from'>; instructions: Instruction[] }[] = [];
  for (const text of texts) {
    const instruction = parseInstruction(source, text, directives.escapeChar);
    const stage = stages.at(-1);
    if (instruction.kind === 'from') stages.push({ from: instruction, instructions: [] });
    else if (stage !== undefined) stage.instructions.push(instruction);
    else if (instruction.kind === 'arg') args.push(instruction);
    else {
      atLines(source, instruction, () => {
        throw dockerfileError(
          `no build stage in current context: FROM must come before ${instruction.word}`,
        );
      });
    }
  }
  if (stages.length === 0) {
    atLines(source, TOP, () => {
      throw dockerfileError(
        texts.length === 0 ? 'file with no instructions' : 'dockerfile contains no stages to build',
      );
    });
  }
  return {
    source,
    escapeChar: directives.escapeChar,
    syntax: directives.syntax,
    check: directives.check,
    args,
    stages,
    emptyContinuations: texts.flatMap((text) => (text.hasEmptyLine ? [text.lastLine] : [])),
  };
}
