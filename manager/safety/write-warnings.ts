// Explains the decisions of the gate for writing to the user who submits a spec.
import type { ServiceSpec } from '../../shared/gen/shoal/v1/objects.ts';
import { STACK_LABEL } from '../../shared/labels/names.ts';
import { isDeployedByShoal } from '../../shared/model/service/lifecycle.ts';
import type { Reason } from '../../shared/reasons/codes.ts';
import type { ReadView } from '../store/types.ts';
import { foreignWrites } from './foreign-writers.ts';
import { startFirstOverlaps } from './slot-writers.ts';

/** Returns a warning if a spec asks for start-first, and its tasks then stop first or write the same data at once. */
export function orderWarnings(view: ReadView, spec: ServiceSpec, before?: ServiceSpec): Reason[] {
  const operations = (['update', 'rollback'] as const)
    .filter((key) => spec[key]?.order === 'start-first')
    .map((key) => `${key}s`)
    .join(' and ');
  const overlaps = operations === '' ? [] : startFirstOverlaps(view, spec, before);
  const refused = overlaps.find(({ permission }) => permission === undefined);
  if (refused !== undefined) {
    const { write, allowsTwoWriters: canBeShared } = refused;
    const label = !isDeployedByShoal(spec.labels) && { target: write.mount.target };
    return [{ code: 'stops-first', operations, data: write.data, canBeShared, ...label }];
  }
  const risky = overlaps.find(({ permission }) => permission?.warns);
  if (risky === undefined) return [];
  // Docker's clients ignore the key `x-shared`.
  const canBeShared = isDeployedByShoal(spec.labels);
  return [{ code: 'two-writers', operations, data: risky.write.data, canBeShared }];
}

/** Returns the warnings about a service that was created or updated outside of a release, as Docker's clients do. */
export function serviceWarnings(view: ReadView, spec: ServiceSpec, before?: ServiceSpec): Reason[] {
  const stack = spec.labels[STACK_LABEL];
  const change = { before: before ? [before] : [], after: [spec], isAllowed: false };
  const foreign =
    stack === undefined ? [] : foreignWrites(view, { ...change, stack, isOfDockerClient: true });
  return [
    ...orderWarnings(view, spec, before),
    ...foreign.filter(({ permission }) => permission?.warns).map(({ warning }) => warning),
  ];
}
