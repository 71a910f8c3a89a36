import { STACK_LABEL } from '../../../shared/labels/names.ts';
import { labelFilterKey } from '../../store/indexes.ts';
import type { ReadView, Tables } from '../../store/types.ts';

/** Returns the objects that have a stack's label, sorted by name. */
export function objectsOf<K extends 'service' | 'secret' | 'config' | 'network'>(
  view: ReadView,
  table: K,
  stack: string,
): Tables[K][] {
  return view
    .byKey(table, 'label', labelFilterKey(`${STACK_LABEL}=${stack}`))
    .filter(({ spec }) => spec?.labels[STACK_LABEL] === stack)
    .sort((a, b) => ((a.spec?.name ?? '') < (b.spec?.name ?? '') ? -1 : 1));
}
