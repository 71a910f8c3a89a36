import type {
  DeclaredArg,
  FilesFrom,
  HistoryStep,
  Plan,
  PlannedImage,
  PlannedInstruction,
  Step,
} from '../plan-types.ts';
import type { BuildRequest } from '../types.ts';
import { imageKey, type PlanInputs } from './base-images.ts';
import { type ConfigInstruction, configure } from './configure.ts';
import { copyStep } from './copy-step.ts';
import { declaredArg, declaredArgs } from './declared-args.ts';
import type { Dockerfile } from './dockerfile.ts';
import { expand, type Lookup } from './expand.ts';
import { didYouMean } from './flags.ts';
import { buildArg } from './global-args.ts';
import type { Instruction, InstructionOf } from './instructions.ts';
import { locationOf } from './lint.ts';
import { mountSource, parseMount } from './mounts.ts';
import { inDirectory } from './paths.ts';
import { parsePlatform, platformName } from './platform.ts';
import { runStep } from './run-step.ts';
import { atLines } from './source.ts';
import { configOf, firstState, nextState, type StageState, workingDirOf } from './stage-state.ts';
import type { Source, Stage, Stages } from './stages.ts';
import { imageTitle, Titles } from './titles.ts';
import type { Warnings } from './warnings.ts';

type ContextSource = Extract<Source, { kind: 'context' }>;

/** Builds the plan by evaluating the instructions of each stage that the target needs. */
export class Planner {
  readonly #file: Dockerfile;
  readonly #request: BuildRequest;
  readonly #inputs: PlanInputs;
  readonly #stages: Stages;
  readonly #states = new Map<number, StageState>();
  readonly #steps: Step[] = [];
  readonly #instructions: PlannedInstruction[] = [];
  readonly #args: DeclaredArg[] = [];
  readonly #images = new Map<string, PlannedImage>();
  readonly #proxies: readonly (readonly [string, string])[];
  readonly #warnings: Warnings;

  constructor(
    file: Dockerfile,
    request: BuildRequest,
    known: PlanInputs,
    stages: Stages,
    warnings: Warnings,
  ) {
    this.#file = file;
    this.#request = request;
    this.#inputs = known;
    this.#stages = stages;
    this.#proxies = proxiesOf(request);
    this.#warnings = warnings;
  }

  plan(): Omit<Plan, 'warnings'> {
    for (const stage of this.#stages.stages) this.#states.set(stage.index, this.#stage(stage));
    const state = this.#states.get(this.#stages.target);
    if (state === undefined) throw new TypeError('the target stage is missing from the build plan');
    return {
      steps: this.#steps,
      images: [...this.#images.values()],
      instructions: this.#instructions,
      args: declaredArgs(this.#file, this.#stages, this.#args),
      result: {
        files: state.files,
        ...state.begin,
        config: configOf(state, this.#request.labels),
        author: state.author,
        history: state.history,
        platform: state.platform,
      },
    };
  }

  #stage(stage: Stage): StageState {
    const { from } = stage.text;
    const state = this.#begin(stage);
    const directory = this.#baseContextOf(stage);
    const { stages, escapeChar } = this.#file;
    const titles = new Titles(stage, stages.length === 1, directory !== undefined, escapeChar);
    const step = directory && this.#copyContext(state, stage, directory, titles);
    this.#instructions.push({ text: from.text, step });
    if (stage.start.kind === 'image') {
      this.#useImage(stage.start, titles.image(stage.start.reference), from);
    }
    for (const [at, instruction] of stage.instructions.entries()) {
      const isTrigger = at < stage.triggerCount;
      atLines(this.#file.source, instruction, () =>
        this.#instruction(state, stage, instruction, titles, isTrigger),
      );
    }
    return state;
  }

  #begin({ start, base, platform: wanted }: Stage): StageState {
    if (start.kind === 'stage') {
      const state = this.#states.get(start.stage);
      if (state === undefined)
        throw new TypeError(`stage ${start.stage} is missing from the build plan`);
      return nextState(state);
    }
    const own = platformName(
      base === undefined ? wanted : parsePlatform(base.platform, this.#inputs.hostPlatform),
    );
    if (start.kind === 'image') {
      const { reference, platform } = start;
      return firstState(start, base, own, { base: { reference, platform } });
    }
    const isBuilt = start.kind === 'context' && base !== undefined;
    return firstState(start, base, own, {
      base: undefined,
      ...(isBuilt ? { baseContext: start.name } : {}),
    });
  }

  /**
   * Returns the named context that the stage is based on, if the context must be copied into a layer. Returns undefined
   * for a stage that is only used as a copy source, because such a stage needs no step.
   */
  #baseContextOf({ index, start, base, instructions }: Stage): ContextSource | undefined {
    if (start.kind !== 'context' || base !== undefined) return undefined;
    const isBase =
      index === this.#stages.target ||
      instructions.some(({ kind }) => kind === 'run' || kind === 'copy' || kind === 'workdir') ||
      this.#stages.stages.some((each) => each.start.kind === 'stage' && each.start.stage === index);
    return isBase ? start : undefined;
  }

  /** Adds a step that copies a named context into the stage's first layer. */
  #copyContext(state: StageState, stage: Stage, context: ContextSource, titles: Titles): number {
    const { from } = stage.text;
    state.files = { kind: 'scratch' };
    const createdBy = `FROM ${context.name}`;
    const step = this.#step(state, stage, from, titles.namedContext(createdBy), {
      kind: 'copy',
      sources: [{ kind: 'files', from: context, pattern: '.', unpack: false }],
      target: '/',
      owner: '',
      mode: '',
      isLinked: false,
      keepParents: false,
      exclude: [],
    });
    state.history.push({ createdBy, step, text: from.text, comment: COMMENT });
    return step;
  }

  #instruction(
    state: StageState,
    stage: Stage,
    instruction: Instruction,
    titles: Titles,
    isTrigger: boolean,
  ): void {
    const value: Lookup = (name) => state.variables.get(name);
    const lookup: Lookup = (name) => {
      const found = value(name);
      if (found === undefined && !state.args.has(name)) this.#warnUnset(name, state, instruction);
      return found;
    };
    switch (instruction.kind) {
      case 'from':
      case 'onbuild':
        if (instruction.kind === 'onbuild') {
          state.config.OnBuild = [...(state.config.OnBuild ?? []), instruction.trigger];
        }
        this.#instructions.push({ text: instruction.text, step: undefined });
        return;
      case 'arg':
        this.#note(state, instruction, this.#arg(state, instruction, lookup), undefined);
        return;
      case 'workdir': {
        const named = expand(instruction.value, lookup, this.#file);
        const path = inDirectory(workingDirOf(state), named);
        if (!state.hasWorkingDir && !named.startsWith('/')) this.#warnRelative(named, instruction);
        state.config.WorkingDir = path;
        state.hasWorkingDir = true;
        const user = state.config.User ?? '';
        const title = titles.of(instruction, value, isTrigger);
        const step =
          path === '/'
            ? undefined
            : this.#step(state, stage, instruction, title, { kind: 'folder', path, user });
        this.#note(state, instruction, `WORKDIR ${path}`, step);
        return;
      }
      case 'run': {
        const mounts = instruction.mounts.map((raw) => {
          const name = mountSource(raw);
          const source = name === '' ? undefined : this.#files(stage, name, instruction);
          const filled = (text: string) => expand(text, lookup, this.#file);
          return parseMount(raw, filled, workingDirOf(state), source);
        });
        const { work, createdBy } = runStep(state, instruction, mounts, this.#proxies);
        const title = titles.of(instruction, value, isTrigger);
        this.#note(
          state,
          instruction,
          createdBy,
          this.#step(state, stage, instruction, title, work),
        );
        return;
      }
      case 'copy': {
        const from: FilesFrom =
          instruction.from === ''
            ? { kind: 'context', name: '' }
            : this.#files(stage, instruction.from, instruction);
        const { work, createdBy } = copyStep(instruction, from, workingDirOf(state), {
          word: (text) => expand(text, lookup, this.#file),
          content: (text) => expand(text, lookup, { escapeChar: '\\', ignoresQuotes: true }),
        });
        const title = titles.of(instruction, value, isTrigger);
        const step = this.#step(state, stage, instruction, title, work);
        this.#note(state, instruction, `${createdBy} # buildkit`, step);
        return;
      }
      default:
        this.#note(state, instruction, this.#configure(state, instruction, lookup), undefined);
    }
  }

  #configure(state: StageState, instruction: ConfigInstruction, lookup: Lookup): string {
    return configure(state, instruction, lookup, this.#file);
  }

  #arg(state: StageState, instruction: InstructionOf<'arg'>, lookup: Lookup): string {
    const shown = instruction.args.map(({ name, value }) => {
      const chosen =
        buildArg(this.#request, name) ??
        (value === undefined ? this.#stages.args.get(name) : expand(value, lookup, this.#file));
      if (chosen !== undefined) state.variables.set(name, chosen);
      state.args.set(name, chosen ?? '');
      this.#args.push(declaredArg(instruction, name, chosen));
      return chosen === undefined ? name : `${name}=${chosen}`;
    });
    return `ARG ${shown.join(' ')}`;
  }

  #warnUnset(name: string, { variables }: StageState, instruction: Instruction): void {
    // Special parameters such as `$?` belong to the shell.
    if (!/^[a-z_]/i.test(name)) return;
    const suggestion = didYouMean(name, [...variables.keys()]).replace('mean ', 'mean $');
    const text = `Usage of undefined variable '$${name}'${suggestion}`;
    this.#warnings.add('UndefinedVar', text, locationOf(instruction));
  }

  #warnRelative(path: string, instruction: Instruction): void {
    this.#warnings.add(
      'WorkdirRelativePath',
      `Relative workdir "${path}" can have unexpected results if the base image changes`,
      locationOf(instruction),
    );
  }

  #files(stage: Stage, name: string, instruction: Instruction): FilesFrom {
    const source: Source | undefined = stage.sources.get(name);
    if (source === undefined) throw new TypeError(`build source "${name}" was not resolved`);
    if (source.kind === 'stage')
      return this.#states.get(source.stage)?.files ?? { kind: 'scratch' };
    if (source.kind === 'image') this.#useImage(source, imageTitle(source.reference), instruction);
    return source;
  }

  #useImage(
    { reference, platform }: Extract<Source, { kind: 'image' }>,
    title: string,
    { firstLine, lastLine }: Instruction,
  ): void {
    const key = imageKey({ reference, platform });
    if (this.#images.has(key)) return;
    this.#images.set(key, { reference, platform, title, firstLine, lastLine });
  }

  #step(
    state: StageState,
    stage: Stage,
    { firstLine, lastLine }: Instruction,
    title: string,
    work: Step['work'],
  ): number {
    const name = stage.text.from.name || String(stage.index);
    const { noCache } = this.#request;
    const ignoresCache =
      typeof noCache === 'boolean' ? noCache : noCache.some((each) => each.toLowerCase() === name);
    const step = { base: state.files, work, stage: name, title, firstLine, lastLine, ignoresCache };
    const number = this.#steps.push(step) - 1;
    state.files = { kind: 'step', step: number };
    return number;
  }

  #note(
    state: StageState,
    { text }: Instruction,
    createdBy: string,
    step: number | undefined,
  ): void {
    const entry: HistoryStep = { createdBy, step, text, comment: COMMENT };
    state.history.push(entry);
    this.#instructions.push({ text, step });
  }
}

/** The comment of history entries. Tools use it to recognize images built by BuildKit. */
const COMMENT = 'buildkit.dockerfile.v0';

const PROXIES = new Set(['http_proxy', 'https_proxy', 'ftp_proxy', 'no_proxy', 'all_proxy']);

/** Returns the proxy arguments in lower and upper case. Every RUN receives them without an ARG declaration. */
function proxiesOf(request: BuildRequest): (readonly [string, string])[] {
  return Object.entries(request.args).flatMap(([name, value]) => {
    const plain = name.toLowerCase();
    if (!PROXIES.has(plain) || value === null) return [];
    return [[plain, value] as const, [plain.toUpperCase(), value] as const];
  });
}
