import type { TaskTargets } from '../../../shared/gen/shoal/v1/dispatcher.ts';
import type { Task } from '../../../shared/gen/shoal/v1/objects.ts';
import { sameValue } from '../../../shared/model/equal.ts';
import { otherTargetsOf, previousPortTargetsOf } from '../../model/routes/port-targets.ts';
import type { ChangeBatch, ReadView } from '../../store/types.ts';

/** Detects when `ServiceVip.previous_targets` changes, which depends on a service's tasks. */
export class PreviousTargets {
  readonly #view: ReadView;
  /** Has only the services with such targets. */
  readonly #groups = new Map<string, TaskTargets[]>();

  constructor(view: ReadView) {
    this.#view = view;
    for (const { id } of view.all('service')) this.#refresh(id);
  }

  /** Returns the ids of the services whose targets have changed. The view must be at the batch's index. */
  apply({ changes }: ChangeBatch): string[] {
    const serviceIds = new Set<string>();
    for (const change of changes) {
      if (change.table === 'service') serviceIds.add(change.object.id);
      if (change.table !== 'task') continue;
      for (const task of [change.previous, change.object])
        if (task && this.#concerns(task)) serviceIds.add(task.serviceId);
    }
    return [...serviceIds].filter((id) => this.#refresh(id));
  }

  #concerns(task: Task): boolean {
    if (this.#groups.has(task.serviceId)) return true;
    const service = this.#view.get('service', task.serviceId);
    return service !== undefined && otherTargetsOf(service, task).length > 0;
  }

  /** Reports whether the targets have changed. */
  #refresh(id: string): boolean {
    const service = this.#view.get('service', id);
    const groups = service ? previousPortTargetsOf(service, this.#view.tasksOfService(id)) : [];
    if (sameValue(groups, this.#groups.get(id) ?? [])) return false;
    if (groups.length === 0) this.#groups.delete(id);
    else this.#groups.set(id, groups);
    return true;
  }
}
