import { normalizedName, parseReference } from '../../../shared/docker/reference.ts';
import { expand, type Lookup } from './expand.ts';
import { heredocText, heredocWord } from './heredocs.ts';
import type { Instruction } from './instructions.ts';
import type { Stage } from './stages.ts';

const FILE_INSTRUCTIONS = new Set<Instruction['kind']>(['run', 'copy', 'workdir']);

/** Generates the progress titles for one stage, such as `[build 2/5] RUN make`. */
export class Titles {
  readonly #prefix: string;
  readonly #count: number;
  readonly #escapeChar: string;
  #number = 0;

  constructor(stage: Stage, isOnlyStage: boolean, isDirectory: boolean, escapeChar: string) {
    const { index, text, start, instructions } = stage;
    this.#prefix = isOnlyStage ? '' : `${text.from.name || `stage-${index}`} `;
    const steps = instructions.filter(({ kind }) => FILE_INSTRUCTIONS.has(kind)).length;
    this.#count = steps + (start.kind === 'image' || isDirectory ? 1 : 0);
    this.#escapeChar = escapeChar;
  }

  /** Returns the title for the stage's base image. */
  image(reference: string): string {
    return this.#next(imageTitle(reference));
  }

  /** Returns the title for the named context that the stage is based on. */
  namedContext(createdBy: string): string {
    return this.#next(createdBy);
  }

  of(instruction: Instruction, lookup: Lookup, isTrigger: boolean): string {
    const { word } = instruction;
    const text = this.#expand(instruction.text + summary(instruction), lookup).slice(word.length);
    return this.#next(`${isTrigger ? 'ONBUILD ' : ''}${word.toUpperCase()}${text}`);
  }

  #next(text: string): string {
    const count = String(this.#count);
    const number = String(++this.#number).padStart(count.length);
    return `[${this.#prefix}${number}/${count}] ${text}`;
  }

  /** Expands the variables that are set and leaves the others unchanged. */
  #expand(text: string, lookup: Lookup): string {
    try {
      const options = { escapeChar: this.#escapeChar, keepsQuotes: true, keepsUnset: true };
      return expand(text, lookup, options);
    } catch {
      return text; // Text that cannot be expanded may still be valid for the shell that runs it.
    }
  }
}

export const imageTitle = (reference: string) =>
  `FROM ${normalizedName(parseReference(reference))}`;

/** Returns a summary such as ` (make all...)` for a heredoc script, or '' for any other instruction. */
function summary(instruction: Instruction): string {
  if (instruction.kind !== 'run' || instruction.command.kind === 'words') return '';
  const [heredoc] = instruction.heredocs;
  if (heredoc === undefined || heredocWord(instruction.command.text) === undefined) return '';
  const [first = '', ...more] = heredocText(heredoc).trim().split('\n');
  return ` (${first}${more.length > 0 ? '...' : ''})`;
}
