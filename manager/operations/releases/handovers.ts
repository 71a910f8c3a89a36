// Applies the rule of one writer to the changes of a release in progress.
import type { Release, Task } from '../../../shared/gen/shoal/v1/objects.ts';
import type { Presence } from '../../model/loop/presence.ts';
import { isDown } from '../../model/nodes/node-state.ts';
import {
  type FormerWriter,
  formerTasks,
  formerWriterOf,
  type Handover,
  handoversOf,
  unreachableWriter,
} from '../../safety/writers.ts';
import type { ReadView } from '../../store/types.ts';
import { specOf } from './history.ts';

export type Handovers = Readonly<{
  /** The data that a service has yet to give to another one. */
  open: readonly Handover[];
  /** Returns the writer for which the change of a service has to wait. */
  formerWriter(name: string): FormerWriter | undefined;
  /** Reports whether a task's node is down, or may be down, so that it cannot confirm the exit of the task. */
  contactWith(task: Task | undefined): 'lost' | 'silent' | undefined;
  /** Returns the first open handover that would stop a service without being able to start the new one. */
  obstacle(): Readonly<{ service: string; lostReason: string | undefined }> | undefined;
}>;

export function handoversIn(view: ReadView, { services }: Release, presence?: Presence): Handovers {
  const transitions = services.map(({ name, serviceId, specId }) => ({
    name,
    before: view.get('service', serviceId)?.spec,
    after: specOf(view, specId),
  }));
  const byName = new Map(transitions.map((one) => [one.name, one]));
  const open = handoversOf(transitions);
  const contactWith: Handovers['contactWith'] = (task) => {
    if (task === undefined || task.nodeId === '') return undefined;
    if (isDown(view.get('node', task.nodeId))) return 'lost';
    return presence?.isConfirmed(task) === false ? 'silent' : undefined;
  };
  return {
    open,
    contactWith,
    obstacle: () => {
      const taker = open
        .flatMap(({ to }) => byName.get(to) ?? [])
        .find((one) => formerTasks(view, one, transitions).some(({ task }) => contactWith(task)));
      return (
        taker && { service: taker.name, lostReason: unreachableWriter(view, taker, transitions) }
      );
    },
    formerWriter: (name) => {
      const taker = byName.get(name);
      return taker && formerWriterOf(view, taker, transitions);
    },
  };
}
