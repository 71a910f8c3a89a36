// The summaries that the `inspect` commands print.

import type { StringMap } from '../../shared/docker/api/common.ts';
import type { NetworkJson } from '../../shared/docker/api/engine.ts';
import type { MountJson, ResourcesJson } from '../../shared/docker/api/service-spec.ts';
import type { FileJson, NodeJson, ServiceJson } from '../../shared/docker/api/swarm.ts';
import { formatBinarySize } from '../../shared/docker/size.ts';
import { NANO_CPUS_PER_CPU } from '../../shared/docker/units.ts';
import { decodeText } from '../../shared/text/decode.ts';
import { printable } from '../../shared/text/text.ts';
import { modeText } from '../jobs/job-progress.ts';
import { managerStatusText, nodeStatusText, portTexts } from './rows.ts';

type Fields = Readonly<Record<string, string | readonly string[] | undefined>>;

/** Formats one value per line, and omits the fields that have none. */
function details(fields: Fields): string {
  const shown = Object.entries(fields).filter(([, value]) => value?.length);
  const width = Math.max(...shown.map(([name]) => name.length)) + 3;
  const lines = shown.flatMap(([name, value = []]) =>
    [value].flat().map((text, at) => (at === 0 ? `${name}:` : '').padEnd(width) + printable(text)),
  );
  return lines.map((line) => `${line.trimEnd()}\n`).join('');
}

const pairs = (labels: StringMap | null | undefined): string[] =>
  Object.entries(labels ?? {}).map(([key, value]) => `${key}=${value}`);

const joined = (separator: string, ...parts: readonly (string | 0 | false | undefined)[]): string =>
  parts.filter(Boolean).join(separator);

const resourcesText = ({ NanoCPUs, MemoryBytes }: ResourcesJson = {}): string =>
  joined(
    ', ',
    NanoCPUs && `${NanoCPUs / NANO_CPUS_PER_CPU} CPUs`,
    MemoryBytes && `${formatBinarySize(MemoryBytes, ' ')} of memory`,
  );

const mountText = ({ Type, Source, Target, ReadOnly }: MountJson): string =>
  joined(' ', Type, Source, `at ${Target}`, ReadOnly && '(read-only)');

/** Lists variables by name only, because their values are often passwords. */
export function serviceDetails(service: ServiceJson, networks: readonly NetworkJson[]): string {
  const { Spec, UpdateStatus, PreviousSpec } = service;
  const { ContainerSpec: container = {}, Resources, Placement, Networks } = Spec.TaskTemplate;
  const networkName = (id: string) => networks.find(({ Id }) => Id === id)?.Name ?? id;
  const words = [...(container.Command ?? []), ...(container.Args ?? [])];
  return details({
    Name: Spec.Name,
    ID: service.ID,
    Mode: modeText(service),
    Replicas: Spec.Mode.Replicated?.Replicas?.toString(),
    Image: container.Image,
    'Previous image': PreviousSpec?.TaskTemplate.ContainerSpec?.Image,
    Update: joined(': ', UpdateStatus?.State, UpdateStatus?.Message),
    Problem: joined('; ', service.AllocationError, service.MoveProblem),
    Command: words.map((word) => (/^[^\s"]+$/.test(word) ? word : JSON.stringify(word))).join(' '),
    Variables: container.Env?.map((pair) => pair.split('=', 1)[0]).join(', '),
    Ports: service.Endpoint?.Ports?.flatMap(portTexts),
    Networks: (Networks ?? Spec.Networks)?.map(({ Target }) => networkName(Target)),
    Mounts: container.Mounts?.map(mountText),
    Secrets: container.Secrets?.map(({ SecretName = '' }) => SecretName),
    Configs: container.Configs?.map(({ ConfigName = '' }) => ConfigName),
    Reservations: resourcesText(Resources?.Reservations),
    Limits: resourcesText(Resources?.Limits),
    Constraints: Placement?.Constraints,
    Labels: pairs(Spec.Labels),
  });
}

export function nodeDetails(node: NodeJson): string {
  const { Spec, Status, Description } = node;
  return details({
    Hostname: Description.Hostname,
    ID: node.ID,
    Address: Status.Addr,
    Status: joined(': ', nodeStatusText(node), Status.Message),
    Availability: Spec.Availability,
    Role: Spec.Role,
    'Manager status': managerStatusText(node),
    Version: Description.Engine?.EngineVersion,
    Platform: joined('/', Description.Platform?.OS, Description.Platform?.Architecture),
    Resources: resourcesText(Description.Resources),
    'CSI drivers': Description.CSIInfo?.map(({ PluginName }) => PluginName),
    Labels: pairs(Spec.Labels),
    'Engine labels': pairs(Description.Engine?.Labels),
  });
}

export function networkDetails(network: NetworkJson): string {
  const { Internal, Attachable, Ingress } = network;
  return details({
    Name: network.Name,
    ID: network.Id,
    Driver: network.Driver,
    Scope: network.Scope,
    Subnets: network.IPAM?.Config?.flatMap(({ Subnet }) => Subnet ?? []),
    Type: joined(', ', Internal && 'internal', Attachable && 'attachable', Ingress && 'ingress'),
    Options: pairs(network.Options),
    Labels: pairs(network.Labels),
  });
}

/** `users` are the names of the services that use the secret or config. */
export function fileDetails({ ID, CreatedAt, Spec }: FileJson, users: readonly string[]): string {
  return details({
    Name: Spec.Name,
    ID,
    Created: CreatedAt,
    Driver: Spec.Driver?.Name,
    'Used by': users.join(', ') || 'no service',
    Labels: pairs(Spec.Labels),
    Content: contentLines(Buffer.from(Spec.Data ?? '', 'base64')),
  });
}

function contentLines(data: Uint8Array): string | string[] {
  try {
    const text = decodeText(data);
    return text === '' ? [] : text.trimEnd().split('\n');
  } catch {
    return '(binary, or text that is not UTF-8)';
  }
}
