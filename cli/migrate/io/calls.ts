import type { ContainerInspectJson } from '../../../shared/docker/api/container.ts';
import type { ServiceJson } from '../../../shared/docker/api/swarm.ts';
import { changeObject } from '../../../shared/project/steps/apply.ts';
import type { Engine } from '../../engine/io/engine.ts';
import { repeat } from '../../follow/io/repeat.ts';
import { updateService } from '../../service/io/change-service.ts';
import { waitForNoTasks } from '../../service/io/wait-for-tasks.ts';
import {
  NO_RESTART,
  parkedSpec,
  type RestartPolicy,
  restartedSpec,
  stoppedSpec,
} from '../labels.ts';

/** Replaces the spec of a service in Shoal with the result of `change`, exactly once. */
export async function changeSuccessor(
  engine: Engine,
  id: string,
  change: (spec: ServiceJson['Spec']) => ServiceJson['Spec'],
): Promise<void> {
  await updateService(engine, id, { change: ({ Spec }) => change(Spec), isApplied: () => true });
}

/** Stops a service in the Docker swarm without waiting for its tasks. */
export async function stopService(
  from: Engine,
  id: string,
  hosts: readonly string[],
): Promise<void> {
  await repeat(() =>
    changeObject<ServiceJson>(from, `/services/${id}`, (spec) => stoppedSpec(spec, hosts)),
  );
}

/** Waits until the last task of a stopped service in the Docker swarm has exited. */
export async function waitForService(from: Engine, id: string, signal: AbortSignal): Promise<void> {
  const { Spec } = await from.get<ServiceJson>(`/services/${id}`);
  await waitForNoTasks(
    from,
    id,
    signal,
    (Spec.TaskTemplate.ContainerSpec?.StopGracePeriod ?? 0) / 1e6,
  );
}

/**
 * Removes the tasks and published ports of a migrated service, and waits for the tasks to exit so that the original
 * service can run again.
 */
export async function parkService(engine: Engine, id: string): Promise<void> {
  await changeSuccessor(engine, id, parkedSpec);
  await waitForNoTasks(engine, id);
}

export async function restartService(from: Engine, id: string): Promise<void> {
  await repeat(() => changeObject<ServiceJson>(from, `/services/${id}`, restartedSpec));
}

/** Stops a container as `docker stop` does, with its own stop signal and timeout. */
export async function stopContainer(from: Engine, id: string): Promise<void> {
  await from.post(`/containers/${id}/stop`);
}

/** Stops a container, and keeps its daemon from starting it again after a reboot. */
export async function disableContainer(engine: Engine, id: string): Promise<void> {
  await setRestartPolicy(engine, id, NO_RESTART);
  await stopContainer(engine, id);
}

/** Returns the time at which a stopped container was last started, or undefined if the container is running. */
export async function lastStartOf(from: Engine, id: string): Promise<string | undefined> {
  const { State } = await from.get<ContainerInspectJson>(`/containers/${id}/json`);
  return State.Running ? undefined : (State.StartedAt ?? '');
}

/** Starts a container by name or ID. */
export async function startContainer(engine: Engine, id: string): Promise<void> {
  await engine.post(`/containers/${encodeURIComponent(id)}/start`);
}

/**
 * Removes a container but not its volumes. It is stopped gracefully first, because it may share directories with the
 * original container.
 */
export async function removeContainer(engine: Engine, id: string): Promise<void> {
  await stopContainer(engine, id);
  await engine.remove(`/containers/${encodeURIComponent(id)}?force=1`);
}

/** Sets the restart policy of a container. The policy `no` keeps a migrated original from restarting with Docker. */
export async function setRestartPolicy(
  from: Engine,
  id: string,
  policy: RestartPolicy,
): Promise<void> {
  await repeat(() => from.post(`/containers/${id}/update`, { RestartPolicy: policy }));
}
