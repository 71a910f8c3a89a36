import type { Limiter } from '../../../shared/async/limiter.ts';
import type { Clock } from '../../../shared/clock.ts';
import { isShoalError, messageOf, ShoalError } from '../../../shared/errors.ts';
import { decodeText } from '../../../shared/text/decode.ts';
import { unreachable } from '../../../shared/unreachable.ts';
import { sha256 } from '../../image/io/digest.ts';
import { SingleFlight } from '../../image/single-flight.ts';
import { BuildError } from '../errors.ts';
import { type ImageName, imageKey } from '../language/base-images.ts';
import type { FilesFrom, Plan, Step } from '../plan-types.ts';
import type { BuildEvent, BuildRequest, Vertex } from '../types.ts';
import { CommandFailedError } from './command-failed.ts';
import { chainOf, type Instructions, instructions, needs, vertexIds } from './graph.ts';
import type { StepKey } from './keys.ts';
import { type Files, NO_FILES, type Source, type StepOutput, type StepWork } from './types.ts';

/** Executes steps and looks up their cached results. */
export interface Steps {
  /** Returns the cache key, which covers the step and all of its inputs. */
  key(step: Step, work: Omit<StepWork, 'onOutput'>): Promise<StepKey>;
  find(step: Step, key: StepKey, work: StepWork): Promise<Files | undefined>;
  /** Runs a step and cleans up on failure. Settles only after all of the step's processes have exited. */
  run(step: Step, key: StepKey, work: StepWork): Promise<Files>;
}

export type SolverDeps = Readonly<{ steps: Steps; limiter: Limiter; clock: Clock }>;

export type Job = Readonly<{
  plan: Plan;
  request: BuildRequest;
  image: (name: ImageName, signal: AbortSignal) => Promise<Files>;
  imported: StepWork['imported'];
  /** Returns the files of a named context that is a finished build, or undefined for any other context. */
  context: (name: string) => Files | undefined;
  onEvent: (event: BuildEvent) => void;
  /** Called before a step runs. Not called for cache hits. */
  beforeRun: () => Promise<void>;
  /** Called as soon as the build obtains files that it will use. */
  onFiles: (files: Files) => void;
}>;

export type Solved = Readonly<{
  /** The resulting file system tree of each step in the plan. */
  steps: readonly Files[];
  result: Files;
}>;

/** Number of output chunks of a running step that are kept for builds that join it later. */
const MAX_REPLAYED_CHUNKS = 2_000;

/** Schedules build steps, starting each one as soon as its dependencies are ready. */
export class Solver {
  readonly #deps: SolverDeps;
  readonly #running = new SingleFlight<Files>();
  readonly #outputs = new Map<string, SharedOutput>();

  constructor(deps: SolverDeps) {
    this.#deps = deps;
  }

  /**
   * Runs all steps of the plan. Settles only after every step that this build started has finished, because a step
   * shared with another build keeps running with this build's inputs.
   */
  async solve(job: Job, signal: AbortSignal): Promise<Solved> {
    const failed = new AbortController();
    const all = AbortSignal.any([signal, failed.signal]);
    const started = new Set<Promise<unknown>>();
    const run = new Run(job, this.#deps, (key, step, work) => {
      const output = this.#outputs.get(key.text) ?? new SharedOutput();
      this.#outputs.set(key.text, output);
      const leave = output.join(work.onOutput);
      const shared = (own: AbortSignal) => {
        const running = this.#deps.limiter.run(
          () => this.#deps.steps.run(step, key, { ...work, onOutput: output.write, signal: own }),
          own,
        );
        started.add(running);
        return running;
      };
      return this.#running.run(key.text, shared, work.signal).finally(() => {
        leave();
        if (output.isUnread && this.#outputs.get(key.text) === output)
          this.#outputs.delete(key.text);
      });
    });
    try {
      await run.begin(all);
      const steps = job.plan.steps.map((_, index) => run.step(index, all));
      // The first failure cancels the other steps. Wait for all of them to settle.
      for (const step of steps) step.catch((error) => failed.abort(error));
      await Promise.allSettled(steps);
      signal.throwIfAborted();
      if (failed.signal.aborted) throw failed.signal.reason;
      const result = await run.files(job.plan.result.files, signal);
      return { steps: await Promise.all(steps), result };
    } finally {
      await Promise.allSettled(started);
    }
  }
}

type StepRunner = (key: StepKey, step: Step, work: StepWork) => Promise<Files>;

/** The execution state of one build. */
class Run {
  readonly #job: Job;
  readonly #deps: SolverDeps;
  readonly #runStep: StepRunner;
  readonly #steps: (Promise<Files> | undefined)[] = [];
  readonly #images = new Map<string, Promise<Files>>();
  readonly #ids: readonly string[];
  readonly #instructions: Instructions;
  /** Steps that become layers of the image. */
  readonly #layers: ReadonlySet<number>;

  constructor(job: Job, deps: SolverDeps, runStep: StepRunner) {
    this.#job = job;
    this.#deps = deps;
    this.#runStep = runStep;
    this.#ids = vertexIds(job.plan.steps);
    this.#instructions = instructions(job.plan);
    const { squash, isForFiles } = job.request;
    this.#layers = new Set(squash || isForFiles ? [] : chainOf(job.plan));
    for (const [index, step] of job.plan.steps.entries()) this.#emit(index, step, {});
  }

  /** Resolves the base image and reports the instructions before the first step. Call it before any step. */
  async begin(signal: AbortSignal): Promise<void> {
    const { base, baseContext } = this.#job.plan.result;
    if (base !== undefined) {
      this.#emitConfigSteps(-1, await this.files({ kind: 'image', ...base }, signal));
    } else this.#emitConfigSteps(-1, (baseContext && this.#job.context(baseContext)) || NO_FILES);
  }

  step(index: number, signal: AbortSignal): Promise<Files> {
    const known = this.#steps[index];
    if (known !== undefined) return known;
    const running = this.#run(index, signal);
    this.#steps[index] = running;
    return running;
  }

  async #run(index: number, signal: AbortSignal): Promise<Files> {
    const { plan, request, imported, onEvent, onFiles } = this.#job;
    const { steps, clock } = this.#deps;
    const step = plan.steps[index];
    if (step === undefined) throw new ShoalError('internal', `the build plan has no step ${index}`);
    const sources = (from: FilesFrom) => this.#source(from, signal);
    const base = await this.files(step.base, signal);
    await Promise.all(needs(step).map(sources));
    signal.throwIfAborted();
    const startedMs = clock.now();
    this.#emit(index, step, { startedMs });
    try {
      const vertex = this.#ids[index] ?? '';
      const onOutput = (output: StepOutput) => onEvent({ kind: 'log', vertex, ...output });
      const isLayer = this.#layers.has(index);
      const work = { request, imported, base, isLayer, sources, onOutput, signal };
      const key = await steps.key(step, work);
      const found = step.ignoresCache ? undefined : await steps.find(step, key, work);
      if (found === undefined) await this.#job.beforeRun();
      const files = found ?? (await this.#runStep(key, step, work));
      onFiles(files);
      signal.throwIfAborted();
      const times = { startedMs, completedMs: clock.now() };
      this.#emit(index, step, { ...times, isCached: found !== undefined }, files.id);
      this.#emitConfigSteps(index, files);
      return files;
    } catch (error) {
      const reason = signal.aborted ? new ShoalError('cancelled', 'context canceled') : error;
      const times = { startedMs, completedMs: clock.now() };
      this.#emit(index, step, { ...times, error: messageOf(reason) });
      throw signal.aborted ? signal.reason : atStep(error, step, request);
    }
  }

  async #source(from: FilesFrom, signal: AbortSignal): Promise<Source> {
    if (from.kind !== 'context') return { kind: 'files', files: await this.files(from, signal) };
    const files = this.#job.context(from.name);
    return files === undefined ? from : { kind: 'files', files };
  }

  async files(from: FilesFrom, signal: AbortSignal): Promise<Files> {
    switch (from.kind) {
      case 'scratch':
        return NO_FILES;
      case 'step':
        return this.step(from.step, signal);
      case 'image': {
        const key = imageKey(from);
        const known = this.#images.get(key) ?? this.#image(from, signal);
        this.#images.set(key, known);
        return known;
      }
      case 'context': {
        const files = this.#job.context(from.name);
        if (files !== undefined) return files;
        throw new ShoalError(
          'internal',
          `the build plan expects context "${from.name}" to be the result of another build, but no result exists`,
        );
      }
      default:
        return unreachable(from);
    }
  }

  async #image(name: ImageName, signal: AbortSignal): Promise<Files> {
    const { plan, image, onEvent, onFiles } = this.#job;
    const { clock } = this.#deps;
    const planned = plan.images?.find((each) => imageKey(each) === imageKey(name));
    const vertex = {
      id: imageVertex(name),
      inputs: [],
      name: planned?.title ?? `FROM ${name.reference}`,
    };
    const startedMs = clock.now();
    onEvent({ kind: 'vertex', vertex: { ...vertex, startedMs } });
    try {
      const files = await image(name, signal);
      onFiles(files);
      const completedMs = clock.now();
      onEvent({ kind: 'vertex', vertex: { ...vertex, startedMs, completedMs, isCached: true } });
      return files;
    } catch (error) {
      const failed = { startedMs, completedMs: clock.now(), error: messageOf(error) };
      onEvent({ kind: 'vertex', vertex: { ...vertex, ...failed } });
      throw error;
    }
  }

  #emit(index: number, step: Step, state: Partial<Vertex>, result?: string): void {
    const from = [step.base, ...needs(step)];
    const inputs = from.flatMap((each) =>
      each.kind === 'step' ? (this.#ids[each.step] ?? []) : [],
    );
    const instruction = this.#instructions.ofStep.get(index);
    const vertex: Vertex = {
      id: this.#ids[index] ?? '',
      inputs: [...new Set(inputs)],
      name: step.title,
      ...state,
      ...(instruction && { instruction: { ...instruction, ...(result ? { result } : {}) } }),
    };
    this.#job.onEvent({ kind: 'vertex', vertex });
  }

  /** Reports the configuration-only instructions that follow a completed step. */
  #emitConfigSteps(after: number, files: Files): void {
    let result = files.id;
    for (const instruction of this.#instructions.after.get(after) ?? []) {
      if (/^from\s/i.test(instruction.text)) result = fromId(instruction.text);
      else result = sha256(`${result} ${instruction.text}`);
      const nowMs = this.#deps.clock.now();
      const id = sha256(`${result} ${instruction.number}`);
      const times = { startedMs: nowMs, completedMs: nowMs };
      const vertex = {
        id,
        inputs: [],
        name: '',
        ...times,
        instruction: { ...instruction, result },
      };
      this.#job.onEvent({ kind: 'vertex', vertex });
    }
  }
}

const imageVertex = (name: ImageName) => sha256(`image ${imageKey(name)}`);

/** Returns the id of a FROM instruction. The stage name is ignored, so stages with the same base get the same id. */
const fromId = (text: string) => sha256(text.replace(/(?<!\s)\s+as\s+\S+\s*$/i, ''));

/** Adds the step's Dockerfile lines to an error so that clients can display them. */
function atStep(error: unknown, { firstLine, lastLine }: Step, request: BuildRequest): unknown {
  if (error instanceof BuildError || !isShoalError(error)) return error;
  const { name, content } = request.dockerfile;
  return new BuildError(error.code, error.message, {
    cause: error,
    ...(error instanceof CommandFailedError && {
      exitCode: error.exitCode,
      command: error.command,
    }),
    source: { name, content: decodeText(content), firstLine, lastLine },
  });
}

/**
 * Broadcasts a step's output to all builds that are waiting for it. A build that joins late first receives the earlier
 * output.
 */
class SharedOutput {
  readonly #readers = new Set<(output: StepOutput) => void>();
  readonly #replay: StepOutput[] = [];

  get isUnread(): boolean {
    return this.#readers.size === 0;
  }

  join(reader: (output: StepOutput) => void): () => void {
    for (const output of this.#replay) reader(output);
    const own = (output: StepOutput) => reader(output);
    this.#readers.add(own);
    return () => this.#readers.delete(own);
  }

  readonly write = (output: StepOutput): void => {
    this.#replay.push(output);
    if (this.#replay.length > MAX_REPLAYED_CHUNKS) this.#replay.shift();
    for (const reader of this.#readers) reader(output);
  };
}
