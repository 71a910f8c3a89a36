import type { ServiceSpecJson } from '../../shared/docker/api/service-spec.ts';
import { splitReference } from '../../shared/docker/reference.ts';
import { parseSize } from '../../shared/docker/size.ts';

/** Flags of `service create`. */
export type ServiceFlags = Readonly<{
  name: string | undefined;
  replicas: string | undefined;
  mode: string | undefined;
  maxConcurrent: string | undefined;
  network: readonly string[];
  publish: readonly string[];
  env: readonly string[];
  label: readonly string[];
  constraint: readonly string[];
  limitMemory: string | undefined;
  limitCpu: string | undefined;
}>;

/** Builds the body of `POST /services/create`. Throws an Error that names an invalid flag. */
export function serviceSpec(
  image: string,
  command: readonly string[],
  flags: ServiceFlags,
): object {
  const limits = {
    ...(flags.limitMemory === undefined ? {} : { MemoryBytes: bytesOf(flags.limitMemory) }),
    ...(flags.limitCpu === undefined
      ? {}
      : { NanoCPUs: Math.round(numberOf('--limit-cpu', flags.limitCpu) * 1e9) }),
  };
  return {
    ...(flags.name === undefined ? {} : { Name: flags.name }),
    Labels: Object.fromEntries(
      flags.label.map((entry) => [entry.split('=', 1)[0], entry.split('=').slice(1).join('=')]),
    ),
    TaskTemplate: {
      ContainerSpec: {
        Image: image,
        ...(command.length > 0 ? { Args: command } : {}),
        Env: flags.env,
      },
      Placement: { Constraints: flags.constraint },
      Resources: { Limits: limits },
      Networks: flags.network.map((Target) => ({ Target })),
    },
    Mode: modeOf(flags),
    EndpointSpec: { Ports: flags.publish.map(portOf) },
  };
}

function modeOf({ mode = 'replicated', replicas = '1', maxConcurrent }: ServiceFlags): object {
  if (maxConcurrent !== undefined && mode !== 'replicated-job') {
    throw new Error('--max-concurrent requires --mode replicated-job');
  }
  switch (mode) {
    case 'replicated':
      return { Replicated: { Replicas: numberOf('--replicas', replicas) } };
    case 'global':
      return { Global: {} };
    case 'replicated-job': {
      const TotalCompletions = numberOf('--replicas', replicas);
      const MaxConcurrent = numberOf('--max-concurrent', maxConcurrent ?? replicas);
      return { ReplicatedJob: { MaxConcurrent, TotalCompletions } };
    }
    case 'global-job':
      return { GlobalJob: {} };
    default:
      throw new Error(
        `invalid --mode "${mode}": expected replicated, global, replicated-job or global-job`,
      );
  }
}

/** Parses a `--publish` value such as `8080:80`, `8080:80/udp` or `80`. */
function portOf(text: string): object {
  const match = /^(?:(\d+):)?(\d+)(?:\/(tcp|udp|sctp))?$/.exec(text);
  if (match === null)
    throw new Error(`invalid --publish "${text}": expected PUBLISHED:TARGET[/tcp|udp]`);
  return {
    Protocol: match[3] ?? 'tcp',
    TargetPort: Number(match[2]),
    ...(match[1] === undefined ? {} : { PublishedPort: Number(match[1]) }),
    PublishMode: 'ingress',
  };
}

function bytesOf(text: string): number {
  const bytes = parseSize(text, Math.round);
  if (bytes !== undefined) return bytes;
  throw new Error(`invalid --limit-memory "${text}": use a size, for example 512m or 2GiB`);
}

function numberOf(flag: string, text: string): number {
  const value = Number(text);
  if (text.trim() === '' || !Number.isFinite(value) || value < 0)
    throw new Error(`invalid ${flag} "${text}": expected a number`);
  return value;
}

/** Returns the service mode with a new replica count. Throws for global services and global jobs. */
export function scaledMode(
  name: string,
  { Replicated, ReplicatedJob }: ServiceSpecJson['Mode'],
  count: number,
): ServiceSpecJson['Mode'] {
  if (ReplicatedJob) return { ReplicatedJob: { ...ReplicatedJob, TotalCompletions: count } };
  if (Replicated) return { Replicated: { Replicas: count } };
  throw new Error(
    `cannot scale global service ${name}: only replicated services and replicated jobs can be scaled`,
  );
}

/** Parses an argument of `service scale`, such as `web=5`. */
export function scalePair(text: string): { service: string; replicas: number } {
  const match = /^([^=]+)=(\d+)$/.exec(text);
  if (match?.[1] === undefined)
    throw new Error(`invalid argument "${text}": expected SERVICE=REPLICAS`);
  return { service: match[1], replicas: Number(match[2]) };
}

/** Returns the repository name for images built for a service, which is its current image without tag and digest. */
export function imageRepository({ TaskTemplate }: ServiceSpecJson): string {
  return splitReference(TaskTemplate.ContainerSpec?.Image ?? '').name;
}

export function withImage(spec: ServiceSpecJson, image: string): ServiceSpecJson {
  const { ContainerSpec } = spec.TaskTemplate;
  return {
    ...spec,
    TaskTemplate: { ...spec.TaskTemplate, ContainerSpec: { ...ContainerSpec, Image: image } },
  };
}
