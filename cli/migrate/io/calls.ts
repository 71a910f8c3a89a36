import { emptied } from '../../io/drained.ts';
import type { Engine } from '../../io/engine.ts';
import type { Service } from '../docker-types.ts';
import { parked, restarted, stopped } from '../marks.ts';

/** Updates a service from what it is now. */
export async function changeService(
  engine: Engine,
  id: string,
  change: (spec: Service['Spec']) => Service['Spec'],
): Promise<void> {
  const { Version, Spec } = await engine.get<Service>(`/services/${id}`);
  await engine.post(`/services/${id}/update?version=${Version.Index}`, change(Spec));
}

/** Resolves when its last task has ended. */
export async function stopService(
  from: Engine,
  id: string,
  hosts: readonly string[],
  signal: AbortSignal,
): Promise<void> {
  await changeService(from, id, (spec) => stopped(spec, hosts));
  const { Spec } = await from.get<Service>(`/services/${id}`);
  await emptied(from, id, signal, (Spec.TaskTemplate.ContainerSpec?.StopGracePeriod ?? 0) / 1e6);
}

/** Takes the successor's tasks and ports away. Resolves when both are free for the old service. */
export async function parkService(engine: Engine, id: string): Promise<void> {
  await changeService(engine, id, parked);
  await emptied(engine, id);
}

export async function restartService(from: Engine, id: string): Promise<void> {
  await changeService(from, id, restarted);
}

/** Stops a container as `docker stop` does, with its own stop signal and timeout. */
export async function stopContainer(from: Engine, id: string): Promise<void> {
  await from.post(`/containers/${id}/stop`);
}

/** By name or id. */
export async function startContainer(engine: Engine, id: string): Promise<void> {
  await engine.post(`/containers/${encodeURIComponent(id)}/start`);
}

/** Lets it end in order: it may share folders with the old one. Its volumes stay. */
export async function removeContainer(engine: Engine, id: string): Promise<void> {
  await stopContainer(engine, id);
  await engine.remove(`/containers/${encodeURIComponent(id)}?force=1`);
}

/** `no`: it must not start again with its daemon. */
export async function setRestartPolicy(
  from: Engine,
  id: string,
  policy: Readonly<{ Name?: string; MaximumRetryCount?: number }>,
): Promise<void> {
  await from.post(`/containers/${id}/update`, { RestartPolicy: policy });
}
