import type { ServiceSpec, StoreObject } from '../../../../shared/gen/shoal/v1/objects.ts';
import { reasonText } from '../../../../shared/reasons/text.ts';
import { serviceWarnings } from '../../../safety/write-warnings.ts';
import type { ReadView } from '../../../store/types.ts';

/** Adds the warnings about a service's data to the response to its creation or update. */
export function withWarnings(
  view: ReadView,
  response: StoreObject,
  before: ServiceSpec | undefined,
): StoreObject {
  const { kind } = response;
  if (kind?.$case !== 'service' || kind.value.spec === undefined) return response;
  const texts = serviceWarnings(view, kind.value.spec, before).map(reasonText);
  if (texts.length === 0) return response;
  return { ...response, kind: { ...kind, value: { ...kind.value, warnings: { texts } } } };
}
