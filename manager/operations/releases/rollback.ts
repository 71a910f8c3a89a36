// Plans the releases that return a stack to an earlier state.

import type {
  InputResult,
  Release,
  ReleaseService,
  ServiceSpec,
} from '../../../shared/gen/shoal/v1/objects.ts';
import type { Rollback } from '../../../shared/gen/shoal/v1/releases.ts';
import { inputText } from '../../../shared/project/verdict/text.ts';
import { precondition } from '../../model/errors.ts';
import { isRecreation, isRunning, kindOf, stateOf } from '../../model/services/releases.ts';
import { isPausedByFailure } from '../../safety/working-version.ts';
import type { ReadView } from '../../store/types.ts';
import { changesRotatedPassword } from '../passwords/plan.ts';
import { otherReturns, planCarries, reversedReplacements } from './carries.ts';
import { type Actor, callerOfAuthor, type Draft, draftOf } from './changes.ts';
import { secondStackRefusals, startFirstWarnings } from './data-checks.ts';
import type { StackFacts } from './deployment.ts';
import { groupRenameRefusals } from './group-renames.ts';
import { declaredSpec, isEquivalent, servicesOf, specOf, specsOf } from './history.ts';
import { isPartlyUndone } from './kept-files.ts';
import { mergedSpec } from './merge.ts';
import {
  checkRefusals,
  claimsOf,
  type Entry,
  keptEntry,
  type Plan,
  type Refusal,
  rehearse,
  withDeferredRemovals,
} from './plan.ts';
import { keptDataFindings } from './plan-facts.ts';
import { restoredSpec } from './restored-spec.ts';
import { type ReturnRules, returnRefusals } from './rollback-checks.ts';
import { knownPasswords, withRotatedPasswords } from './rotated-passwords.ts';
import type { FoundSources } from './sources.ts';
import { reversedConversions } from './transfers.ts';
import { convertedDatabases, heldInput } from './undo-exceptions.ts';
import { storedVerdict } from './verdict.ts';

/** The state to which a stack returns. */
type Return = Readonly<{
  /** The release whose specs return. It is undefined for an undo. */
  target: Release | undefined;
  /** The spec that each service returns to. Undefined removes the service. */
  specs: ReadonlyMap<string, ServiceSpec | undefined>;
  /** For an undo, the specs that the failed release has left. Later changes of a service are kept. */
  left?: ReadonlyMap<string, ServiceSpec | undefined>;
  /** As in `RestoreContext`. */
  revertsSecrets?: boolean;
}>;

export type RollbackRequest = Pick<Rollback, 'to' | 'allowEmptyVolumes' | 'allowSharedVolumes'> &
  Pick<StackFacts, 'protectsGroups'> &
  Readonly<{ found: FoundSources; keepData: boolean }>;

/**
 * Plans a rollback to the release with the number `to`, or with 0 to the previous successful one. `history` is newest
 * first. Configs that no longer exist are created in `files`. The changes are checked in `rehearsal`, a draft on top of
 * it. That is absent for a preview, which has a refusal and a warning for each change that the nodes or the data would prevent.
 */
export async function planRollback(
  files: Draft,
  rehearsal: Draft | undefined,
  actor: Actor,
  history: readonly Release[],
  { to, allowEmptyVolumes, allowSharedVolumes, protectsGroups, found, keepData }: RollbackRequest,
): Promise<Plan & Readonly<{ refusals?: readonly Refusal[] }>> {
  const { store } = files;
  const target = to === 0 ? await defaultTarget(files, actor, history) : numbered(history, to);
  const earlier = specsOf(store, target);
  // Services that no later release has created were added by other means, and are kept.
  const added = history
    .filter(({ number }) => number > target.number)
    .flatMap(({ services }) => services.filter(({ action }) => action === 'create'));
  const specs = new Map<string, ServiceSpec | undefined>([
    ...added.map(({ name }) => [name, undefined] as const),
    ...earlier,
  ]);
  const { held: _, ...planned } = await planReturn(files, actor, history[0] ?? target, {
    target,
    specs,
  });
  checkSteps(target, planned.entries);
  const filled = (keepData ? keptDataFindings(store, planned.entries, {}) : []).flatMap(
    (finding) => (finding.code === 'data-carried' ? finding.to.name : []),
  );
  const obstacles = returnRefusals(store, planned.entries, {
    found,
    filled,
    earlierOf: (name) => earlier.get(name),
    allowsEmpty: allowEmptyVolumes,
    isUndo: false,
  });
  const { stack, number: rollbackTo, sourceId, ownVolumes, envFiles } = target;
  obstacles.push(
    ...secondStackRefusals(store, stack, planned.entries, { allowSharedVolumes, ownVolumes }),
    ...(protectsGroups ? groupRenameRefusals(planned.entries) : []),
  );
  const warnings = [...planned.warnings, ...startFirstWarnings(store, planned.entries)];
  const plan = {
    ...planned,
    warnings,
    kind: 'rollback',
    rollbackTo,
    sourceId,
    ownVolumes,
    envFiles,
  } as const;
  if (rehearsal === undefined) {
    const failures = obstacles.map(
      ({ entry, error }) => `${entry.name}: the rollback would be refused: ${error.message}`,
    );
    return { ...plan, warnings: [...warnings, ...failures], refusals: obstacles };
  }
  const { entries, refusals } = await rehearse(rehearsal, actor, planned.entries, true);
  checkRefusals(refusals);
  checkRefusals(obstacles);
  return { ...plan, entries };
}

/** A rollback runs no `pre_start` steps, so it cannot apply a spec whose steps may not have succeeded. */
function checkSteps(target: Release, entries: readonly Entry[]): void {
  const found = entries.find(({ action, spec }) => action !== 'keep' && spec?.preStart);
  if (stateOf(target) === 'deployed' || found === undefined) return;
  throw precondition(
    `release ${target.number} did not succeed, so the pre_start steps of ${found.name} may not have run: deploy that version instead`,
  );
}

/**
 * Plans the rollback of the changes of a failed atomic release, with the permissions of its author. The other arguments
 * are as in `planRollback`.
 */
export async function planUndo(
  files: Draft,
  rehearsal: Draft,
  failed: Release,
  history: readonly Release[],
  found: FoundSources,
): Promise<Plan> {
  const { store } = files;
  const actor = { caller: callerOfAuthor(failed.author) };
  const earlier = new Map(failed.services.map((one) => [one.name, specOf(store, one.undoSpecId)]));
  const earlierOf = (name: string) => earlier.get(name);
  const changed = failed.services
    .filter((entry) => {
      const { applied, baseSpecId, undoSpecId } = entry;
      return isRecreation(entry) || applied > 0 || baseSpecId !== undoSpecId;
    })
    .filter((entry) => isStillOwn(store, entry));
  const all = new Map(changed.map(({ name }) => [name, earlierOf(name)]));
  const databases = convertedDatabases(store, failed, all);
  // The leader gives such a database its earlier password again, so the services must return to that password too.
  const revertsSecrets = failed.services.some(
    ({ name, specId }) =>
      !databases.services.has(name) &&
      changesRotatedPassword(store, earlierOf(name), specOf(store, specId)),
  );
  const passwords = withRotatedPasswords(
    all,
    (name) => store.byName('service', name)?.spec,
    knownPasswords(store, failed.stack),
  );
  const isUndone = (name: string) => !databases.services.has(name);
  const planned = await planReturn(files, actor, failed, {
    target: undefined,
    revertsSecrets,
    specs: new Map(
      [...(revertsSecrets ? all : passwords.specs)].filter(([name]) => isUndone(name)),
    ),
    left: new Map(changed.map((entry) => [entry.name, specLeftBy(store, entry)])),
  });
  const ranOnce = planned.entries.filter(({ runsOnce }) => runsOnce).map(({ name }) => name);
  const variables = passwords.held.filter(
    ({ service }) => !revertsSecrets && isUndone(service) && !ranOnce.includes(service),
  );
  const held = [...databases.held, ...variables, ...planned.held];
  const restored = history.find((one) => stateOf(one) === 'deployed');
  // The specs from before superseded releases may never have run together, so only a deployed release shows what is shared.
  const isMixed = failed.services.some(({ baseSpecId, undoSpecId }) => baseSpecId !== undoSpecId);
  const sharing = isMixed && restored ? specsOf(store, restored) : earlier;
  const rules = {
    found,
    earlierOf: (name: string) => sharing.get(name),
    allowsEmpty: false,
    isUndo: true,
  };
  const { possible, omitted } = withoutRefused(store, planned.entries, rules);
  const others = otherReturns(store, failed, possible);
  const replacements = [...reversedReplacements(store, failed), ...others.replacements];
  const carried = planCarries(store, possible, replacements, {
    caller: actor.caller,
    history,
    allowsDestructive: false,
    allowsDowntime: true,
  });
  const { entries, refusals } = await rehearse(rehearsal, actor, carried.entries, true, earlierOf);
  // A change that will be refused comes last, so that the other services still return.
  const refused = new Set(refusals.map(({ entry }) => entry.name));
  entries.sort((a, b) => Number(refused.has(a.name)) - Number(refused.has(b.name)));
  const omissions = omitted.map(
    ({ entry, error }) => `${entry.name} is not rolled back: ${error.message}`,
  );
  const conversions = reversedConversions(store, failed);
  // A conversion restarts the users of its volume, which the failed release has watched too.
  const isRestarted = ({ name, action }: Entry) =>
    conversions.length > 0 &&
    action === 'keep' &&
    failed.services.some((one) => one.name === name && one.isWatched && !one.runsOnce);
  // A change that stays can be the cause of the failure, and the undo must not succeed then.
  const isHeld = ({ name }: Entry) => held.some(({ service }) => service === name);
  return {
    kind: 'undo',
    entries: entries.map((one) =>
      isRestarted(one) || isHeld(one) ? { ...one, isWatched: true } : one,
    ),
    ...(held.length > 0 && { verdict: storedVerdict({ inputs: held, addresses: [], omitted: 0 }) }),
    carries: carried.carries,
    conversions,
    rollbackTo: restored?.number ?? 0,
    sourceId: restored?.sourceId ?? '',
    ownVolumes: restored?.ownVolumes ?? [],
    envFiles: restored?.envFiles,
    failedService: omitted[0]?.entry.name ?? '',
    omission: omissions[0],
    warnings: [
      ...databases.held.map(
        ({ service, names }) =>
          `${service} is not rolled back, because ${names} may have converted its files. If the earlier image can still use them, run "shoal stack rollback ${failed.stack}"`,
      ),
      ...variables.map(
        ({ service, kind, names }) =>
          `${service}: the new password in ${inputText(kind, names)} is not rolled back. If it is wrong, run "shoal stack rollback ${failed.stack}"`,
      ),
      ...planned.warnings,
      ...others.warnings,
      ...carried.refusals.map(
        ({ entry, error }) =>
          `${entry.name} returns to its earlier volume, because ${error.message}`,
      ),
      ...omissions,
    ],
  };
}

/** Reports whether no other client has removed or created a service since a release last changed it. */
function isStillOwn(view: ReadView, { name, action, applied, serviceId }: ReleaseService): boolean {
  const expected = action === 'remove' && applied > 0 ? '' : serviceId;
  return (view.byName('service', name)?.id ?? '') === expected;
}

/** Returns the spec that a service would have now if only its release and its own rollback had changed it. */
function specLeftBy(view: ReadView, entry: ReleaseService): ServiceSpec | undefined {
  const base = specOf(view, entry.baseSpecId);
  const isBack = isEquivalent(declaredSpec(view.get('service', entry.serviceId)), base);
  return entry.applied === 0 || isBack ? base : specOf(view, entry.specId);
}

/** Omits the refused changes of an undo. A service that keeps its data can cause the refusal of another change. */
function withoutRefused(view: ReadView, entries: readonly Entry[], rules: ReturnRules) {
  let possible = entries;
  const omitted: Refusal[] = [];
  for (;;) {
    const refusals = returnRefusals(view, possible, rules);
    if (refusals.length === 0) return { possible, omitted };
    omitted.push(...refusals);
    possible = possible.flatMap((one) => {
      if (!refusals.some(({ entry }) => entry === one)) return [one];
      return one.live ? [keptEntry(one.name, one.live)] : [];
    });
  }
}

async function planReturn(
  files: Draft,
  actor: Actor,
  newest: Release,
  { target, specs: targets, left, revertsSecrets }: Return,
): Promise<Readonly<{ entries: readonly Entry[]; warnings: string[]; held: InputResult[] }>> {
  const { stack } = newest;
  const live = servicesOf(files.store, stack);
  const ranOnce = new Set(
    (target ?? newest).services.filter(({ runsOnce }) => runsOnce).map(({ name }) => name),
  );
  const warnings: string[] = [];
  const held: InputResult[] = [];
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
      const context = { files, actor, stack, live: kept.live, isUndo: target === undefined };
      const restored = await restoredSpec(wanted, { ...context, revertsSecrets });
      if (restored.rotated.length > 0) held.push(heldInput(name, 'secret', restored.rotated));
      const from = left?.get(name);
      const spec =
        kept.spec && from ? mergedSpec(kept.spec, from, restored.spec, 'live') : restored.spec;
      if (!isEquivalent(spec, restored.spec))
        warnings.push(`${name}: keeps the changes that were made outside of the release`);
      warnings.push(...restored.warnings.map((warning) => `${name}: ${warning}`));
      const isSame = isEquivalent(spec, kept.spec);
      // After a failed rollback, the service has the wanted spec but does not work. New tasks show whether it does now.
      // Files that an undo has kept are also replaced only when a task starts.
      const isRetried =
        isSame &&
        target !== undefined &&
        kept.live &&
        (isPausedByFailure(kept.live) || isPartlyUndone(files.store, newest, name));
      const action = isSame && !isRetried ? 'keep' : kept.live ? 'update' : 'create';
      // A service that is rolling back on its own needs no change, but has to become ready.
      const isWatched = action !== 'keep' || kept.live?.updateStatus?.state === 'rollback_started';
      entries.push({
        ...kept,
        ...(action !== 'keep' && { action, spec: isRetried ? forced(spec) : spec, undoSpec: spec }),
        isWatched,
      });
    }
  }
  const existing = entries.filter(({ live, spec }) => live !== undefined || spec !== undefined);
  existing.sort((a, b) => rankOf(a) - rankOf(b));
  return { entries: withDeferredRemovals(existing), warnings, held };
}

function forced(spec: ServiceSpec): ServiceSpec {
  const { task } = spec;
  return { ...spec, task: task && { ...task, forceUpdate: task.forceUpdate + 1 } };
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

/** Returns the release to which a rollback without a number returns. */
async function defaultTarget(
  files: Draft,
  actor: Actor,
  history: readonly Release[],
): Promise<Release> {
  const [newest] = history;
  if (newest === undefined) return previousRelease(files.store, history);
  // A repeated command joins the rollback in progress, instead of reverting it.
  const joined = history.find(({ number }) => number === newest.rollbackTo);
  if (joined && isRunning(newest) && kindOf(newest) === 'rollback') return joined;
  const isModified =
    stateOf(newest) === 'deployed' &&
    (newest.services.some(({ name }) => isPartlyUndone(files.store, newest, name)) ||
      (await wasModified(files, actor, newest)));
  if (isModified) return newest;
  // A script can roll back after each failed deployment, and must not go back two versions then.
  if (joined && kindOf(newest) === 'undo') return joined;
  return previousRelease(files.store, history);
}

/** Reports whether a rollback to a release would change more than the replica counts. */
async function wasModified(files: Draft, actor: Actor, target: Release): Promise<boolean> {
  const specs = specsOf(files.store, target);
  const { entries } = await planReturn(draftOf(files), actor, target, { target, specs });
  const uncounted = (spec: ServiceSpec | undefined) => spec && { ...spec, mode: undefined };
  return entries.some(
    ({ action, live, spec }) =>
      action !== 'keep' && !isEquivalent(uncounted(live?.spec), uncounted(spec)),
  );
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
      stateOf(one) === 'deployed' &&
      restorable(one).size > 0 &&
      (newest === undefined || stateOf(newest) !== 'deployed' || differs(one, newest)),
  );
  if (found !== undefined) return found;
  throw precondition('the stack has no earlier successful release: see "shoal stack history"');
}
