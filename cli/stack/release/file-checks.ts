// Warns about what a release has done to the files of its tasks.

import type { Checked } from '../../../shared/checked.ts';
import type { HiddenFilesJson } from '../../../shared/docker/api/image-files.ts';
import type { TaskJson } from '../../../shared/docker/api/swarm.ts';
import { messageOf } from '../../../shared/errors.ts';
import { failedFirstWritesText } from '../../../shared/model/volume/incomplete-data.ts';
import { replacesTasks } from '../../../shared/project/plan/differences.ts';
import type { Transition } from '../../../shared/project/plan/facts.ts';
import {
  hiddenDirectoryHints,
  keptTargets,
  staleVolumeWarnings,
} from '../../../shared/project/plan/hidden-files.ts';
import type { ServiceView } from '../../../shared/project/plan/service-view.ts';
import { TaskSearches } from '../../../shared/project/preview/task-searches.ts';
import { printable } from '../../../shared/text/text.ts';
import { type Engine, isNotFound } from '../../engine/io/engine.ts';
import { OutageError } from '../../follow/io/follow.ts';
import { warn } from '../../output/io/output.ts';
import { lastOutput } from '../../service/io/service-logs.ts';
import type { FollowOptions } from './follow.ts';

/** A service with mounts that gets new tasks. */
type Watched = Readonly<{
  service: ServiceView;
  /** The IDs of the tasks from before the release. */
  earlier: ReadonlySet<string>;
  /** What the volumes `targets` hide of the old image, if the release changes the image and keeps those volumes. */
  old?: Readonly<{ hidden: Checked<HiddenFilesJson>; targets: readonly string[] }>;
}>;

/** Waits for a release, prints the warnings about its new tasks, and returns the release's own result. */
type FileChecks = <T>(release: Promise<T>) => Promise<T>;

/**
 * Inspects the tasks that a release is about to replace. Call it before the release starts. The verdict of a
 * successful release already reports the volumes that hide changes.
 */
export async function startFileChecks(
  engine: Engine,
  { before, after }: Transition,
  { signal, detach }: FollowOptions,
): Promise<FileChecks> {
  if (detach) return (release) => release;
  const searches = new TaskSearches(engine);
  const all = after.map(async (service): Promise<Watched[]> => {
    // The files of a read-only bind are a secret.
    if (service.mounts.length + service.secrets.length === 0) return [];
    const old = before.find(({ name }) => name === service.name);
    if (old === undefined) return [{ service, earlier: new Set() }];
    if (!replacesTasks(old, service)) return [];
    const tasks = await tasksOf(engine, service);
    const targets = keptTargets(old, service);
    const running = tasks.find(
      (one) => one.Status.State === 'running' && one.DesiredState === 'running',
    );
    const isCompared = targets.length > 0 && old.image !== service.image;
    const hidden = isCompared && running ? await searches.hiddenFiles(running) : undefined;
    const earlier = new Set(tasks.map(({ ID }) => ID));
    return [{ service, earlier, ...(hidden && { old: { hidden, targets } }) }];
  });
  const watched = (await Promise.all(all)).flat();
  const report = async (isDeployed: boolean) => {
    if (signal.aborted) return;
    const later = new TaskSearches(engine);
    const warnings = watched.map(({ old, ...one }) =>
      warningsOf(engine, later, { ...one, ...(old && !isDeployed && { old }) }, isDeployed).catch(
        (error: unknown) =>
          // A failed release may not have created the service.
          isNotFound(error)
            ? []
            : `cannot check the files of ${one.service.name}: ${messageOf(error)}`,
      ),
    );
    for (const warning of (await Promise.all(warnings)).flat()) warn(warning);
  };
  return async (release) => {
    const [result] = await Promise.allSettled([release]);
    // Without the managers, the checks would only start another wait.
    const isUnreachable = result.status === 'rejected' && result.reason instanceof OutageError;
    if (!isUnreachable) await report(result.status === 'fulfilled');
    return release;
  };
}

async function warningsOf(
  engine: Engine,
  searches: TaskSearches,
  { service, earlier, old }: Watched,
  isDeployed: boolean,
): Promise<string[]> {
  const tasks = (await tasksOf(engine, service)).filter(({ ID }) => !earlier.has(ID));
  // A rollback also creates tasks.
  const inState = (state: string) =>
    tasks.find(
      ({ Status, Spec }) =>
        Status.State === state && Spec.ContainerSpec?.Image?.startsWith(service.image),
    );
  const failed = isDeployed ? undefined : inState('failed');
  const interrupted = tasks.find(({ Status }) => Status.IncompleteData);
  const task = failed ?? (old && inState('running'));
  const hidden = task && (await searches.hiddenFiles(task));
  return [
    ...(interrupted ? [await interruptionText(engine, service, interrupted)] : []),
    ...(hidden ? hiddenFileWarnings(service.name, old, hidden, task === failed) : []).map(
      printable,
    ),
  ];
}

function hiddenFileWarnings(
  service: string,
  old: Watched['old'],
  hidden: Checked<HiddenFilesJson>,
  hasFailed: boolean,
): string[] {
  const gap = `cannot check whether the mounts of ${service} hide files of its new image`;
  if (hidden.kind === 'unchecked') return [`${gap}: ${hidden.reason}`];
  const hints = hasFailed ? hiddenDirectoryHints(service, hidden.value) : [];
  if (old === undefined) return hints;
  if (old.hidden.kind === 'unchecked') return [`${gap}: ${old.hidden.reason}`, ...hints];
  return [...staleVolumeWarnings(service, old.targets, old.hidden.value, hidden.value), ...hints];
}

async function interruptionText(
  engine: Engine,
  { name }: ServiceView,
  { ID, Spec, Status }: TaskJson,
): Promise<string> {
  const text = `a task of ${name} ${failedFirstWritesText(Status.IncompleteData ?? [])}. If it is a database, it does not repeat its initialization. In that case, fix the error, remove the service and that volume unless it has new data, and deploy again`;
  const output = await lastOutput(engine, { id: ID, hasTty: Spec.ContainerSpec?.TTY === true });
  return [printable(text), ...output].join('\n');
}

/** Returns the tasks of a service without its steps, newest first. */
async function tasksOf(engine: Engine, { name }: ServiceView): Promise<TaskJson[]> {
  return (await engine.get<TaskJson[]>('/tasks', { service: [name] }))
    .filter(({ PreStartStep }) => PreStartStep === undefined)
    .sort((a, b) => Date.parse(b.CreatedAt ?? '') - Date.parse(a.CreatedAt ?? ''));
}
