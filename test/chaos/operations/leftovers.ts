// Checks that a cluster has come to rest.
import type { ContainerJson } from '../../../shared/docker/api/container.ts';
import type { MaintenanceJson } from '../../../shared/docker/api/maintenance.ts';
import type { ReleaseJson } from '../../../shared/docker/api/release.ts';
import type { NodeJson, ServiceJson, TaskJson } from '../../../shared/docker/api/swarm.ts';
import type { VolumeLocationJson } from '../../../shared/docker/api/volume-location.ts';
import type { VolumeOverviewJson } from '../../../shared/docker/api/volume-overview.ts';
import { TASK_ID_LABEL } from '../../../shared/labels/names.ts';
import type { Admin } from './admin.ts';
import { FIRST_FILE, STACK, VOLUMES } from './stack.ts';

const ENDED = ['complete', 'shutdown', 'failed', 'rejected', 'orphaned'];

export type ClusterState = Readonly<{
  nodes: readonly NodeJson[];
  maintenance: MaintenanceJson;
  releases: readonly ReleaseJson[];
  services: readonly ServiceJson[];
  tasks: readonly TaskJson[];
  locations: readonly VolumeLocationJson[];
  volumes: VolumeOverviewJson;
  /** The running and paused containers of all hosts. */
  containers: readonly ContainerJson[];
}>;

export async function readState(admin: Admin, hosts: readonly string[]): Promise<ClusterState> {
  const lists = hosts.map((host) => admin.getFrom<ContainerJson[]>(host, '/containers/json'));
  const containers = (await Promise.all(lists)).flat();
  return {
    containers,
    nodes: await admin.getOnce('/nodes'),
    maintenance: await admin.getOnce('/cluster/maintenance'),
    releases: await admin.getOnce(`/stacks/${STACK}/releases`),
    services: await admin.getOnce('/services'),
    tasks: await admin.getOnce('/tasks'),
    locations: await admin.getOnce('/cluster/volume-locations'),
    volumes: await admin.getOnce('/cluster/volumes'),
  };
}

/** Returns a line for each unfinished operation, and for everything that is missing or should be gone. */
export function leftoversOf(
  state: ClusterState,
  expected: Readonly<{ nodes: number; managers: number }>,
): string[] {
  const { nodes, maintenance, releases, services, tasks, locations, volumes, containers } = state;
  const found = [...volumes.Warnings];
  const expect = (what: string, actual: unknown, wanted: unknown) => {
    if (actual !== wanted) found.push(`${what}: ${actual} instead of ${wanted}`);
  };
  expect('nodes', nodes.length, expected.nodes);
  const managers = nodes.filter(({ ManagerStatus }) => ManagerStatus?.Reachability === 'reachable');
  expect('reachable managers', managers.length, expected.managers);
  for (const { Description, Status, Spec } of nodes)
    expect(
      `node ${Description.Hostname}`,
      `${Status.State} and ${Spec.Availability}`,
      'ready and active',
    );
  if (isOpen(maintenance))
    found.push(`the ${maintenance.Plan?.Kind} is ${maintenance.Plan?.State}`);
  for (const { Number: number, State } of releases)
    if (State === 'deploying' || State === 'paused') found.push(`release ${number} is ${State}`);

  expect('services', services.length, Object.keys(FIRST_FILE.versions).length);
  const unfinished = tasks.filter(({ Status }) => !ENDED.includes(Status.State));
  for (const { ID, Spec, UpdateStatus } of services) {
    const own = unfinished.filter(({ ServiceID }) => ServiceID === ID);
    expect(`tasks of ${Spec.Name}`, own.length, Spec.Mode?.Replicated?.Replicas);
    if (['updating', 'rollback_started'].includes(UpdateStatus?.State ?? ''))
      found.push(`${Spec.Name} is still being updated: ${UpdateStatus?.Message}`);
  }
  for (const { ID, ServiceID, DesiredState, Status } of unfinished) {
    const service = services.find((one) => one.ID === ServiceID);
    if (service === undefined || Status.State !== 'running' || DesiredState !== 'running')
      found.push(
        `task ${ID} of ${service?.Spec.Name} is ${Status.State} with the desired state ${DesiredState}: ${Status.Err ?? Status.Message}`,
      );
  }
  expect('containers', containers.length, unfinished.length);
  for (const { Names, State, Labels } of containers) {
    if (!unfinished.some(({ ID }) => ID === Labels?.[TASK_ID_LABEL]))
      found.push(`container ${Names[0]} has no task`);
    expect(`container ${Names[0]}`, State, 'running');
  }

  for (const { Volume, Move, Waiting, LeftOn, PendingCleanups } of locations) {
    if (Move !== undefined) found.push(`the move of ${Volume} is ${Move.Phase}: ${Move.Problem}`);
    if (Waiting !== '') found.push(`${Volume}: ${Waiting}`);
    if (LeftOn.length > 0) found.push(`data of ${Volume} was left on ${LeftOn.join(', ')}`);
    if (PendingCleanups.length > 0)
      found.push(`an old copy of ${Volume} is not marked as outdated`);
  }
  for (const volume of VOLUMES) {
    const current = volumes.Volumes.filter(
      ({ Name, Copy }) => Name === volume && Copy === 'current',
    );
    expect(`current copies of ${volume}`, current.length, 1);
  }
  // A move keeps its source as an outdated copy on purpose.
  for (const { Name, Copy, Nodes } of volumes.Volumes) {
    if (Copy !== 'outdated' && !(Copy === 'current' && VOLUMES.includes(Name)))
      found.push(`volume ${Name} on ${Nodes[0]?.Hostname} is ${Copy ?? 'unused'}`);
  }
  return found;
}

/** Reports whether an upgrade or a reboot has neither completed nor been cancelled. */
export function isOpen({ Plan }: MaintenanceJson): boolean {
  return Plan !== undefined && !['completed', 'cancelled'].includes(Plan.State);
}
