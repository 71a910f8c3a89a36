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
  const data = new Fields({
    Service: new Fields({
      ID: id,
      Name: spec?.name ?? '',
      Labels: new Map(Object.entries(spec?.labels ?? {})),
    }),
    // The agents number the slots of a job from 0.
    Task: new Fields({ Slot: String(spec?.mode?.$case === 'replicatedJob' ? slot - 1 : slot) }),
  });
  try {
    return expand(source, data);
  } catch (error) {
    if (isShoalError(error)) return undefined;
    throw error;
  }
}
