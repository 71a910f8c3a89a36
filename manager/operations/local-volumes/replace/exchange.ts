// Builds the writes that give a replicated volume its name or take it away, and that convert all mounts of that name.
import { CopyStart, type ReplacedVolume } from '../../../../shared/gen/shoal/v1/objects.ts';
import type { StoreAction } from '../../../../shared/gen/shoal/v1/store.ts';
import {
  type Conversions,
  convertedSpec,
  convertedTask,
} from '../../../model/volumes/converted-mounts.ts';
import { nameOf } from '../../../model/volumes/locations/bindings.ts';
import { CopyDraft } from '../../../model/volumes/locations/records.ts';
import { removeAction, updateAction } from '../../../store/tables.ts';
import type { ReadView } from '../../../store/types.ts';
import { withoutUse } from './staged-volume.ts';

/** Returns the writes for targets that are replicated before or after their replacement. */
export function exchangeActions(
  view: ReadView,
  targets: readonly ReplacedVolume[],
  copyId: string,
): StoreAction[] {
  const conversions: Conversions = new Map(
    targets.flatMap(({ volume, spec, isConversion }) =>
      isConversion ? [[volume, spec ? 'replicated' : 'local'] as const] : [],
    ),
  );
  return [
    ...targets.flatMap((target) => [
      ...setAsideActions(view, target),
      ...(target.spec ? placeActions(view, target) : recordActions(view, target, copyId)),
    ]),
    ...(conversions.size > 0 ? mountActions(view, conversions) : []),
  ];
}

function setAsideActions(view: ReadView, { volume, setAside }: ReplacedVolume): StoreAction[] {
  const old = view.byName('volume', volume);
  return [
    ...(old?.spec
      ? [updateAction('volume', { ...old, spec: withoutUse(old.spec, setAside) })]
      : []),
    ...view
      .byKey('location', 'name', volume)
      .filter(() => old === undefined)
      .map(({ id, meta }) => removeAction('location', id, meta?.version)),
  ];
}

function placeActions(view: ReadView, { volume, spec, stagedId }: ReplacedVolume): StoreAction[] {
  const staged = view.get('volume', stagedId);
  const settings = view.byName('volume', volume)?.spec ?? spec;
  if (staged?.spec === undefined || settings === undefined) return [];
  const { requiredBytes } = staged.spec;
  const limitBytes = settings.limitBytes && Math.max(settings.limitBytes, requiredBytes);
  const placed = { ...settings, requiredBytes, limitBytes };
  return [updateAction('volume', { ...staged, spec: placed, stagedFor: undefined })];
}

function recordActions(view: ReadView, target: ReplacedVolume, copyId: string): StoreAction[] {
  const { volume, nodeId } = target;
  const draft = new CopyDraft(view);
  const place = { nodeId, copyId, start: CopyStart.KEEP };
  const [stored] = draft.current(volume);
  const copy = stored
    ? draft.relocate(stored, place, 'holds-nothing')
    : draft.create(volume, place);
  draft.update(copy, { bindings: [], wasReplicated: true });
  for (const service of view.byKey('service', 'volume', volume))
    draft.bind(copy, { service: nameOf(service), slot: 1 });
  return draft.actions;
}

/**
 * Converts every stored spec, as if the volumes had always had their new kind. No task is therefore outdated, and no
 * rollback has a spec that mounts the old copy.
 */
function mountActions(view: ReadView, conversions: Conversions): StoreAction[] {
  const actions: StoreAction[] = [];
  for (const service of view.all('service')) {
    const spec = convertedSpec(service.spec, conversions);
    const previousSpec = convertedSpec(service.previousSpec, conversions);
    if (spec !== service.spec || previousSpec !== service.previousSpec)
      actions.push(updateAction('service', { ...service, spec, previousSpec }));
  }
  for (const task of view.all('task')) {
    const spec = convertedTask(task.spec, conversions);
    if (spec !== task.spec) actions.push(updateAction('task', { ...task, spec }));
  }
  for (const record of view.all('releaseSpec')) {
    const service = convertedSpec(record.service, conversions);
    if (service !== record.service)
      actions.push(updateAction('releaseSpec', { ...record, service }));
  }
  return actions;
}
