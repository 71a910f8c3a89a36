import { type LoadHookContext, type ResolveHookContext, registerHooks } from 'node:module';
import { type Edit, MUTANTS, type Mutant } from './mutant-list.ts';
import { runRaft } from './raft-run.ts';
import type { Production } from './raft-world.ts';

const RAFT = new URL('../../manager/raft/', import.meta.url).href;
/** Disables the core's own check of each Ready, so that the simulation has to detect the bug without it. */
const CONTRACT = {
  file: 'core/ready-contract.ts',
  find: 'check(ready: Ready): void {',
  replace: 'check(ready: Ready): void { if (ready !== undefined) return;',
} as const;
let loaded = 0;

/** Loads the Raft core and the sessions with a bug injected. See `loadEdited`. */
export async function loadMutant({
  name,
  edits,
}: Pick<Mutant, 'name' | 'edits'>): Promise<Production> {
  const all = [...edits, CONTRACT];
  const core = (await loadEdited(
    name,
    all.filter(({ file }) => file !== 'core/sessions.ts'),
    'core/core.ts',
  )) as typeof import('../../manager/raft/core/core.ts');
  const { Sessions } = (await loadEdited(
    name,
    all.filter(({ file }) => file === 'core/sessions.ts'),
    'core/sessions.ts',
  )) as typeof import('../../manager/raft/core/sessions.ts');
  return { createCore: (start) => new core.RaftCore(start), Sessions };
}

/**
 * Imports a module under `root` with edits applied to it or to its imports from that directory. The modules are loaded
 * again under a different URL, so the unmodified ones are not affected. Throws unless each edit matches exactly once,
 * because a mutant without effect would prove nothing. `isCopied` can limit the modules that are loaded again.
 */
export async function loadEdited(
  name: string,
  edits: readonly Edit[],
  entry: string,
  root: string = RAFT,
  isCopied = (url: string) => url.startsWith(root),
): Promise<unknown> {
  const mark = `?mutant=${++loaded}`;
  const found = new Map(edits.map((edit) => [edit, 0]));
  const hooks = registerHooks({
    resolve(specifier: string, context: ResolveHookContext, next) {
      const resolved = next(specifier, context);
      const inside = context.parentURL?.endsWith(mark) === true && isCopied(resolved.url);
      // Do not duplicate this module. The simulated disk throws its error class, which `instanceof` must recognize.
      if (resolved.url === `${RAFT}node/ports.ts`) return resolved;
      // The test's writer must see the approvals of the edited code.
      if (/\/manager\/store\/(start|stop)-gate\.ts$/.test(resolved.url)) return resolved;
      return inside ? { ...resolved, url: `${resolved.url}${mark}` } : resolved;
    },
    load(url: string, context: LoadHookContext, next) {
      const result = next(url, context);
      const mine = edits.filter(({ file }) => url === `${root}${file}${mark}`);
      if (mine.length === 0) return result;
      let text = sourceText(result.source);
      for (const edit of mine) {
        const parts = text.split(edit.find);
        found.set(edit, parts.length - 1);
        text = parts.join(edit.replace);
      }
      return { ...result, source: text };
    },
  });
  try {
    const module: unknown = await import(`${root}${entry}${mark}`);
    for (const [{ file, find }, times] of found) {
      if (times === 1) continue;
      throw new Error(`"${find}" is ${times} times in ${file}: rewrite "${name}"`);
    }
    return module;
  } finally {
    hooks.deregister();
  }
}

function sourceText(source: unknown): string {
  if (typeof source === 'string') return source;
  if (source instanceof Uint8Array) return new TextDecoder().decode(source);
  throw new Error('the loader gave no source text');
}

export type MutantRun = Readonly<{
  /** Maximum number of seeds per mutant. */
  mostSeeds?: number;
  /** Selects the mutants whose name contains this string. */
  only: string;
  tell: (line: string) => void;
}>;
const MOST_SEEDS = 2_000;

/** Returns false if a mutant was not detected. Throws if a mutant no longer matches the source. */
export async function runMutants({
  mostSeeds = MOST_SEEDS,
  only,
  tell,
}: MutantRun): Promise<boolean> {
  const mutants = MUTANTS.filter(({ name }) => name.includes(only));
  let missed = 0;
  for (const mutant of mutants) {
    const caught = await catchMutant(mutant, mostSeeds);
    if (caught === undefined) missed++;
    tell(
      caught === undefined
        ? `MISSED  ${mutant.name}: ${mostSeeds} seeds of ${mutant.profile ?? 'any profile'} went well`
        : `caught  ${mutant.name}: by seed ${caught.seed} of ${mutant.profile ?? 'any profile'}, ${caught.seed} needed: ${caught.why}`,
    );
  }
  tell(`${mutants.length - missed} of ${mutants.length} planted bugs were caught`);
  return missed === 0;
}

/** Seeds are tried starting at 1, so `seed` is also the number of seeds that were needed. */
export type Catch = Readonly<{ seed: number; why: string }>;

/** Returns the first seed that detects the mutant. */
export async function catchMutant(mutant: Mutant, mostSeeds: number): Promise<Catch | undefined> {
  const production = await loadMutant(mutant);
  for (let seed = 1; seed <= mostSeeds; seed++) {
    try {
      runRaft(seed, { production, ...(mutant.profile && { profile: mutant.profile }) });
    } catch (error) {
      const message = error instanceof Error ? error.message : String(error);
      return { seed, why: (message.split('\n')[0] ?? '').slice(0, 110) };
    }
  }
  return undefined;
}
