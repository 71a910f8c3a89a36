// The steps that run before a service's tasks are created or replaced, as in Compose's `pre_start`.

import { isSameImageName, repositoryOf, withoutDigest } from '../../docker/reference.ts';
import { nsToMs } from '../../docker/units.ts';
import type {
  ContainerSpec,
  PreStartStep,
  ServiceSpec,
  Task,
  TaskSpec,
} from '../../gen/shoal/v1/objects.ts';
import { PRIVILEGED_LABEL, STACK_LABEL } from '../../labels/names.ts';

const DEFAULT_TIMEOUT_MS = 30 * 60_000;

export function preStartSteps(spec: ServiceSpec | undefined): readonly PreStartStep[] {
  return spec?.preStart?.steps ?? [];
}

/** Reports whether a task runs a `pre_start` step or a one-off command. Such a task is not a replica, and receives no traffic. */
export function isPreStart(task: Pick<Task, 'preStart'>): boolean {
  return task.preStart !== undefined;
}

export function stepTimeoutMs({ timeoutNs }: PreStartStep): number {
  return timeoutNs > 0 ? Math.ceil(nsToMs(timeoutNs)) : DEFAULT_TIMEOUT_MS;
}

/** Returns the spec of a step's task. It reserves no resources, so that it fits on a full node that has its volumes. */
export function stepTaskSpec(task: TaskSpec, step: PreStartStep): TaskSpec {
  return {
    ...task,
    container: task.container && stepContainerSpec(task.container, step),
    resources: task.resources && { ...task.resources, reservations: undefined },
    restart: { condition: 'none' },
    placement: task.placement && { ...task.placement, maxReplicasPerNode: 0 },
    networks: task.networks.map((network) => ({ ...network, aliases: [] })),
  };
}

export function stepContainerSpec(service: ContainerSpec, step: PreStartStep): ContainerSpec {
  const hasOwnImage =
    step.image !== '' && !isSameImageName(step.image, withoutDigest(service.image));
  const image = hasOwnImage ? step.image : service.image;
  const nameOf = (variable: string) => variable.split('=', 1)[0];
  const overridden = new Set(step.env.map(nameOf));
  // Proxies such as Traefik would send requests to a container that has the service's labels.
  const labels = Object.entries(service.labels).filter(
    ([key]) => key.startsWith('shoal.') || key === STACK_LABEL,
  );
  return {
    ...service,
    image,
    // The credentials can belong to another user than the one who chose the step's image.
    registryAuth: repositoryOf(image) === repositoryOf(service.image) ? service.registryAuth : '',
    command: hasOwnImage || step.command.length > 0 ? step.command : service.command,
    args: step.args,
    env: [...service.env.filter((each) => !overridden.has(nameOf(each))), ...step.env],
    dir: step.dir || service.dir,
    // As in Compose, a step that names any image runs as the user of that image.
    user: step.user || (step.image === '' ? service.user : ''),
    labels: {
      ...Object.fromEntries(labels),
      ...(step.privileged && { [PRIVILEGED_LABEL]: 'true' }),
    },
    hostname: '',
    // A step that asks a question must fail instead of waiting for an answer.
    tty: false,
    openStdin: false,
    healthcheck: {
      test: ['NONE'],
      intervalNs: 0,
      timeoutNs: 0,
      startPeriodNs: 0,
      startIntervalNs: 0,
      retries: 0,
    },
  };
}
