import type { ContainerInspectJson, EndpointJson } from '../../shared/docker/api/container.ts';
import type { ServiceSpecJson } from '../../shared/docker/api/service-spec.ts';
import { canonical } from './canonical.ts';
import { shortLink } from './convert-container.ts';
import { cleanTarget } from './convert-mounts.ts';

/** Lists whose order matters. In other lists, the daemon may reorder entries and add its defaults. */
const ORDERED = ['Cmd', 'Entrypoint', 'Test', 'Command', 'Args'];
/** Fields in which zero is a meaningful value. In other fields, an empty value selects the daemon's default. */
const ZERO_IS_A_VALUE = ['StopTimeout', 'MemorySwappiness', 'Replicas', 'StopGracePeriod'];
/** Objects that act as sets. Only their keys matter, and their values are empty. */
const SETS = ['ExposedPorts', 'Mode'];

/**
 * Returns the paths of the settings in `expected` that are missing or different in `actual`. The values are omitted,
 * because they can be secret.
 */
export function missingSettings(expected: unknown, actual: unknown, path = ''): string[] {
  const field = path.slice(path.lastIndexOf('.') + 1);
  if (Array.isArray(expected)) {
    const list: readonly unknown[] = Array.isArray(actual) ? actual : [];
    if (ORDERED.includes(field)) return canonical(expected) === canonical(list) ? [] : [path];
    return expected.flatMap((entry, index) =>
      list.some((other) => missingSettings(entry, other).length === 0) ? [] : [`${path}[${index}]`],
    );
  }
  if (typeof expected === 'object' && expected !== null) {
    const fields = new Map(Object.entries(typeof actual === 'object' ? (actual ?? {}) : {}));
    return Object.entries(expected).flatMap(([key, value]) => {
      const below = path === '' ? key : `${path}.${key}`;
      if (SETS.includes(field) && !fields.has(key)) return [below];
      return missingSettings(value, fields.get(key), below);
    });
  }
  if (expected === 0 && ZERO_IS_A_VALUE.includes(field)) return actual ? [path] : [];
  return !expected || expected === actual ? [] : [path];
}

/** The body of `POST /containers/create`. */
export type ContainerBody = ContainerInspectJson['Config'] &
  Readonly<{
    HostConfig: ContainerInspectJson['HostConfig'];
    NetworkingConfig: Readonly<{ EndpointsConfig: Readonly<Record<string, EndpointJson>> }>;
  }>;

/**
 * Returns the settings in which a new container differs from the original. `body` holds the original's settings, with the names
 * and addresses that the plan changed. The command and the mounts are also compared with the values that Docker resolved.
 */
export function containerDifferences(
  original: ContainerInspectJson,
  body: ContainerBody,
  successor: ContainerInspectJson,
): string[] {
  const { HostConfig, NetworkingConfig, ...Config } = body;
  const expected = {
    // The entrypoint is compared below, and the image by the caller. `ArgsEscaped` and `OnBuild` have no effect on
    // Linux.
    Config: { ...Config, Entrypoint: null, Image: '', ArgsEscaped: false, OnBuild: null },
    HostConfig: comparable(HostConfig),
    Networks: NetworkingConfig.EndpointsConfig,
  };
  const actual = {
    Config: successor.Config,
    HostConfig: comparable(successor.HostConfig),
    Networks: successor.NetworkSettings.Networks,
  };
  const command = ({ Path, Args }: ContainerInspectJson) => canonical([Path, ...(Args ?? [])]);
  const [before, after] = [mountsOf(original), mountsOf(successor)];
  const networks = Object.keys(expected.Networks).filter((name) => !actual.Networks?.[name]);
  return [
    ...missingSettings(expected, actual),
    ...(command(original) === command(successor) ? [] : ['the command']),
    ...networks.map((name) => `the network ${name}`),
    ...[...new Set([...before.keys(), ...after.keys()])]
      .filter((target) => before.get(target) !== after.get(target))
      .map((target) => `the mount at ${target}`),
  ];
}

/**
 * Returns the settings in which a new service differs from `expected`. `networkNames` maps the IDs of the new networks
 * to their names.
 */
export function serviceDifferences(
  expected: ServiceSpecJson,
  actual: ServiceSpecJson,
  networkNames: ReadonlyMap<string, string>,
): string[] {
  const comparableSpec = ({ TaskTemplate: task, ...spec }: ServiceSpecJson) => ({
    ...spec,
    TaskTemplate: {
      ...task,
      Runtime: '', // Ignore the runtime, because only services with the `container` runtime are migrated.
      Networks: task.Networks?.map((one) => ({
        ...one,
        Target: networkNames.get(one.Target) ?? one.Target,
      })),
    },
  });
  // The manager may add a tag and a digest to the image.
  const [image = '', resolved = ''] = [expected, actual].map(
    ({ TaskTemplate }) => TaskTemplate.ContainerSpec?.Image,
  );
  const isResolved = ['@', ':latest'].some((suffix) => resolved.startsWith(image + suffix));
  return missingSettings(comparableSpec(expected), comparableSpec(actual)).filter(
    (path) => !(isResolved && path === 'TaskTemplate.ContainerSpec.Image'),
  );
}

/** Normalizes the values that a daemon may report in a different form than they were requested in. */
function comparable(host: ContainerInspectJson['HostConfig']) {
  const mode = (value = '') => (value.startsWith('container:') ? 'container' : value);
  const capabilities = (names?: readonly string[] | null) =>
    names?.map((name) => name.toUpperCase().replace(/^CAP_/, ''));
  const positive = (value?: number | null) => (value && value < 0 ? null : value);
  return {
    ...host,
    NetworkMode: mode(host.NetworkMode),
    PidMode: mode(host.PidMode),
    IpcMode: mode(host.IpcMode),
    CapAdd: capabilities(host.CapAdd),
    CapDrop: capabilities(host.CapDrop),
    Links: host.Links?.map(shortLink),
    PidsLimit: positive(host.PidsLimit),
    MemorySwappiness: positive(host.MemorySwappiness),
  };
}

/** Describes the volumes and bind mounts of a container, by target. */
function mountsOf({ Mounts, HostConfig }: ContainerInspectJson): ReadonlyMap<string, string> {
  const hidden = Object.keys(HostConfig.Tmpfs ?? {}).map(cleanTarget);
  return new Map(
    (Mounts ?? [])
      .filter(
        ({ Type, Destination }) => /^(volume|bind)$/.test(Type) && !hidden.includes(Destination),
      )
      .map(({ Type, Name, Source, Destination, RW = true }) => [
        Destination,
        `${Type === 'volume' ? Name : cleanTarget(Source)} ${RW ? 'rw' : 'ro'}`,
      ]),
  );
}
