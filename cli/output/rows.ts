import type { ContainerJson } from '../../shared/docker/api/container.ts';
import type { ImageJson, NetworkJson } from '../../shared/docker/api/engine.ts';
import type { PortJson } from '../../shared/docker/api/service-spec.ts';
import type { FileJson, NodeJson, ServiceJson, TaskJson } from '../../shared/docker/api/swarm.ts';
import { withoutDigest } from '../../shared/docker/reference.ts';
import { joinHostPort } from '../../shared/model/network/host-port.ts';
import { hostAddressesOf } from '../../shared/model/network/port-address.ts';
import { readinessWaitOf } from '../../shared/model/replica/diagnosis.ts';
import { isEnded } from '../../shared/model/replica/task.ts';
import { stepName } from '../../shared/model/service/one-off.ts';
import { taskJsonReason } from '../../shared/reasons/read.ts';
import { hasSchedule } from '../jobs/cron.ts';
import { modeText, replicasText } from '../jobs/job-progress.ts';
import { ageText } from '../terminal/table.ts';
import { hostnameOf } from './hostname.ts';

/** A table with headings and one row per object. */
export type Listing = Readonly<{
  headings: readonly string[];
  rows: readonly (readonly string[])[];
}>;

const short = (id: string) => id.replace(/^sha256:/, '').slice(0, 12);
const capital = (word: string) => word.charAt(0).toUpperCase() + word.slice(1);

export function nodeRows(nodes: readonly NodeJson[], ownId: string): Listing {
  return {
    headings: ['ID', 'HOSTNAME', 'ADDRESS', 'STATUS', 'AVAILABILITY', 'MANAGER STATUS', 'VERSION'],
    rows: [...nodes]
      .sort((a, b) => hostnameOf(a).localeCompare(hostnameOf(b)))
      .map((node) => [
        `${node.ID}${node.ID === ownId ? ' *' : ''}`,
        node.Description.Hostname ?? '',
        node.Status.Addr ?? '',
        nodeStatusText(node),
        capital(node.Spec.Availability),
        managerStatusText(node),
        node.Description.Engine?.EngineVersion ?? '',
      ]),
  };
}

export function nodeStatusText({ Status }: NodeJson): string {
  if (Status.DownRule === 'too-old') return 'Down (version too old)';
  return `${capital(Status.State)}${Status.DiskPressure ? ' (disk pressure)' : ''}${Status.Joining ? ' (joining)' : Status.OutwardOnly ? ' (outward only)' : ''}`;
}

export function managerStatusText({ ManagerStatus }: NodeJson): string {
  return ManagerStatus?.Leader ? 'Leader' : capital(ManagerStatus?.Reachability ?? '');
}

export function fileRows(objects: readonly FileJson[], nowMs: number): Listing {
  return {
    headings: ['ID', 'NAME', 'CREATED'],
    rows: objects
      .toSorted((a, b) => a.Spec.Name.localeCompare(b.Spec.Name, 'en'))
      .map(({ ID, Spec, CreatedAt = '' }) => [
        short(ID),
        Spec.Name,
        `${ageText(nowMs - Date.parse(CreatedAt))} ago`,
      ]),
  };
}

export function serviceRows(services: readonly ServiceJson[]): Listing {
  // Most clusters have no scheduled jobs, so show the NEXT RUN column only if there is one.
  const withRuns = services.some(hasSchedule);
  return {
    headings: [
      ...['ID', 'NAME', 'MODE', 'REPLICAS', 'IMAGE', 'PORTS'],
      ...(withRuns ? ['NEXT RUN'] : []),
    ],
    rows: services.map((service) => [
      short(service.ID),
      service.Spec.Name,
      modeText(service),
      replicasText(service),
      withoutDigest(service.Spec.TaskTemplate.ContainerSpec?.Image ?? ''),
      (service.Endpoint?.Ports ?? []).flatMap(portTexts).join(', '),
      ...(withRuns ? [service.JobStatus?.NextExecution ?? ''] : []),
    ]),
  };
}

export function portTexts({ Name, PublishedPort = 0, TargetPort, Protocol }: PortJson): string[] {
  const addresses = hostAddressesOf({ name: Name });
  return (addresses.length > 0 ? addresses : ['*']).map(
    (address) => `${joinHostPort(address, PublishedPort)}->${TargetPort}/${Protocol}`,
  );
}

/** Lists tasks by service and slot. The newest task of a slot comes first, followed by the slot's history. */
export function taskRows(
  tasks: readonly TaskJson[],
  nodes: readonly NodeJson[],
  services: readonly ServiceJson[],
  nowMs: number,
): Listing {
  const hostnames = new Map(nodes.map((node) => [node.ID, hostnameOf(node)]));
  const down = new Set(nodes.filter(({ Status }) => Status.State === 'down').map(({ ID }) => ID));
  const names = new Map(services.map(({ ID, Spec }) => [ID, Spec.Name]));
  const nameOf = ({ ServiceID = '' }: TaskJson) => names.get(ServiceID) ?? '';
  // With `start-first`, the old task changes its status last.
  const createdAtMs = ({ CreatedAt, Status }: TaskJson) =>
    Date.parse(CreatedAt ?? Status.Timestamp);
  const sorted = [...tasks].sort(
    (a, b) =>
      nameOf(a).localeCompare(nameOf(b), 'en') ||
      (a.Slot ?? 0) - (b.Slot ?? 0) ||
      createdAtMs(b) - createdAtMs(a),
  );
  let last = '';
  return {
    headings: ['ID', 'NAME', 'IMAGE', 'NODE', 'DESIRED STATE', 'CURRENT STATE', 'ERROR'],
    rows: sorted.map((task) => {
      const step = task.PreStartStep === undefined ? undefined : stepName(task.PreStartStep);
      const name = `${nameOf(task)}.${step ?? task.Slot ?? task.NodeID ?? ''}`;
      const shown = name === last ? ` \\_ ${name}` : name;
      last = name;
      return [
        short(task.ID),
        shown,
        withoutDigest(task.Spec.ContainerSpec?.Image ?? ''),
        hostnames.get(task.NodeID ?? '') ?? '',
        capital(task.DesiredState),
        currentState(task, down.has(task.NodeID ?? ''), nowMs),
        task.Status.Err || readinessText(task),
      ];
    }),
  };
}

function readinessText({ Status, DesiredState }: TaskJson): string {
  const wait = DesiredState === 'running' ? readinessWaitOf(taskJsonReason(Status)) : undefined;
  return wait === undefined ? '' : (Status.Message ?? '');
}

/** A task on a down node keeps the state that the node last reported, so its current state is unknown. */
function currentState({ Status }: TaskJson, isNodeDown: boolean, nowMs: number): string {
  if (isNodeDown && !isEnded(Status.State)) return 'Unknown (node down)';
  return `${capital(Status.State)} ${ageText(nowMs - Date.parse(Status.Timestamp))} ago`;
}

export function networkRows(networks: readonly NetworkJson[]): Listing {
  return {
    headings: ['NETWORK ID', 'NAME', 'DRIVER', 'SCOPE'],
    rows: networks.map(({ Id, Name, Driver, Scope }) => [short(Id), Name, Driver, Scope]),
  };
}

export function containerRows(containers: readonly ContainerJson[]): Listing {
  return {
    headings: ['CONTAINER ID', 'IMAGE', 'COMMAND', 'STATUS', 'NAMES'],
    rows: containers.map(({ Id, Image, Command, Status, Names }) => [
      short(Id),
      withoutDigest(Image),
      `"${Command.slice(0, 30)}"`,
      Status,
      Names.map((name) => name.replace(/^\//, '')).join(','),
    ]),
  };
}

export function imageRows(images: readonly ImageJson[]): Listing {
  return {
    headings: ['IMAGE', 'ID', 'SIZE'],
    rows: images.flatMap(({ Id, RepoTags, Size }) =>
      (RepoTags?.length ? RepoTags : ['<none>']).map((tag) => [
        tag,
        short(Id),
        `${(Size / 1e6).toFixed(1)}MB`,
      ]),
    ),
  };
}
