// Applies the rule of one writer to the changes of a release in progress.
import type { Release } from '../../../shared/gen/shoal/v1/objects.ts';
import {
  type FormerWriter,
  formerWriterOf,
  type Handover,
  handoversOf,
} from '../../safety/writers.ts';
import type { ReadView } from '../../store/types.ts';
import { specOf } from './history.ts';

export type Handovers = Readonly<{
  /** The data that a service has yet to give to another one. */
  open: readonly Handover[];
  /** Returns the writer for which the change of a service has to wait. */
  formerWriter(name: string): FormerWriter | undefined;
}>;

export function handoversIn(view: ReadView, { services }: Release): Handovers {
  const transitions = services.map(({ name, serviceId, specId }) => ({
    name,
    before: view.get('service', serviceId)?.spec,
    after: specOf(view, specId),
  }));
  const byName = new Map(transitions.map((one) => [one.name, one]));
  return {
    open: handoversOf(transitions),
    formerWriter: (name) => {
      const taker = byName.get(name);
      return taker && formerWriterOf(view, taker, transitions);
    },
  };
}
