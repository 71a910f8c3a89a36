import { sha256 } from '../../image/io/digest.ts';
import type { FilesFrom, Plan, Step } from '../plan-types.ts';

/** Returns the sources that a step reads files from, other than its base. */
export function needs({ work }: Step): readonly FilesFrom[] {
  if (work.kind === 'copy') {
    return work.sources.flatMap((source) => (source.kind === 'files' ? [source.from] : []));
  }
  if (work.kind === 'folder') return [];
  return work.mounts.flatMap((mount) => {
    if (mount.kind === 'bind') return [mount.from];
    return mount.kind === 'cache' && mount.from !== undefined ? [mount.from] : [];
  });
}

/** Returns the steps that form the result's layers on top of the base image, lowest first. */
export function chainOf({ steps, result }: Plan): readonly number[] {
  const chain: number[] = [];
  for (let from = result.files; from.kind === 'step'; from = steps[from.step]?.base ?? from) {
    // A step always comes after its base in the plan.
    if (chain.length > 0 && from.step >= (chain[0] ?? 0)) break;
    chain.unshift(from.step);
  }
  return chain;
}

/** Returns a vertex id for each step. Ids are unique within a plan and stable across builds of the same Dockerfile. */
export function vertexIds(steps: readonly Step[]): readonly string[] {
  return steps.map(({ title, stage, work }, index) =>
    sha256(JSON.stringify([index, stage, title, work])),
  );
}

/** An instruction as shown in the classic builder's `Step 2/5 : ...` output. */
export type Instruction = Readonly<{ number: number; count: number; text: string }>;

export type Instructions = Readonly<{
  /** Instructions keyed by the step that executes them. */
  ofStep: ReadonlyMap<number, Instruction>;
  /**
   * Instructions that only change the configuration, keyed by the preceding step. Key -1 holds FROM and any others
   * before the first step.
   */
  after: ReadonlyMap<number, readonly Instruction[]>;
}>;

export function instructions({ result, instructions: planned }: Plan): Instructions {
  const from = { text: `FROM ${result.base?.reference ?? 'scratch'}`, step: undefined };
  const all = planned ?? [from, ...result.history];
  const ofStep = new Map<number, Instruction>();
  const after = new Map<number, Instruction[]>();
  let last = -1;
  for (const [index, { step, text }] of all.entries()) {
    const instruction = { number: index + 1, count: all.length, text };
    if (step === undefined) {
      after.set(last, [...(after.get(last) ?? []), instruction]);
      continue;
    }
    ofStep.set(step, instruction);
    last = step;
  }
  return { ofStep, after };
}
