import { isShoalError } from '../../errors.ts';
import { expand } from '../../template/expand.ts';
import { Fields } from '../../template/values.ts';

/** The fields of a stored service that are read here. The dashboard imports this file, and cannot import generated code. */
type Service = Readonly<{
  id: string;
  spec:
    | Readonly<{
        name: string;
        labels: Readonly<Record<string, string>>;
        mode: Readonly<{ $case: string }> | undefined;
      }>
    | undefined;
}>;

const SLOT = '{{.Task.Slot}}';

/**
 * Returns the name of the volume that a slot mounts. Returns undefined if the name depends on the node or on the task's id,
 * because no later task would mount it.
 */
export function expandedName(
  { id, spec }: Service,
  source: string,
  slot: number,
): string | undefined {
  if (!source.includes('{{')) return source;
  // The agents number the slots of a job from 0.
  const index = String(spec?.mode?.$case === 'replicatedJob' ? slot - 1 : slot);
  // The volumes of images have only this template, and the leader expands their names in every round.
  const prefix = source.endsWith(SLOT) ? source.slice(0, -SLOT.length) : source;
  if (!prefix.includes('{')) return prefix + index;
  const data = new Fields({
    Service: new Fields({
      ID: id,
      Name: spec?.name ?? '',
      Labels: new Map(Object.entries(spec?.labels ?? {})),
    }),
    Task: new Fields({ Slot: index }),
  });
  try {
    return expand(source, data);
  } catch (error) {
    if (isShoalError(error)) return undefined;
    throw error;
  }
}
