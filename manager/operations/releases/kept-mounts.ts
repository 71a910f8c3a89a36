// Relates a release to the kept mounts of its services, which their specs do not show.
import {
  Mount,
  type Release,
  type ReleaseService,
  type ServiceSpec,
} from '../../../shared/gen/shoal/v1/objects.ts';
import type { StoreAction } from '../../../shared/gen/shoal/v1/store.ts';
import { IMAGE_VOLUME_LABEL, STACK_LABEL } from '../../../shared/labels/names.ts';
import { isKeptVolume, nameInSlot } from '../../../shared/model/volume/derived-volumes.ts';
import { keepingMounts, withKeptMounts } from '../../../shared/model/volume/kept-mounts.ts';
import type { KeptVolume } from '../../../shared/project/plan/facts.ts';
import { renamedSource } from '../../../shared/project/plan/kept-volumes.ts';
import { createAction } from '../../store/tables.ts';
import type { ReadView } from '../../store/types.ts';
import { historyOf } from './history.ts';
import type { Entry } from './plan.ts';

/** The data that the service `former` has at a path goes to the storage that `service` gets there. */
type Replacement = Readonly<{ service: string; former: string; path: string }>;

export function keptVolumesOf(entries: readonly Entry[]): KeptVolume[] {
  return entries.flatMap(({ name, live }) =>
    (live?.keptMounts?.mounts ?? []).map(({ source, target, volume }) => ({
      service: name,
      source,
      target,
      isOfImage: volume?.labels[IMAGE_VOLUME_LABEL] !== undefined,
    })),
  );
}

/**
 * Returns the entries with the mounts that their tasks have. A new service gets a kept mount for each one whose data it
 * takes over in `replacements`. The result is only for reading, and must not be stored.
 */
export function withMountsOfTasks(
  entries: readonly Entry[],
  replacements: readonly Replacement[] = [],
): Entry[] {
  const inherited = (spec: ServiceSpec | undefined) =>
    replacements.flatMap(({ service, former, path }) => {
      const { live } = entries.find(({ name }) => name === former) ?? {};
      const mount = live?.keptMounts?.mounts.find(({ target }) => target === path);
      if (mount === undefined || spec?.name !== service) return [];
      return { ...mount, source: renamedSource(spec, path) };
    });
  return entries.map((entry) => {
    const { live, spec } = entry;
    const kept = live ? (live.keptMounts?.mounts ?? []) : inherited(spec);
    if (kept.length === 0) return entry;
    const mounting = (one: ServiceSpec | undefined) =>
      one && { ...one, task: withKeptMounts(one.task, kept) };
    return { ...entry, live: live && { ...live, spec: mounting(live.spec) }, spec: mounting(spec) };
  });
}

/** Adds kept mounts to the creation of a service, for the data that it had before its removal or that was copied for it. */
export function withInheritedMounts(
  view: ReadView,
  release: Release,
  entry: ReleaseService,
  actions: readonly StoreAction[],
): readonly StoreAction[] {
  if (entry.action !== 'create') return actions;
  const mounts = [...earlierMounts(view, release, entry), ...carriedMounts(release, entry.name)];
  if (mounts.length === 0) return actions;
  return actions.map((one) => {
    const object = one.action?.$case === 'create' ? one.action.value.kind : undefined;
    if (object?.$case !== 'service') return one;
    return createAction('service', keepingMounts(object.value, mounts));
  });
}

/** A deployment that adds a removed service again starts it empty, as Compose does. Data that was copied elsewhere is retired. */
function earlierMounts(view: ReadView, release: Release, entry: ReleaseService): readonly Mount[] {
  if (entry.keptMounts !== undefined || release.kind === 'deploy')
    return entry.keptMounts?.mounts ?? [];
  for (const { services, carries } of historyOf(view, release.stack)) {
    const mounts = services.find(({ name }) => name === entry.name)?.keptMounts?.mounts;
    if (mounts === undefined) continue;
    return mounts.filter(
      ({ target }) =>
        !carries.some(({ from, path }) => from?.service === entry.name && path === target),
    );
  }
  return [];
}

function carriedMounts({ carries, stack }: Release, name: string): Mount[] {
  return carries.flatMap(({ to, path: target, labels }) => {
    if (to?.service !== name || !isKeptVolume(to.source, labels)) return [];
    const source = renamedSource({ name, labels: { [STACK_LABEL]: stack } }, target);
    if (nameInSlot(source, to.slot) !== to.source) return [];
    return Mount.fromPartial({ type: 'volume', source, target, volume: { labels } });
  });
}
