import type { ClusterVolumeBody } from '../../docker/api/cluster-volume.ts';
import type { StringMap } from '../../docker/api/common.ts';
import type { MountJson, ServiceSpecJson } from '../../docker/api/service-spec.ts';
import { STACK_LABEL } from '../../labels/names.ts';
import { REPLICATED_DRIVER, sourceOfGroup } from '../../model/volume/cluster-mounts.ts';
import { effectiveOptions } from '../../model/volume/volume-options.ts';
import { extraNames } from './aliases.ts';
import { ALL_COMPOSE, type MeaningOf } from './meaning.ts';
import { portsWithSeveralAddresses } from './read-ports.ts';
import { isOneShot } from './read-restart.ts';
import { readService } from './read-service.ts';
import { Entry, invalidValue, isFilled, isTree, type Tree } from './reader.ts';
import { onSingleNode } from './single-node.ts';
import type { StackContext } from './stack-context.ts';
import { unusedPools } from './unused-pools.ts';
import { checkValueSizes } from './value-size.ts';
import { clusterKindOf, readClusterSpec } from './x-cluster-spec.ts';

/** The body of `POST /networks/create`. */
export type NetworkBody = Readonly<{
  Name: string;
  Driver: string;
  Scope?: 'swarm';
  Attachable: boolean;
  Internal: boolean;
  EnableIPv6?: boolean;
  Labels: StringMap;
  Options: StringMap;
  IPAM?: Readonly<{
    Driver?: string;
    Options?: StringMap;
    Config: readonly Readonly<{
      Subnet?: string;
      IPRange?: string;
      Gateway?: string;
      AuxiliaryAddresses?: StringMap;
    }>[];
  }>;
}>;

/** A secret or config that the stack creates, as opposed to an external one. */
export type StackFile = Readonly<{
  kind: 'secret' | 'config';
  /** The key in the Compose file. */
  key: string;
  name: string;
  labels: StringMap;
  /** The template driver. With `golang`, placeholders in the content are expanded for each task. */
  template: string;
  /** The plugin that provides a secret. If it is set, the content is empty. */
  driver?: Readonly<{ Name: string; Options?: StringMap }>;
  /** The source of the content. */
  source: Readonly<{ kind: 'file' | 'environment' | 'content'; text: string; path: string }>;
}>;

export type Wait = 'started' | 'healthy' | 'completed';

/** A dependency: `service` is deployed once `on` has reached the state `until`. Names include the stack prefix. */
export type Need = Readonly<{
  service: string;
  on: string;
  until: Wait;
  /** If set, `service` is also deployed when `on` fails. */
  isOptional?: true;
}>;

export type Stack = Readonly<{
  services: readonly ServiceSpecJson[];
  /** The stack's non-external networks that at least one service uses. */
  networks: readonly NetworkBody[];
  files: readonly StackFile[];
  /** The stack's non-external cluster volumes that at least one service mounts, by name or by group. */
  volumes: readonly ClusterVolumeBody[];
  needs: readonly Need[];
  /** Services for which the file specifies no replica count. */
  uncounted: ReadonlySet<string>;
  /** Services with `restart: "no"`, which each deployment starts again if they have exited. */
  oneShots: ReadonlySet<string>;
}>;

/**
 * Converts a Compose file to Engine API objects. If `stack` is empty, service names
 * get no prefix, and services refer to the cluster's networks, volumes, secrets and configs directly by name. Throws
 * PlaceError.
 */
export function readStack(tree: Tree, stack: string, meaningOf: MeaningOf = ALL_COMPOSE): Stack {
  const file = new Entry(tree, '');
  const services = file.at('services').isGiven ? file.at('services').entries : [];
  if (services.length === 0) throw invalidValue('services', 'at least one service');
  for (const [, service] of services) checkValueSizes(service);
  const used = new Set<string>();
  const inCluster = (name: string) => (stack === '' ? name : `${stack}_${name}`);
  const needsBy = (read: typeof needsOf) =>
    services.flatMap(([name, service]) =>
      read(service, file).map(
        ([on, until]): Need => ({
          service: inCluster(name),
          on: inCluster(on),
          until,
          ...(isOptional(service, on) && { isOptional: true }),
        }),
      ),
    );
  const declared = needsBy(needsOf);
  checkCycles(declared, file);
  // `docker stack deploy` accepts `links` between services that form a cycle. In that case, links do not affect the
  // deployment order.
  const withImplied = [...declared, ...needsBy(impliedNeeds)];
  const needs = inCycles(withImplied).size === 0 ? withImplied : declared;
  const around = stackContext(file, stack, used, needs, meaningOf);
  const specs = services.map(([name, service]) => {
    if (/^[a-zA-Z0-9]([a-zA-Z0-9_.-]*[a-zA-Z0-9])?$/.test(name))
      return onSingleNode(
        readService(name, service, { ...around, meaning: meaningOf(name) }),
        file,
      );
    throw invalidValue(service.path, 'a name of letters, digits, "-", "_" and "."');
  });
  return {
    services: specs,
    networks: [...used].flatMap((key) => ownNetwork(file, key, stack) ?? []),
    files:
      stack === '' ? [] : [...filesOf(file, 'secret', stack), ...filesOf(file, 'config', stack)],
    volumes: stack === '' ? [] : ownClusterVolumes(file, stack, specs),
    needs,
    oneShots: new Set(
      services
        .filter(([name, each]) => isOneShot(each, meaningOf(name)))
        .map(([name]) => inCluster(name)),
    ),
    uncounted: new Set(
      services.filter(([, each]) => !hasCount(each)).map(([name]) => inCluster(name)),
    ),
  };
}

const hasCount = (service: Entry) =>
  service.at('scale').isGiven || service.at('deploy').at('replicas').isGiven;

const WAITS: Readonly<Record<string, Wait>> = {
  service_started: 'started',
  service_healthy: 'healthy',
  service_completed_successfully: 'completed',
};

function isOptional(service: Entry, dependency: string): boolean {
  const given = service.at('depends_on');
  const required = isTree(given.value) ? given.at(dependency).at('required') : undefined;
  return required?.isGiven === true && !required.flag;
}

function needsOf(service: Entry, file: Entry): readonly (readonly [string, Wait])[] {
  const given = service.at('depends_on');
  if (!given.isGiven) return [];
  const all: readonly (readonly [string, Entry | undefined])[] = Array.isArray(given.value)
    ? given.list.map((each) => [each.text, undefined])
    : given.entries;
  return all.flatMap(([name, options]) => {
    if (!file.at('services').at(name).isGiven) {
      if (options?.at('required').isGiven && !options.at('required').flag) return [];
      throw invalidValue(
        options?.path ?? given.path,
        `a service defined in the file: "${name}" is not defined`,
      );
    }
    const condition = options?.at('condition');
    return [[name, WAITS[condition?.isGiven ? condition.text : ''] ?? 'started'] as const];
  });
}

/**
 * Returns the dependencies that `docker compose` derives from references to other services, except those that
 * `depends_on` already lists.
 */
function impliedNeeds(service: Entry, file: Entry): readonly (readonly [string, Wait])[] {
  const strings = (key: string) =>
    [service.at(key).value].flat().filter((value) => typeof value === 'string');
  const names = [
    ...['links', 'volumes_from'].flatMap(strings).map((text) => text.split(':')[0] ?? ''),
    ...['network_mode', 'ipc', 'pid']
      .flatMap(strings)
      .flatMap((text) => /^service:(.+)/.exec(text)?.[1] ?? []),
  ];
  const declared = needsOf(service, file).map(([name]) => name);
  return [...new Set(names)]
    .filter((name) => file.at('services').at(name).isGiven && !declared.includes(name))
    .map((name) => [name, 'started']);
}

/** Returns the services that are part of a dependency cycle or depend on one. */
function inCycles(needs: readonly Need[]): ReadonlySet<string> {
  const open = new Set(needs.map(({ service }) => service));
  const isFree = (name: string) =>
    needs.every(({ service, on }) => service !== name || !open.has(on));
  for (let free = [...open].filter(isFree); free.length > 0; free = [...open].filter(isFree)) {
    for (const name of free) open.delete(name);
  }
  return open;
}

function checkCycles(needs: readonly Need[], file: Entry): void {
  const open = inCycles(needs);
  if (open.size > 0) {
    throw invalidValue(
      file.at('services').path,
      `services without circular dependencies: depends_on forms a cycle among ${[...open].join(', ')}`,
    );
  }
}

function stackContext(
  file: Entry,
  stack: string,
  used: Set<string>,
  needs: readonly Need[],
  meaningOf: MeaningOf,
): Omit<StackContext, 'meaning'> {
  const awaited = Map.groupBy(needs, ({ on }) => on);
  return {
    stack,
    hasSeveralAddresses: portsWithSeveralAddresses(file.at('services')),
    hasService: (key) => file.at('services').entries.some(([name]) => name === key),
    secretName: (key) => secretName(file, key, stack),
    waitsFor: (name) =>
      awaited.get(stack === '' ? name : `${stack}_${name}`)?.map(({ until }) => until) ?? [],
    extraNames: (name) =>
      meaningOf(name) !== 'swarm' ? extraNames(name, file.at('services')) : [],
    nameOf: (kind, entry) => {
      const key = entry.text;
      if (stack === '') return key;
      const declared = file.at(kind);
      const isDeclared = isTree(declared.value) && Object.hasOwn(declared.value, key);
      if (kind === 'networks') used.add(key);
      if (!isDeclared && !(kind === 'networks' && key === 'default')) {
        throw invalidValue(
          entry.path,
          `one of the file's ${kind}: ${JSON.stringify(key)} is not declared under "${kind}"`,
        );
      }
      return nameOf(declared.at(key), key, stack);
    },
    volume: (key) => (stack === '' ? undefined : volumeOptions(file.at('volumes').at(key), stack)),
    volumes: file.at('volumes'),
    isCsiVolume: (key) => stack !== '' && clusterKindOf(file.at('volumes').at(key)) === 'csi',
  };
}

const isExternal = (options: Entry) => {
  const external = options.isGiven ? options.at('external') : options;
  return external.isGiven && (isTree(external.value) || external.flag);
};

function nameOf(options: Entry, key: string, stack: string): string {
  if (options.isGiven && options.at('name').isGiven) return options.at('name').text;
  if (!isExternal(options)) return `${stack}_${key}`;
  const external = options.at('external');
  return isTree(external.value) && external.at('name').isGiven ? external.at('name').text : key;
}

function secretName(file: Entry, key: string, stack: string): string {
  const secret = file.at('secrets').at(key);
  return stack !== '' && secret.isGiven ? nameOf(secret, key, stack) : key;
}

const labelsOf = (options: Entry, stack: string): StringMap => ({
  ...(options.at('labels').isGiven && options.at('labels').words),
  [STACK_LABEL]: stack,
});

function volumeOptions(options: Entry, stack: string): MountJson['VolumeOptions'] {
  if (isExternal(options)) return undefined;
  // The size and the labels are not part of the mount, so that expanding a volume does not replace its tasks.
  if (clusterKindOf(options) === 'replicated') return { DriverConfig: { Name: REPLICATED_DRIVER } };
  const named = options.at('driver').as('Name', ({ text }) => text);
  const given = options.at('driver_opts').isGiven ? options.at('driver_opts').words : undefined;
  const Options = given && (named.Name ?? 'local') === 'local' ? effectiveOptions(given) : given;
  const isDropped = isFilled(given ?? {}) && !isFilled(Options ?? {});
  const driver = { ...named, ...(Options && !isDropped && { Options }) };
  return {
    Labels: labelsOf(options, stack),
    ...(Object.keys(driver).length > 0 && { DriverConfig: driver }),
  };
}

function ownClusterVolumes(
  file: Entry,
  stack: string,
  services: readonly ServiceSpecJson[],
): ClusterVolumeBody[] {
  const mounts = services.flatMap(({ TaskTemplate }) => TaskTemplate.ContainerSpec?.Mounts ?? []);
  const declared = file.at('volumes').isGiven ? file.at('volumes').entries : [];
  return declared.flatMap(([key, options]) => {
    const Name = nameOf(options, key, stack);
    const hasClusterMount = mounts.some(
      ({ Type, Source }) => Type === 'cluster' && Source === Name,
    );
    const isCluster =
      clusterKindOf(options) !== undefined || (hasClusterMount && options.at('driver').isGiven);
    if (!isCluster || isExternal(options)) return [];
    const ClusterVolumeSpec = readClusterSpec(options, (secret) => secretName(file, secret, stack));
    const sources = [Name, sourceOfGroup(ClusterVolumeSpec.Group ?? '')];
    if (!mounts.some(({ Source = '' }) => sources.includes(Source))) return [];
    return {
      Name,
      Driver: options.at('driver').text,
      DriverOpts: options.at('driver_opts').isGiven ? options.at('driver_opts').words : {},
      Labels: labelsOf(options, stack),
      ClusterVolumeSpec,
    };
  });
}

/** Returns the create request for one of the stack's networks, or undefined if the network is external. */
function ownNetwork(file: Entry, key: string, stack: string): NetworkBody | undefined {
  const options = file.at('networks').at(key);
  if (isExternal(options)) return undefined;
  const at = (name: string) => options.at(name);
  const driver = at('driver').isGiven ? at('driver').text : 'overlay';
  const pools = at('ipam').at('config');
  const unused = unusedPools(options).map(({ path }) => path);
  return {
    Name: nameOf(options, key, stack),
    Driver: driver === 'bridge' ? 'overlay' : driver,
    ...(['macvlan', 'ipvlan'].includes(driver) && { Scope: 'swarm' }),
    Attachable: at('attachable').isGiven && at('attachable').flag,
    Internal: at('internal').isGiven && at('internal').flag,
    ...(at('enable_ipv6').isGiven && at('enable_ipv6').flag && { EnableIPv6: true }),
    Labels: labelsOf(options, stack),
    Options: at('driver_opts').isGiven ? at('driver_opts').words : {},
    ...at('ipam').as('IPAM', (ipam) => ({
      ...ipam.at('driver').as('Driver', ({ text }) => text),
      ...ipam.at('options').as('Options', ({ words }) => words),
      Config: pools.isGiven
        ? pools.list.filter(({ path }) => !unused.includes(path)).map(pool)
        : [],
    })),
  };
}

function pool(entry: Entry) {
  return {
    ...entry.at('subnet').as('Subnet', ({ text }) => text),
    ...entry.at('ip_range').as('IPRange', ({ text }) => text),
    ...entry.at('gateway').as('Gateway', ({ text }) => text),
    ...entry.at('aux_addresses').as('AuxiliaryAddresses', ({ words }) => words),
  };
}

function filesOf(file: Entry, kind: StackFile['kind'], stack: string): readonly StackFile[] {
  const part = file.at(`${kind}s`);
  const all = part.isGiven ? part.entries : [];
  return all
    .filter(([, options]) => !isExternal(options))
    .map(([key, options]) => {
      const driver = options.isGiven ? options.at('driver') : options;
      const sources = (['file', 'environment', 'content', 'driver'] as const).filter(
        (each) => options.isGiven && options.at(each).isGiven,
      );
      const [source] = sources;
      if (source === undefined || sources.length > 1) {
        throw invalidValue(
          options.path,
          `one of file, environment, content, ${kind === 'secret' ? 'driver, ' : ''}or "external: true"`,
        );
      }
      const { text, path } = options.at(source);
      const template = options.at('template_driver');
      return {
        kind,
        key,
        name: nameOf(options, key, stack),
        labels: labelsOf(options, stack),
        template: template.isGiven ? template.text : '',
        source:
          source === 'driver' ? { kind: 'content', text: '', path } : { kind: source, text, path },
        ...driver.as('driver', () => ({
          Name: text,
          ...options.at('driver_opts').as('Options', ({ words }) => words),
        })),
      };
    });
}
