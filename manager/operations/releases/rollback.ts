// Plans the releases that return a stack to an earlier state.
import type { Release, ServiceSpec } from '../../../shared/gen/shoal/v1/objects.ts';
import { secretNamesOf } from '../../../shared/model/secret/versions.ts';
import { precondition } from '../../model/errors.ts';
import type { ReadView } from '../../store/types.ts';
import { type Actor, type Draft, undoCaller } from './changes.ts';
import { isEquivalent, servicesOf, specOf, specsOf } from './history.ts';
import {
  checkRefusals,
  claimsOf,
  type Entry,
  keptEntry,
  type Plan,
  rehearse,
  withDeferredRemovals,
} from './plan.ts';
import { restoredSpec } from './restored-spec.ts';

/** The spec that each service returns to. Undefined removes the service. */
type Targets = ReadonlyMap<string, ServiceSpec | undefined>;

/**
 * Plans a rollback to the release with the number `to`, or with 0 to the previous successful one. `history` is newest
 * first. Configs that no longer exist are created in `files`. The changes are checked in `rehearsal`, a draft on top of
 * it, which is absent for a preview.
 */
export async function planRollback(
  files: Draft,
  rehearsal: Draft | undefined,
  actor: Actor,
  history: readonly Release[],
  to: number,
): Promise<Plan> {
  const { store } = files;
  const target = to === 0 ? previousRelease(store, history) : numbered(history, to);
  // Services that no later release has created were added by other means, and are kept.
  const added = history
    .filter(({ number }) => number > target.number)
    .flatMap(({ services }) => services.filter(({ action }) => action === 'create'));
  const targets = new Map<string, ServiceSpec | undefined>([
    ...added.map(({ name }) => [name, undefined] as const),
    ...specsOf(store, target),
  ]);
  const planned = await planReturn(files, actor, history[0] ?? target, target, targets);
  checkSteps(target, planned.entries);
  const { entries, refusals } = rehearsal
    ? await rehearse(rehearsal, actor, planned.entries, true)
    : { ...planned, refusals: [] };
  checkRefusals(refusals);
  return { ...planned, kind: 'rollback', entries, rollbackTo: target.number };
}

/** A rollback runs no `pre_start` steps, so it cannot apply a spec whose steps may not have succeeded. */
function checkSteps({ state, number }: Release, entries: readonly Entry[]): void {
  const found = entries.find(({ action, spec }) => action !== 'keep' && spec?.preStart);
  if (state === 'deployed' || found === undefined) return;
  throw precondition(
    `release ${number} did not succeed, so the pre_start steps of ${found.name} may not have run: deploy that version instead`,
  );
}

/** Plans the rollback of everything that a failed atomic release has changed. The arguments are as in `planRollback`. */
export async function planUndo(
  files: Draft,
  rehearsal: Draft,
  failed: Release,
  history: readonly Release[],
): Promise<Plan> {
  const actor = { caller: undoCaller(failed.author) };
  const targets = new Map(
    failed.services
      .filter(({ applied, baseSpecId, undoSpecId }) => applied > 0 || baseSpecId !== undoSpecId)
      .map(({ name, undoSpecId }) => [name, specOf(files.store, undoSpecId)]),
  );
  const planned = await planReturn(files, actor, failed, undefined, targets);
  const { entries, refusals } = await rehearse(rehearsal, actor, planned.entries, true);
  // A change that will be refused comes last, so that the other services still return.
  const refused = new Set(refusals.map(({ entry }) => entry.name));
  entries.sort((a, b) => Number(refused.has(a.name)) - Number(refused.has(b.name)));
  const rollbackTo = history.find(({ state }) => state === 'deployed')?.number ?? 0;
  return { ...planned, kind: 'undo', entries, rollbackTo };
}

/** `target` is undefined for an undo. */
async function planReturn(
  files: Draft,
  actor: Actor,
  newest: Release,
  target: Release | undefined,
  targets: Targets,
): Promise<Pick<Plan, 'entries' | 'warnings'>> {
  const { stack } = newest;
  const live = servicesOf(files.store, stack);
  const ranOnce = new Set(
    (target ?? newest).services.filter(({ runsOnce }) => runsOnce).map(({ name }) => name),
  );
  const warnings: string[] = [];
  const entries: Entry[] = [];
  for (const name of new Set([...live.keys(), ...targets.keys()])) {
    const kept = keptEntry(name, live.get(name), newest);
    const wanted = targets.get(name);
    const wouldRun = wanted !== undefined && (kept.runsOnce || ranOnce.has(name));
    if (wouldRun && !isEquivalent(wanted, kept.spec))
      warnings.push(`${name} is not rolled back, because that would run it again`);
    if (!targets.has(name) || wouldRun) entries.push(kept);
    else if (wanted === undefined)
      entries.push({ ...kept, action: 'remove', spec: undefined, undoSpec: undefined });
    else {
      const undone = target ? undefined : secretsGiven(files.store, newest, name);
      const context = { files, actor, stack, live: kept.live, undone };
      const restored = await restoredSpec(wanted, context);
      const { spec } = restored;
      warnings.push(...restored.warnings.map((warning) => `${name}: ${warning}`));
      const action = isEquivalent(spec, kept.spec) ? 'keep' : kept.live ? 'update' : 'create';
      // A service that is rolling back on its own needs no change, but has to become ready.
      const isWatched = action !== 'keep' || kept.live?.updateStatus?.state === 'rollback_started';
      entries.push({
        ...kept,
        ...(action !== 'keep' && { action, spec, undoSpec: spec }),
        isWatched,
      });
    }
  }
  const existing = entries.filter(({ live, spec }) => live !== undefined || spec !== undefined);
  existing.sort((a, b) => rankOf(a) - rankOf(b));
  return { entries: withDeferredRemovals(existing), warnings };
}

/** Returns the names of the secrets that a service has from a release, or from the release that it superseded. */
function secretsGiven(view: ReadView, { services }: Release, name: string): string[] {
  return services
    .filter((one) => one.name === name)
    .flatMap(({ specId, baseSpecId }) => [specId, baseSpecId])
    .flatMap((id) => specOf(view, id) ?? [])
    .flatMap(secretNamesOf);
}

/** Orders the changes so that a service gives up a port or route before another one takes it over. */
function rankOf({ action, live, spec }: Entry): number {
  if (action === 'remove') return 0;
  const kept = claimsOf(spec);
  if (claimsOf(live?.spec).some((claim) => !kept.includes(claim))) return 1;
  return action === 'create' ? 2 : 3;
}

function numbered(history: readonly Release[], number: number): Release {
  const found = history.find((release) => release.number === number);
  if (found !== undefined) return found;
  throw precondition(`release ${number} is not in the history: see "shoal stack history"`);
}

/**
 * Returns the newest successful release if a later one did not succeed. Otherwise returns the newest successful release
 * to which a rollback changes something.
 */
function previousRelease(view: ReadView, [newest, ...earlier]: readonly Release[]): Release {
  const restorable = ({ services }: Release) =>
    new Map(
      services.flatMap((one) => (one.runsOnce || !one.specId ? [] : [[one.name, one.specId]])),
    );
  const differs = (a: Release, b: Release) => {
    const [ofA, ofB] = [restorable(a), restorable(b)];
    const specIn = (ids: typeof ofA, name: string) => specOf(view, ids.get(name) ?? '');
    const names = [...ofA.keys(), ...ofB.keys()];
    return names.some((name) => !isEquivalent(specIn(ofA, name), specIn(ofB, name)));
  };
  const found = earlier.find(
    (one) =>
      one.state === 'deployed' &&
      restorable(one).size > 0 &&
      (newest?.state !== 'deployed' || differs(one, newest)),
  );
  if (found !== undefined) return found;
  throw precondition('the stack has no earlier successful release: see "shoal stack history"');
}
