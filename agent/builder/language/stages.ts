import type { BuildRequest } from '../types.ts';
import { type BaseImage, imageKey, type NeededImage, type PlanInputs } from './base-images.ts';
import type { Dockerfile, StageText } from './dockerfile.ts';
import { expand } from './expand.ts';
import { type ExternalSource, externalSource, namedContext } from './external-sources.ts';
import { didYouMean } from './flags.ts';
import { globalArgs, targetPlatform } from './global-args.ts';
import type { Instruction } from './instructions.ts';
import { readLines } from './lines.ts';
import { mountSource } from './mounts.ts';
import { parseInstruction } from './parse.ts';
import { type Platform, parsePlatform } from './platform.ts';
import { atLines, dockerfileError, type Lines, TOP, withoutLines } from './source.ts';

/** The source that FROM, `COPY --from` or a mount refers to. */
export type Source = ExternalSource | Readonly<{ kind: 'stage'; stage: number }>;

/** A stage that the target needs. */
export type Stage = Readonly<{
  /** Zero-based position of the stage in the file. */
  index: number;
  text: StageText;
  start: Source;
  /** The properties of the stage's FROM source, if that is an image or a finished build. */
  base: BaseImage | undefined;
  platform: Platform;
  /** The stage's instructions, preceded by the ONBUILD triggers of its base. */
  instructions: readonly Instruction[];
  triggerCount: number;
  /** The sources that the instructions reference, keyed by name as written. */
  sources: ReadonlyMap<string, Source>;
}>;

export type Stages = Readonly<{
  /** The stages in file order, in which each stage comes after its dependencies. */
  stages: readonly Stage[];
  target: number;
  /** Images that must be resolved before the build can be planned. */
  missing: readonly NeededImage[];
  /** Global arguments, which are declared before the first FROM. */
  args: ReadonlyMap<string, string>;
}>;

/**
 * Finds the stages and images that the target needs. The result is incomplete while images are missing, because their
 * ONBUILD triggers can add dependencies. Throws BuildError.
 */
export function resolveStages(file: Dockerfile, request: BuildRequest, known: PlanInputs): Stages {
  const resolver = new Resolver(file, request, known);
  const target = resolver.target();
  const found = new Map<number, Stage>();
  const missing = new Map<string, NeededImage>();
  const waiting = request.isCheck && request.target === '' ? [...file.stages.keys()] : [target];
  for (let index = waiting.pop(); index !== undefined; index = waiting.pop()) {
    const text = file.stages[index];
    if (text === undefined || found.has(index)) continue;
    const stage = resolver.stage(index, text);
    found.set(index, stage);
    const { start } = stage;
    if (start.kind === 'image' && stage.base === undefined) {
      const { reference, platform } = start;
      const { firstLine, lastLine } = text.from;
      missing.set(imageKey(start), { reference, platform, firstLine, lastLine });
    }
    for (const source of [start, ...stage.sources.values()]) {
      if (source.kind === 'stage') waiting.push(source.stage);
    }
  }
  const stages = [...found.values()].sort((a, b) => a.index - b.index);
  return { stages, target, missing: [...missing.values()], args: resolver.args };
}

class Resolver {
  readonly args: ReadonlyMap<string, string>;
  readonly #file: Dockerfile;
  readonly #request: BuildRequest;
  readonly #inputs: PlanInputs;
  readonly #platform: Platform;

  constructor(file: Dockerfile, request: BuildRequest, known: PlanInputs) {
    this.#file = file;
    this.#request = request;
    this.#inputs = known;
    this.#platform = targetPlatform(file, request, known);
    this.args = globalArgs(file, request, known);
  }

  target(): number {
    const { stages } = this.#file;
    const wanted = this.#request.target.toLowerCase();
    if (wanted === '') return stages.length - 1;
    const index = stages.findLastIndex(({ from }) => from.name === wanted);
    return this.#at(TOP, () => {
      if (index >= 0) return index;
      const names = stages.map(({ from }) => from.name).filter((name) => name !== '');
      const hint = didYouMean(wanted, names);
      throw dockerfileError(`target stage "${this.#request.target}" could not be found${hint}`);
    });
  }

  stage(index: number, text: StageText): Stage {
    return this.#at(text.from, () => {
      const { from } = text;
      const platform = this.#platformOf(from.platform);
      const replacement = from.name === '' ? undefined : this.#context(from.name, platform);
      const start = replacement ?? this.#start(from.image, index, platform);
      const base = this.#base(start);
      // A named context replaces the whole stage, including its instructions.
      const triggers = replacement === undefined ? this.#triggers(start, base, from) : [];
      const own = replacement === undefined ? text.instructions : [];
      const instructions = [...triggers, ...own];
      const sources = new Map(instructions.flatMap((each) => this.#sources(each, index)));
      const triggerCount = triggers.length;
      return { index, text, start, base, platform, instructions, triggerCount, sources };
    });
  }

  #platformOf(raw: string | undefined): Platform {
    if (raw === undefined) return this.#platform;
    const text = this.#expand(raw);
    if (text === '') throw dockerfileError(`empty platform value from expression ${raw}`);
    return parsePlatform(text, this.#inputs.hostPlatform);
  }

  #start(raw: string, index: number, platform: Platform): Source {
    const name = this.#expand(raw);
    if (name === '') throw dockerfileError(`base name (${raw}) should not be blank`);
    const stage = this.#earlier(name, index);
    return stage === undefined
      ? externalSource(name, platform, this.#request)
      : { kind: 'stage', stage };
  }

  /**
   * Returns the properties of a stage's base, which is either a resolved image from the planner's inputs or a finished
   * build from the request.
   */
  #base(start: Source): BaseImage | undefined {
    if (start.kind === 'image') return this.#inputs.images.get(imageKey(start));
    const context =
      start.kind === 'context' ? this.#request.namedContexts.get(start.name) : undefined;
    return context?.kind === 'built' ? context.built : undefined;
  }

  #triggers(start: Source, base: BaseImage | undefined, from: Lines): Instruction[] {
    const stage = start.kind === 'stage' ? this.#file.stages[start.stage] : undefined;
    const ofStage = stage?.instructions.flatMap((each) =>
      each.kind === 'onbuild' ? [each.trigger] : [],
    );
    const { firstLine, lastLine } = from;
    return (ofStage ?? base?.config.OnBuild ?? []).flatMap((trigger) =>
      withoutLines(() => {
        const source = { name: 'ONBUILD', content: trigger };
        const { directives, instructions } = readLines(source);
        return instructions.map((text) => {
          const instruction = parseInstruction(source, text, directives.escapeChar);
          if (NO_TRIGGERS.has(instruction.kind)) {
            throw dockerfileError(`${instruction.word} isn't allowed as an ONBUILD trigger`);
          }
          return { ...instruction, firstLine, lastLine };
        });
      }),
    );
  }

  #sources(instruction: Instruction, index: number): [string, Source][] {
    return this.#at(instruction, () =>
      namesIn(instruction).map((name) => [name, this.#source(name, index)]),
    );
  }

  #source(name: string, index: number): Source {
    const { stages } = this.#file;
    const stage = this.#earlier(name, index) ?? parseStageIndex(name, index);
    if (stage !== undefined) return { kind: 'stage', stage };
    const context = this.#context(name, this.#platform);
    if (context !== undefined) return context;
    const later = stages.findIndex(({ from }) => from.name === name.toLowerCase());
    if (later === index) throw dockerfileError(`circular dependency detected on stage: ${name}`);
    if (later > index) {
      const own = stages[index]?.from.name || `stage-${index}`;
      throw dockerfileError(
        `cannot copy from stage "${name}", it needs to be defined before current stage "${own}"`,
      );
    }
    return externalSource(name, this.#platform, this.#request);
  }

  #context(name: string, platform: Platform): ExternalSource | undefined {
    return namedContext(name, platform, this.#request);
  }

  /** Returns the index of the last stage before `index` that has this name. */
  #earlier(name: string, index: number): number | undefined {
    const wanted = name.toLowerCase();
    const found = this.#file.stages.findLastIndex(
      ({ from }, at) => at < index && from.name === wanted,
    );
    return found < 0 ? undefined : found;
  }

  #expand(raw: string): string {
    return expand(raw, (name) => this.args.get(name), this.#file);
  }

  #at<T>(lines: Lines, action: () => T): T {
    return atLines(this.#file.source, lines, action);
  }
}

const NO_TRIGGERS = new Set<Instruction['kind']>(['from', 'onbuild', 'maintainer']);

function namesIn(instruction: Instruction): readonly string[] {
  if (instruction.kind === 'run') {
    return instruction.mounts.map(mountSource).filter((name) => name !== '');
  }
  if (instruction.kind !== 'copy' || instruction.from === '') return [];
  if (/\$./.test(instruction.from)) {
    throw dockerfileError(
      'variable expansion is not supported for --from, define a new stage with FROM using ARG from global scope as a workaround',
    );
  }
  return [instruction.from];
}

function parseStageIndex(name: string, before: number): number | undefined {
  if (!/^\d{1,9}$/.test(name)) return undefined;
  if (Number(name) >= before) throw dockerfileError(`invalid stage index ${name}`);
  return Number(name);
}
