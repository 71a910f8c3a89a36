import type { GapPhase } from '../../model/nodes/items.ts';
import { isDown } from '../../model/nodes/node-state.ts';
import { plannedGapOf } from '../../model/routes/planned-gap.ts';
import type { ChangeBatch, ReadView } from '../../store/types.ts';

/** Detects when a service's planned gap begins, changes or ends, because its VIPs and routes must then be sent again. */
export class PlannedGaps {
  readonly #view: ReadView;
  readonly #phases = new Map<string, GapPhase>();

  constructor(view: ReadView) {
    this.#view = view;
    for (const { id } of view.all('service')) this.#refresh(id);
  }

  /** Returns the ids of the services whose gap has changed. The view must be at the batch's index. */
  apply({ changes }: ChangeBatch): string[] {
    const serviceIds = new Set<string>();
    for (const change of changes) {
      if (change.table === 'service') serviceIds.add(change.object.id);
      else if (change.table === 'task') serviceIds.add(change.object.serviceId);
      else if (change.table === 'node') {
        const { id } = change.object;
        if (isDown(change.previous) === isDown(this.#view.get('node', id))) continue;
        for (const { serviceId } of this.#view.tasksOfNode(id)) serviceIds.add(serviceId);
      }
    }
    return [...serviceIds].filter((id) => this.#refresh(id));
  }

  /** Reports whether the phase has changed. */
  #refresh(serviceId: string): boolean {
    const service = this.#view.get('service', serviceId);
    const phase = service && plannedGapOf(this.#view, service);
    if (phase === this.#phases.get(serviceId)) return false;
    if (phase === undefined) this.#phases.delete(serviceId);
    else this.#phases.set(serviceId, phase);
    return true;
  }
}
