// Finds the volumes that hide what a deployment's new images have changed.

import { type Checked, checked, TIMED_OUT, unchecked } from '../../../shared/checked.ts';
import { messageOf } from '../../../shared/errors.ts';
import {
  type InputResult,
  type Release,
  type ReleaseService,
  TaskState,
} from '../../../shared/gen/shoal/v1/objects.ts';
import { int64, list, maybe, struct, text } from '../../../shared/json/codec.ts';
import { parseJson } from '../../../shared/json/fields.ts';
import { absolutePath } from '../../../shared/project/compose/paths.ts';
import {
  type HiddenFiles,
  keptTargets,
  STALE_VOLUME_REMEDY,
  staleVolumes,
} from '../../../shared/project/plan/hidden-files.ts';
import { viewOfStored } from '../../../shared/project/plan/stored-view.ts';
import { bodyOf, checkResponse, locationOf } from '../../../shared/volumes/node-report.ts';
import { transferDenial } from '../../api/control/permissions/transfers.ts';
import { kindOf } from '../../model/services/releases.ts';
import { replicaTasks } from '../../model/services/replica-tasks.ts';
import type { ReadView } from '../../store/types.ts';
import { callerOfAuthor } from './changes.ts';
import { specOf } from './history.ts';
import type { SourceDeps } from './sources.ts';

/** A service that gets another image, and keeps the volumes at `targets`. */
type Upgrade = Readonly<{
  entry: ReleaseService;
  oldImage: string;
  newImage: string;
  targets: readonly string[];
}>;

/** `old` is undefined if no task of the old image was running. */
type Baseline = Upgrade & Readonly<{ old: Checked<HiddenFiles> | undefined }>;

/** The result of a background search, which is undefined until the search has ended. */
type Pending<T> = { result?: readonly T[] };

type HiddenFile = HiddenFiles['Mounts'][number]['Files'][number];

const SEARCH_MS = 5_000;
const MAX_NAMES = 20;
const NO_OLD_TASK = unchecked('no task of the old image was running');

const fileJson = struct<HiddenFile>({
  Path: ['Path', text],
  Version: ['Version', int64],
});
const mountJson = struct<{
  Target: string;
  Files: HiddenFile[];
  SearchedDepth: number | undefined;
}>({
  Target: ['Target', text],
  Files: ['Files', list(fileJson)],
  SearchedDepth: ['SearchedDepth', maybe(int64)],
});
const hiddenJson = struct<{ Mounts: ReturnType<typeof mountJson.decode>[] }>({
  Mounts: ['Mounts', list(mountJson)],
});

/**
 * The searches of one release on one leader. They run in the background, so a slow node delays no other stack. Nothing is
 * stored, so a new leader can find the old tasks gone, and then reports the volumes as unchecked.
 */
export class StaleVolumeSearch {
  readonly #deps: SourceDeps;
  readonly #wake: () => void;
  #before: Pending<Baseline> | undefined;
  #after: Pending<InputResult> | undefined;

  /** `wake` is called when a method may return another result. */
  constructor(deps: SourceDeps, wake: () => void) {
    this.#deps = deps;
    this.#wake = wake;
  }

  /** Searches the tasks that the release is about to replace. Reports whether that search has ended. */
  before(release: Release): boolean {
    this.#before ??= this.#start(upgradesOf(this.#deps.store, release), async (upgrade) => [
      { ...upgrade, old: await this.#search(upgrade.entry, upgrade.oldImage) },
    ]);
    return this.#before.result !== undefined;
  }

  /** Searches the new tasks of a release whose services are ready. Returns undefined until that search has ended. */
  after(): readonly InputResult[] | undefined {
    this.#after ??= this.#start(this.#before?.result ?? [], async (baseline) => {
      const hidden = await this.#search(baseline.entry, baseline.newImage);
      return hidden ? resultsOf(baseline, hidden) : [];
    });
    return this.#after.result;
  }

  /** Discards the result of `after`, because a service is no longer ready. */
  reset(): void {
    this.#after = undefined;
  }

  #start<From, To>(items: readonly From[], search: (item: From) => Promise<To[]>): Pending<To> {
    if (items.length === 0) return { result: [] };
    const pending: Pending<To> = {};
    void Promise.all(items.map(search)).then((results) => {
      pending.result = results.flat();
      this.#wake();
    });
    return pending;
  }

  /** Returns undefined if no task of the service runs the image. It never rejects. */
  async #search(
    { serviceId }: ReleaseService,
    image: string,
  ): Promise<Checked<HiddenFiles> | undefined> {
    const { store, clock, getFromNode } = this.#deps;
    const task = replicaTasks(store, serviceId).find(
      ({ spec, status, desiredState }) =>
        spec?.container?.image === image &&
        status?.state === TaskState.RUNNING &&
        desiredState === TaskState.RUNNING,
    );
    if (task === undefined || getFromNode === undefined) return undefined;
    const [node, id] = [store.get('node', task.nodeId), task.status?.container?.containerId];
    if (node === undefined || !id) return unchecked('a task has not reported its container');
    const late = new AbortController();
    const timer = clock.after(SEARCH_MS, () => late.abort());
    try {
      const path = `/containers/${id}/hidden-files`;
      const response = await getFromNode(locationOf(node), path, late.signal);
      await checkResponse(response);
      return checked(hiddenJson.decode(parseJson(await bodyOf(response)), ''));
    } catch (error) {
      return late.signal.aborted ? TIMED_OUT : unchecked(messageOf(error));
    } finally {
      timer.cancel();
    }
  }
}

function upgradesOf(view: ReadView, release: Release): Upgrade[] {
  if (kindOf(release) !== 'deploy') return [];
  const author = callerOfAuthor(release.author);
  return release.services.flatMap((entry) => {
    const [base, spec] = [specOf(view, entry.baseSpecId), specOf(view, entry.specId)];
    if (entry.action !== 'update' || base === undefined || spec === undefined) return [];
    const [before, after] = [viewOfStored(base), viewOfStored(spec)];
    if (before.image === after.image) return [];
    // A result would reveal something about the content of a volume that the author is not allowed to read.
    const denied = (spec.task?.container?.mounts ?? [])
      .filter((mount) => transferDenial(view, author, [mount]) !== undefined)
      .map(({ target }) => absolutePath('/', target));
    const targets = keptTargets(before, after).filter((target) => !denied.includes(target));
    return targets.length > 0
      ? [{ entry, oldImage: before.image, newImage: after.image, targets }]
      : [];
  });
}

/**
 * Hidden changes do not fail a release, because many images copy their files to the volume when they start, or ship
 * defaults that the volume is meant to replace.
 */
function resultsOf(
  { entry, targets, old = NO_OLD_TASK }: Baseline,
  hidden: Checked<HiddenFiles>,
): InputResult[] {
  const input = { service: entry.name, kind: 'file', severity: 'warning' };
  const gap = (names: readonly string[], cause: string): InputResult[] => {
    const reason = `a volume may hide what the new image has changed there: ${cause}`;
    return names.length > 0 ? [{ ...input, names: [...names], result: 'unchecked', reason }] : [];
  };
  if (hidden.kind === 'unchecked') return gap(targets, hidden.reason);
  if (old.kind === 'unchecked') {
    const hiding = staleVolumes(targets, { Mounts: [] }, hidden.value).map(({ target }) => target);
    return gap(hiding, old.reason);
  }
  return staleVolumes(targets, old.value, hidden.value).map(({ target, paths }) => ({
    ...input,
    names: paths.slice(0, MAX_NAMES).map((path) => absolutePath(target, path)),
    result: 'held',
    reason: `the volume at ${target} hides what the new image has changed, ${STALE_VOLUME_REMEDY}`,
  }));
}
