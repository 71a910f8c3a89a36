// Decides whether the images, files, variables, secrets and other settings that a release changes are in its services.

import type { InputResultJson, ResultSeverity } from '../../../shared/docker/api/release.ts';
import { withoutDigest } from '../../../shared/docker/reference.ts';
import type {
  InputResult,
  Release,
  ReleaseService,
  ServiceSpec,
} from '../../../shared/gen/shoal/v1/objects.ts';
import { shownTaskSpec } from '../../../shared/model/service/task-defaults.ts';
import { differingKeys, type Parts, partsOf } from '../../../shared/project/plan/differences.ts';
import { viewOfStored } from '../../../shared/project/plan/stored-view.ts';
import { invalid } from '../../model/errors.ts';
import { kindOf } from '../../model/services/releases.ts';
import type { ReadView } from '../../store/types.ts';
import { specOf } from './history.ts';
import { keptBinds, keptReason } from './kept-files.ts';
import { observe } from './observe.ts';
import type { Entry } from './plan.ts';

/**
 * How a release ends. `ready` means that it has no service left to wait for, and `stopped` that it was cancelled or
 * superseded. `undo` has the plan that rolls a failed release back.
 */
export type Ending = 'ready' | 'failed' | 'stopped' | Readonly<{ undo: readonly Entry[] }>;

type Outcome = Readonly<{
  result: InputResultJson['Result'];
  severity: ResultSeverity;
  reason: string;
}>;

const NOT_UNDONE: Outcome = { result: 'held', severity: 'none', reason: 'the rollback keeps it' };

const SHIPPED_FILES = 'shipped files at';

/** The kinds of inputs, by the plan's names of the settings. Any other name is of the kind `setting`. */
const KINDS: ReadonlyMap<string, InputResultJson['Kind']> = new Map([
  ['image', 'image'],
  ['config', 'file'],
  [SHIPPED_FILES, 'file'],
  ['variable', 'variable'],
  ['secret', 'secret'],
  ['route secret', 'secret'],
]);

/** Scaling, restarts and logins change these settings at any time, so they are no inputs of a release. */
const TRANSIENT_SETTINGS = ['replicas', 'forced update', 'registry credentials'];

/** Returns one result for each changed service, kind of input and outcome. */
export function inputResults(view: ReadView, release: Release, ending: Ending): InputResult[] {
  return release.services.flatMap((entry) => {
    if (entry.action !== 'create' && entry.action !== 'update') return [];
    const spec = specOf(view, entry.specId);
    const [base, wanted] = [inputsOf(specOf(view, entry.baseSpecId)), inputsOf(spec)];
    const replaced = differingKeys(wanted, inputsOf(view.get('service', entry.serviceId)?.spec));
    const [ofKept, ofReplaced] = [false, true].map((isReplaced) =>
      outcomeOf(view, release, entry, ending, isReplaced),
    );
    const isLeft = leftByUndo(entry, wanted, ending);
    const results = new Map<string, InputResult>();
    const kept = entry.applied ? keptBinds(view, release, entry) : [];
    const changedTargets = new Set<string | undefined>();
    for (const key of differingKeys(base, wanted)) {
      const { setting = '', item } = wanted.get(key) ?? base.get(key) ?? {};
      const kind = KINDS.get(setting) ?? 'setting';
      const ofPresent = isLeft(key) ? NOT_UNDONE : ofKept;
      const outcome = replaced.includes(key) ? withSeverityOf(kind, ofReplaced, ending) : ofPresent;
      // A new service has all settings, and its image has their result.
      const isListed = entry.action === 'update' && !TRANSIENT_SETTINGS.includes(setting);
      if (outcome === undefined || (kind === 'setting' && !isListed)) continue;
      if (setting === SHIPPED_FILES) {
        changedTargets.add(item);
        if (outcome.result === 'applied' && kept.some(({ target }) => target === item)) continue;
      }
      const group = `${kind} ${outcome.reason}`;
      const result = results.get(group) ?? { service: entry.name, kind, names: [], ...outcome };
      const image = withoutDigest(spec?.task?.container?.image ?? '');
      result.names.push(kind === 'setting' ? `${setting} ${item ?? ''}`.trim() : (item ?? image));
      results.set(group, result);
    }
    const ofKeptFiles = kept.map((bind): InputResult => {
      // A deployment from a project's files requests all of them. Other releases request only what they change.
      const isRequested =
        changedTargets.has(bind.target) || (kindOf(release) === 'deploy' && !release.isEdit);
      return {
        service: entry.name,
        kind: 'file',
        names: [...bind.paths],
        result: 'not-applied',
        severity: isRequested && isFatalAt(release, ending) ? 'failure' : 'warning',
        reason: keptReason(release, bind),
      };
    });
    return [...ofKeptFiles, ...results.values()];
  });
}

/** Validates the inputs that a client has skipped. A client must not submit a release with an input that it could not apply. */
export function skippedResults(skipped: readonly InputResult[]): InputResult[] {
  const kinds = new Set<string>(KINDS.values());
  return skipped.map((input) => {
    const { kind, result } = input;
    if (!kinds.has(kind))
      throw invalid(`unknown kind of input ${JSON.stringify(kind)}: use ${[...kinds].join(', ')}`);
    if (result !== 'held' && result !== 'unchecked')
      throw invalid(`invalid result ${JSON.stringify(result)} of an input: use held or unchecked`);
    return { ...input, severity: result === 'held' ? 'none' : 'warning' };
  });
}

/** Returns a function that reports whether a service still has one of the `wanted` inputs after the undo of its release. */
function leftByUndo({ name, applied }: ReleaseService, wanted: Parts, ending: Ending) {
  const undo =
    typeof ending === 'object' ? ending.undo.find((one) => one.name === name) : undefined;
  // A service that runs once is never rolled back, although it can be the one that has failed.
  if (!applied || undo?.spec === undefined || undo.runsOnce) return () => false;
  const reverted = differingKeys(wanted, inputsOf(undo.spec));
  return (key: string) => !reverted.includes(key);
}

/** An operator can tune a setting, such as a limit, during a release. That is no reason to roll the release back. */
function withSeverityOf(kind: string, replaced: Outcome | undefined, ending: Ending) {
  const isTuned = replaced !== undefined && kind === 'setting' && ending === 'ready';
  return isTuned ? ({ ...replaced, severity: 'warning' } as const) : replaced;
}

/** Clients send default values back, which changes no input. */
function inputsOf(spec: ServiceSpec | undefined): Parts {
  if (spec === undefined) return new Map();
  return partsOf(viewOfStored({ ...spec, task: spec.task && shownTaskSpec(spec.task) }));
}

/** Reports whether an input that was not applied is a failure. */
function isFatalAt(release: Release, ending: Ending): boolean {
  // An undo keeps the changes of others, and nothing could follow its failure.
  return ending === 'ready' ? kindOf(release) !== 'undo' : ending !== 'stopped';
}

/** `isReplaced` is whether the service's present spec lacks the input. */
function outcomeOf(
  view: ReadView,
  release: Release,
  entry: ReleaseService,
  ending: Ending,
  isReplaced: boolean,
): Outcome {
  const isFatal = isFatalAt(release, ending);
  const missing = (reason: string, fails = isFatal): Outcome => ({
    result: 'not-applied',
    severity: fails ? 'failure' : 'warning',
    reason,
  });
  if (!entry.applied) return missing('the release ended first');
  if (typeof ending === 'object') return missing('the release is rolled back');
  const state = observe(view, entry, release);
  if (state === undefined) return missing('the service was removed');
  if (isReplaced)
    return missing(
      state.rollbackReason === undefined
        ? 'another change of the service replaced it during the release'
        : 'the update was rolled back',
    );
  // The restarted task of a failed update can be running at this moment.
  const hasFailed = state.failure !== undefined && entry.name === release.failedService;
  if ((state.reached.healthy && !hasFailed) || state.isRepeating)
    return { result: 'applied', severity: 'none', reason: '' };
  // Only an optional dependency can have failed in a release that is ready.
  if (state.failure !== undefined || entry.name === release.failedService)
    return missing('the service has failed', isFatal && ending !== 'ready');
  const reason = 'the service was not ready when the release ended';
  return { result: 'unchecked', severity: 'warning', reason };
}
