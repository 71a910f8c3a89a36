import type { Service } from '../../../shared/gen/shoal/v1/objects.ts';
import { sameValue } from '../../../shared/model/equal.ts';
import { isDown } from '../../model/nodes/node-state.ts';
import { plannedGapOf } from '../../model/routes/planned-gap.ts';
import { otherTargetsOf } from '../../model/routes/port-targets.ts';
import type { Change, ChangeBatch, ReadView } from '../../store/types.ts';
import { ingressFieldsOf } from './item-of.ts';

/** A part of a service's items that also depends on other objects, such as its tasks. */
type Derivation = Readonly<{
  /** Returns undefined in the usual case, which then takes no memory. */
  derive(view: ReadView, service: Service): unknown;
  /** Returns the ids of the services whose value a change of another object can affect. `hasValue` is as before the change. */
  affectedBy(view: ReadView, change: Change, hasValue: (serviceId: string) => boolean): string[];
}>;

/** The phase of a service's planned gap, which its VIPs and routes contain. */
export const PLANNED_GAP: Derivation = {
  derive: plannedGapOf,
  affectedBy(view, change) {
    if (change.table === 'task') return [change.object.serviceId];
    if (change.table === 'release') return change.object.services.map((one) => one.serviceId);
    if (change.table !== 'node') return [];
    const { id } = change.object;
    if (isDown(change.previous) === isDown(view.get('node', id))) return [];
    return Array.from(view.tasksOfNode(id), ({ serviceId }) => serviceId);
  },
};

/** The previous targets of a service's published ports, and the proxies' access for its closing routes. */
export const INGRESS_FIELDS: Derivation = {
  derive: ingressFieldsOf,
  affectedBy(view, change, hasValue) {
    if (change.table !== 'task') return [];
    return [change.previous, change.object].flatMap((task) => {
      if (task === undefined) return [];
      if (hasValue(task.serviceId)) return task.serviceId;
      const service = view.get('service', task.serviceId);
      return service && otherTargetsOf(service, task).length > 0 ? service.id : [];
    });
  },
};

/** Detects when a derived value of a service changes, because the items that contain it must then be sent again. */
export class DerivedValues {
  readonly #view: ReadView;
  readonly #derivation: Derivation;
  readonly #values = new Map<string, unknown>();

  constructor(view: ReadView, derivation: Derivation) {
    this.#view = view;
    this.#derivation = derivation;
    for (const { id } of view.all('service')) this.#refresh(id);
  }

  /** Returns the ids of the services whose value has changed. The view must be at the batch's index. */
  apply({ changes }: ChangeBatch): string[] {
    const hasValue = (id: string) => this.#values.has(id);
    const serviceIds = changes.flatMap((change) =>
      change.table === 'service'
        ? change.object.id
        : this.#derivation.affectedBy(this.#view, change, hasValue),
    );
    return [...new Set(serviceIds)].filter((id) => this.#refresh(id));
  }

  /** Reports whether the value has changed. */
  #refresh(serviceId: string): boolean {
    const service = this.#view.get('service', serviceId);
    const value = service && this.#derivation.derive(this.#view, service);
    if (sameValue(value, this.#values.get(serviceId))) return false;
    if (value === undefined) this.#values.delete(serviceId);
    else this.#values.set(serviceId, value);
    return true;
  }
}
