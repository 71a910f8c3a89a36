import type { Node, Service, Task, TaskSpec } from '../../../shared/gen/shoal/v1/objects.ts';
import { withKeptMounts } from '../../../shared/model/volume/kept-mounts.ts';
import { meets } from '../../model/nodes/node-state.ts';
import { predatesRoutes, sameTaskSpec, taskPortsKey } from '../../model/services/spec-change.ts';

/** How a task's spec differs from its service's. */
type Difference = 'none' | 'constraints' | 'other';

/**
 * Checks whether tasks are dirty, meaning that they differ from the service's spec and must be replaced. If only the
 * placement constraints changed, a task whose `node` meets them is kept. New registry credentials affect only the next
 * pull. Results are cached per spec object.
 */
export class DirtyCheck {
  readonly #service: Service;
  readonly #differences = new Map<TaskSpec, Difference>();
  readonly #ports: string;

  constructor(service: Service) {
    this.#service = service;
    this.#ports = taskPortsKey(service.spec?.endpoint?.ports ?? []);
  }

  isDirty(task: Task, node: Node | undefined): boolean {
    if (taskPortsKey(task.ports) !== this.#ports) return true;
    if (task.specVersion === this.#service.specVersion) return false;
    if (predatesRoutes(task, this.#service)) return true;
    const difference = this.#differenceOf(task.spec);
    if (difference !== 'constraints') return difference === 'other';
    return (
      node === undefined || !meets(this.#service.spec?.task?.placement?.constraints ?? [], node)
    );
  }

  #differenceOf(spec: TaskSpec | undefined): Difference {
    const wanted = this.#service.spec?.task;
    if (spec === undefined || wanted === undefined) return spec === wanted ? 'none' : 'other';
    const known = this.#differences.get(spec);
    if (known !== undefined) return known;
    const difference = compare(this.#service, spec, wanted);
    this.#differences.set(spec, difference);
    return difference;
  }
}

/**
 * Returns the spec that applies to a task which an update has yet to replace. A change of only the constraints replaces no
 * task, so the task's own constraints can be older than those of the service's previous spec.
 */
export function outdatedSpecOf(
  service: Service,
  { spec, specVersion }: Task,
): TaskSpec | undefined {
  if (specVersion === service.specVersion) return spec;
  const previous = service.previousSpec?.task;
  if (
    spec === undefined ||
    previous === undefined ||
    compare(service, spec, previous) !== 'constraints'
  )
    return spec;
  return { ...spec, placement: previous.placement };
}

/** A task has a kept mount only once it needs it, so these make no difference. */
function compare({ keptMounts }: Service, ofTask: TaskSpec, ofService: TaskSpec): Difference {
  const spec = withKeptMounts(ofTask, keptMounts?.mounts) ?? ofTask;
  const wanted = withKeptMounts(ofService, keptMounts?.mounts) ?? ofService;
  // Ignore the task's log driver if the service sets none, because it is then the cluster's default.
  const comparable: TaskSpec =
    wanted.logDriver === undefined ? { ...spec, logDriver: undefined } : spec;
  if (sameTaskSpec(comparable, wanted)) return 'none';
  const constraints = wanted.placement?.constraints ?? [];
  const sameButConstraints = sameTaskSpec(
    { ...comparable, placement: { ...emptyPlacement, ...spec.placement, constraints } },
    { ...wanted, placement: { ...emptyPlacement, ...wanted.placement } },
  );
  return sameButConstraints ? 'constraints' : 'other';
}

const emptyPlacement = { constraints: [], spreadOver: [], maxReplicasPerNode: 0, platforms: [] };
