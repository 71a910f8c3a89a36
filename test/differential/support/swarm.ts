/** Steps that the Swarm scenarios share. */

import { until } from '../../e2e/support/cluster.ts';
import type { Engine } from './engine.ts';

/** Lists that Docker builds from a map, or in the order in which its allocator works. */
export const UNORDERED = {
  '*.Plugins': '',
  '*.Env': '',
  '*.Networks': 'Aliases',
  '*.Endpoint.Ports': 'TargetPort',
  '*.NetworksAttachments': 'Network',
};

export const filters = (given: Record<string, readonly string[]>) =>
  `filters=${JSON.stringify(given)}`;

/** Waits until the allocator has handled the service, and records it with and without defaults. */
export async function observeService(
  engine: Engine,
  name: string,
  label: string,
  kind = 'service',
): Promise<void> {
  await until(`${name} to be allocated`, async () => {
    const { Spec, Endpoint, UpdateStatus } = (await engine.request(`GET /services/${name}`)).body;
    const { Mode, Ports = [] } = Spec.EndpointSpec ?? {};
    const isIngress = Ports.some((port: { PublishMode: string }) => port.PublishMode !== 'host');
    const networks = (Spec.TaskTemplate.Networks ?? []).length + (isIngress ? 1 : 0);
    return (
      (Endpoint.Ports ?? []).length === Ports.length &&
      (Endpoint.VirtualIPs ?? []).length === (Mode === 'dnsrr' ? 0 : networks) &&
      !/^(updating|rollback_started)$/.test(UpdateStatus?.State ?? '')
    );
  });
  // The CLI sends the ports of a range in random order.
  const options = { label, unordered: { '*.Ports': 'TargetPort', ...UNORDERED } };
  await engine.observe(kind, `GET /services/${name}`, options);
  await engine.observe(kind, `GET /services/${name}?insertDefaults=true`, options);
}

/** Waits until the service has exactly one task that should run or has completed, in `state`. Returns its id. */
export function taskIn(engine: Engine, service: string, state: string): Promise<string> {
  return until(`a ${state} task of ${service}`, async () => {
    const { body } = await engine.request(`GET /tasks?${filters({ service: [service] })}`);
    const tasks = body.filter(({ DesiredState }: { DesiredState: string }) =>
      state === 'running' ? DesiredState !== 'shutdown' : true,
    );
    return tasks.length === 1 && tasks[0].Status.State === state && tasks[0].ID;
  });
}

/** Runs a docker command that updates an object, again if a manager wrote to the object between its read and its write. */
export async function updateByCli(engine: Engine, args: readonly string[]) {
  return until('an update that is in sequence', async () => {
    const output = await engine.docker(args);
    return !output.stderr.includes('out of sequence') && output;
  });
}
