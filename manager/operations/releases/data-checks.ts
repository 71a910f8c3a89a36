// Checks that a deployment gives no service data that belongs to another one, and takes no data away by accident.

import type { Mount, ServiceSpec } from '../../../shared/gen/shoal/v1/objects.ts';
import type { Deployment } from '../../../shared/gen/shoal/v1/releases.ts';
import { STACK_LABEL } from '../../../shared/labels/names.ts';
import { hasComposeLifecycle } from '../../../shared/model/service/lifecycle.ts';
import { boundServices } from '../../../shared/model/volume/copy-records.ts';
import { isAnonymousVolumeName } from '../../../shared/model/volume/derived-volumes.ts';
import { isSharedMount } from '../../../shared/model/volume/shared-mounts.ts';
import { foreignVolumeText } from '../../../shared/project/steps/release-limits.ts';
import { reasonText } from '../../../shared/reasons/text.ts';
import { PREVIOUS_RELEASE } from '../../../shared/version.ts';
import { replicaRefusal, rivalRefusals } from '../../safety/database-servers.ts';
import { foreignWrites } from '../../safety/foreign-writers.ts';
import { unrestoredMount } from '../../safety/unrestored.ts';
import { orderWarnings } from '../../safety/write-warnings.ts';
import { undeclaredSharing, unreachableWriter } from '../../safety/writers.ts';
import { volumesOf, writesOf } from '../../safety/written-data.ts';
import type { ReadView } from '../../store/types.ts';
import { type Entry, type Refusal, refusalOf, transitionsOf } from './plan.ts';

/**
 * Refuses the changes that break the rule of one writer. `declared` has the services of the client's files. If it is
 * empty, the client has not listed them, and every service that stays is assumed to stay on purpose.
 */
export function writerRefusals(
  view: ReadView,
  entries: readonly Entry[],
  declared: readonly string[],
): Refusal[] {
  const listed = new Set(declared);
  const isLeftOver = ({ name, action, runsOnce }: Entry) =>
    listed.size > 0 && action === 'keep' && !listed.has(name) && !runsOnce;
  const specs = new Map(entries.map((one) => [one.name, isLeftOver(one) ? undefined : one.spec]));
  const transitions = transitionsOf(entries);
  const shared = undeclaredSharing(transitions, (name) => specs.get(name));
  return entries.flatMap((entry, index) => {
    const sharing = shared.find(({ to }) => to === entry.name);
    const taker = transitions[index];
    const reason = sharing
      ? `it would write to ${sharing.data} at the same time as ${sharing.from}, which is not in the Compose files: deploy with --prune to replace ${sharing.from}, or deploy both services together to share the data`
      : taker && unreachableWriter(view, taker, transitions);
    return reason === undefined ? [] : [refusalOf(entry, reason)];
  });
}

/** Refuses the changes that add a server on the files of a database. `refused` are the refusals with a more specific remedy. */
export function secondServerRefusals(
  view: ReadView,
  entries: readonly Entry[],
  refused: readonly Refusal[],
): Refusal[] {
  const transitions = transitionsOf(entries);
  const ofRivals = rivalRefusals(view, transitions);
  return entries.flatMap((entry, index) => {
    const transition = transitions[index];
    if (entry.action === 'keep' || !transition || refused.some((one) => one.entry === entry))
      return [];
    const reason = replicaRefusal(view, transition) ?? ofRivals.get(entry.name);
    return reason === undefined ? [] : [refusalOf(entry, reasonText(reason))];
  });
}

/**
 * Refuses a change that unmounts the volume for an image's `VOLUME` and removes the life cycle label. No supported client
 * removes that label, and a client that is too old cannot be refused by its version if it does not send one.
 */
export function oldClientRefusals(entries: readonly Entry[]): Refusal[] {
  return entries.flatMap((entry) => {
    const { live, spec } = entry;
    if (!spec || hasComposeLifecycle(spec.labels) || !hasComposeLifecycle(live?.spec?.labels))
      return [];
    const kept = new Set(spec.task?.container?.mounts.map(({ source }) => source));
    const lost = live?.spec?.task?.container?.mounts.find(
      ({ source }) => isAnonymousVolumeName(source) && !kept.has(source),
    );
    if (lost === undefined) return [];
    const reason = `it would restart without its data in ${lost.target}, because this client is older than Shoal ${PREVIOUS_RELEASE}: upgrade the client, and deploy again`;
    return [refusalOf(entry, reason)];
  });
}

/** Refuses new mounts of volumes that are not restored yet. `view` still has the held services that the release removes. */
export function recoveryRefusals(view: ReadView, entries: readonly Entry[]): Refusal[] {
  return entries.flatMap((entry) => {
    const reason = unrestoredMount(view, entry.spec, entry.live);
    return reason === undefined ? [] : [refusalOf(entry, reason)];
  });
}

/** Refuses the new mounts of a temporary stack that declare another stack's volume as their own. */
export function previewRefusals(
  view: ReadView,
  stack: string,
  entries: readonly Entry[],
): Refusal[] {
  return foreignMounts(view, stack, entries).map(({ entry, volume }) =>
    refusalOf(entry, foreignVolumeText(stack, volume)),
  );
}

/**
 * Refuses the changes that would start to write a volume or a host path of another stack. The mount of a CSI volume does
 * not show whether the volume is external, so `ownVolumes` lists those that are not.
 */
export function secondStackRefusals(
  view: ReadView,
  stack: string,
  entries: readonly Entry[],
  {
    allowSharedVolumes: isAllowed,
    ownVolumes,
  }: Pick<Deployment, 'allowSharedVolumes' | 'ownVolumes'>,
): Refusal[] {
  const changed = entries.filter(({ action }) => action !== 'keep');
  const before = entries.flatMap(({ live }) => live?.spec ?? []);
  const refused = foreignWritesOf(view, stack, entries, isAllowed).filter(
    ({ permission }) => permission === undefined,
  );
  const writes = (spec: ServiceSpec | undefined, volume: string) =>
    writesOf(spec).some(({ source }) => source === volume);
  const taken = (isAllowed ? [] : ownVolumes).filter((volume) => {
    const owner = view.byName('volume', volume)?.spec?.labels[STACK_LABEL] ?? stack;
    return owner !== stack && !before.some((spec) => writes(spec, volume));
  });
  return changed.flatMap((entry) => {
    const volume = writesOf(entry.spec).find(
      ({ source, labels, mount }) => taken.includes(source) && !isSharedMount(labels, mount.target),
    )?.source;
    const reason =
      refused.find(({ service }) => service === entry.name)?.refusal ??
      (volume === undefined ? undefined : ({ code: 'second-stack', volume } as const));
    return reason === undefined ? [] : [refusalOf(entry, reasonText(reason))];
  });
}

/** Warns about the mounts of another stack's volume that are not refused, such as read-only and external ones. */
export function foreignVolumeWarnings(
  view: ReadView,
  stack: string,
  entries: readonly Entry[],
  { allowSharedVolumes: isAllowed }: Pick<Deployment, 'allowSharedVolumes'>,
): string[] {
  return [
    ...foreignMounts(view, stack, entries).map(
      ({ entry, volume }) => `${entry.name}: ${reasonText({ code: 'foreign-volume', volume })}`,
    ),
    ...foreignWritesOf(view, stack, entries, isAllowed)
      .filter(({ permission }) => permission?.warns)
      .map(({ service, warning }) => `${service}: ${reasonText(warning)}`),
  ];
}

/** Warns about the changed services that ask for start-first and write data. */
export function startFirstWarnings(view: ReadView, entries: readonly Entry[]): string[] {
  return entries.flatMap(({ action, name, spec, live }) =>
    action === 'keep' || spec === undefined
      ? []
      : orderWarnings(view, spec, live?.spec).map((reason) => `${name}: ${reasonText(reason)}`),
  );
}

function foreignWritesOf(
  view: ReadView,
  stack: string,
  entries: readonly Entry[],
  isAllowed: boolean,
) {
  const before = entries.flatMap(({ live }) => live?.spec ?? []);
  const after = entries.flatMap(({ action, spec }) => (action === 'keep' ? [] : (spec ?? [])));
  return foreignWrites(view, { stack, before, after, isAllowed, isOfDockerClient: false });
}

function foreignMounts(view: ReadView, stack: string, entries: readonly Entry[]) {
  const mounted = new Set(entries.flatMap(({ live }) => volumesOf(live?.spec)));
  // The mount of an external volume has no label. Nor has that of a cluster volume, which the client checks.
  const isOwn = ({ volume }: Mount) => volume?.labels[STACK_LABEL] === stack;
  return entries.flatMap((entry) => {
    const volume = volumesOf(entry.spec, isOwn).find(
      (name) => !mounted.has(name) && belongsToOther(view, stack, name),
    );
    return volume === undefined ? [] : [{ entry, volume }];
  });
}

function belongsToOther(view: ReadView, stack: string, volume: string): boolean {
  const isOther = (spec: ServiceSpec | undefined) =>
    spec?.labels[STACK_LABEL] !== stack && volumesOf(spec).includes(volume);
  // A record still lists the services that were removed.
  const users = view.byKey('location', 'volume', volume).flatMap(boundServices);
  return (
    users.some((name) => !name.startsWith(`${stack}_`)) ||
    [...view.all('service')].some(({ spec }) => isOther(spec))
  );
}
