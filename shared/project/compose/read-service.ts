import type {
  ContainerSpecJson,
  FileReferenceJson,
  ResourcesJson,
  ServiceSpecJson,
  UpdateConfigJson,
} from '../../docker/api/service-spec.ts';
import { withTag } from '../../docker/reference.ts';
import { messageOf } from '../../errors.ts';
import {
  AUTOMATIC_OOM_SCORE_LABEL,
  CPU_SHARES_LABEL,
  CRON_SCHEDULE_LABEL,
  STACK_IMAGE_LABEL,
  STACK_LABEL,
} from '../../labels/names.ts';
import { withSourceHosts } from '../../model/autoscale/source-references.ts';
import { INTERFACE_OPTION } from '../../model/network/endpoint-options.ts';
import { withSourceSecrets } from '../../model/secret/versions.ts';
import { hasHealthcheck, isServer } from '../../model/service/lifecycle.ts';
import { inDockerOrder } from '../../model/service/list-order.ts';
import { capabilities } from './capabilities.ts';
import { readOptionLabels } from './container-options.ts';
import { withReservedGpus } from './gpus.ts';
import { readNetworkMode } from './network-mode.ts';
import { readPreStart } from './pre-start.ts';
import { readPrivileges, readSwap } from './privileges.ts';
import { readMounts } from './read-mounts.ts';
import { readPorts } from './read-ports.ts';
import { preStopLabels, readCommand, readEnvironment } from './read-process.ts';
import { isOneShot, lifecycleLabels, readRestart } from './read-restart.ts';
import { Entry, filled, invalidValue, isFilled, PlaceError } from './reader.ts';
import type { StackContext } from './stack-context.ts';
import { readCopies } from './x-copies.ts';
import { httpLabels } from './x-http.ts';
import { labelsOfService } from './x-labels.ts';
import { readSharedMounts } from './x-shared.ts';

/** Converts one service of a Compose file to the body of `POST /services/create`. */
export function readService(name: string, service: Entry, around: StackContext): ServiceSpecJson {
  const { stack, meaning } = around;
  const ofStack = stack === '' ? {} : { [STACK_LABEL]: stack };
  const deploy = service.at('deploy');
  const image = service.at('image');
  if (!image.isGiven) throw invalidValue(image.path, 'an image name');
  const serviceName = (key: string) =>
    stack !== '' && around.hasService(key) ? `${stack}_${key}` : key;
  const own = withSourceHosts(
    withSourceSecrets(ownLabels(service), around.secretName),
    serviceName,
  );
  const waits = around.waitsFor(name);
  const isAwaited = waits.includes('completed');
  const mode = modeOf(service, isAwaited || CRON_SCHEDULE_LABEL in own);
  const isJob = 'ReplicatedJob' in mode || 'GlobalJob' in mode;
  const limits = {
    ...(meaning !== 'swarm' && cpuQuota(service)),
    ...service.at('cpus').as('NanoCPUs', nanoCpus),
    ...service.at('mem_limit').as('MemoryBytes', ({ bytes }) => bytes),
    ...service.at('pids_limit').as('Pids', ({ number }) => Math.max(number, 0)),
    ...resources(deploy.at('resources').at('limits')),
  };
  const swap = readSwap(service, limits.MemoryBytes);
  const reservations = {
    ...service.at('mem_reservation').as('MemoryBytes', ({ bytes }) => bytes),
    ...withReservedGpus(resources(deploy.at('resources').at('reservations')), service, around),
  };
  const ContainerSpec = container(service, ofStack, around);
  const canFinish = !isJob && !isServer(hasHealthcheck(ContainerSpec), waits);
  return {
    Name: stack === '' ? name : `${stack}_${name}`,
    Labels: {
      ...preStopLabels(service, meaning),
      ...priorityLabels(service),
      ...(meaning === 'compose' && stack !== '' && lifecycleLabels(service, canFinish)),
      ...(deploy.at('labels').isGiven && deploy.at('labels').words),
      ...own,
      ...readSharedMounts(service, around.volumes),
      ...readCopies(service, around.volumes),
      ...httpLabels(service, {
        secret: (key) => around.nameOf('secrets', key),
        service: serviceName,
      }),
      ...ofStack,
      ...(stack !== '' && { [STACK_IMAGE_LABEL]: image.text }),
    },
    Mode: mode,
    TaskTemplate: {
      ContainerSpec,
      // In a stack, send `Resources` even if it is empty. Otherwise the next `docker stack deploy` would replace all
      // tasks.
      ...((stack !== '' || [limits, reservations, swap].some(isFilled)) && {
        Resources: {
          ...(isFilled(limits) && { Limits: limits }),
          ...(isFilled(reservations) && { Reservations: reservations }),
          ...swap,
        },
      }),
      ...readRestart(service, { meaning, isJob, isAwaited }),
      ...placement(service, stack !== ''),
      ...service.at('logging').as('LogDriver', (entry) => ({
        ...entry.at('driver').as('Name', ({ text }) => text),
        ...entry.at('options').as('Options', (options) => options.words),
      })),
      Networks: readNetworkMode(service, around) ?? networks(name, service.at('networks'), around),
    },
    // An update pauses by default when a new task exits, which is what a one-shot service is meant to do.
    ...(!isJob &&
      isOneShot(service, meaning) && {
        UpdateConfig: { Parallelism: 1, FailureAction: 'continue' },
      }),
    ...(!isJob && deploy.at('update_config').as('UpdateConfig', update)),
    ...(!isJob && deploy.at('rollback_config').as('RollbackConfig', update)),
    EndpointSpec: sparse({
      ...deploy.at('endpoint_mode').as('Mode', ({ text }) => text),
      ...service.at('ports').as('Ports', () => readPorts(service, around)),
    }),
    ...readPreStart(service, meaning),
  };
}

/** Removes fields with empty values, except those in `kept`. Managers do not store such fields either. */
function sparse<T extends object>(fields: T, ...kept: readonly (keyof T)[]): T {
  const isSet = (value: unknown) =>
    typeof value === 'object' && value !== null ? isFilled(value) : Boolean(value);
  return Object.fromEntries(
    Object.entries(fields).filter(([key, value]) => kept.includes(key as keyof T) || isSet(value)),
  ) as T;
}

const nanoCpus = ({ number }: Entry) => Math.round(number * 1e9);

/** The default length of a CPU scheduling period. */
const CPU_PERIOD_US = 100_000;

/** Converts `cpu_quota` and `cpu_period` to a CPU limit. */
function cpuQuota(service: Entry): ResourcesJson {
  const [quota = 0, period = 0] = ['cpu_quota', 'cpu_period'].map((key) =>
    service.at(key).isGiven ? service.at(key).number : 0,
  );
  return quota > 0 ? { NanoCPUs: Math.round((quota / (period || CPU_PERIOD_US)) * 1e9) } : {};
}

/** The spec cannot distinguish an OOM score of 0 from none. */
function priorityLabels(service: Entry): Readonly<Record<string, string>> {
  const [shares, score] = [service.at('cpu_shares'), service.at('oom_score_adj')];
  return {
    ...(shares.isGiven && shares.count > 0 && { [CPU_SHARES_LABEL]: String(shares.count) }),
    ...(score.isGiven && score.number === 0 && { [AUTOMATIC_OOM_SCORE_LABEL]: 'false' }),
  };
}

function ownLabels(service: Entry): Readonly<Record<string, string>> {
  try {
    return labelsOfService(service.value);
  } catch (error) {
    throw error instanceof PlaceError ? error : new PlaceError(service.path, messageOf(error));
  }
}

function placement(service: Entry, isAlways: boolean) {
  const given = service.at('deploy').at('placement');
  const constraints = [
    ...(given.at('constraints').isGiven ? given.at('constraints').texts : []),
    ...platform(service.at('platform')),
  ];
  const fields = {
    ...(constraints.length > 0 && { Constraints: constraints }),
    ...given
      .at('preferences')
      .as('Preferences', ({ list }) =>
        list.map((each) => ({ Spread: { SpreadDescriptor: each.at('spread').text } })),
      ),
    ...given.at('max_replicas_per_node').as('MaxReplicas', ({ count }) => count),
  };
  const filled = sparse(fields);
  return isAlways || isFilled(filled) ? { Placement: filled } : {};
}

/** Maps platform architecture names to the names that nodes report. */
const PROCESSORS: Readonly<Record<string, string>> = { amd64: 'x86_64', arm64: 'aarch64' };

/** Converts a platform such as `linux/amd64` to placement constraints. */
function platform(entry: Entry): readonly string[] {
  if (!entry.isGiven) return [];
  const [os = '', processor] = entry.text.split('/');
  return [
    `node.platform.os==${os}`,
    ...(processor ? [`node.platform.arch==${PROCESSORS[processor] ?? processor}`] : []),
  ];
}

/**
 * Returns the service mode. `isRun` is set if the service has a schedule or other services wait for it to complete. The
 * mode then defaults to `replicated-job`.
 */
function modeOf(service: Entry, isRun: boolean): NonNullable<ServiceSpecJson['Mode']> {
  const deploy = service.at('deploy');
  const mode = deploy.at('mode');
  const given = deploy.at('replicas').isGiven ? deploy.at('replicas') : service.at('scale');
  const replicas = given.isGiven ? given.count : 1;
  const modeName = mode.isGiven ? mode.text : isRun ? 'replicated-job' : 'replicated';
  if (given.isGiven && modeName.startsWith('global')) {
    throw invalidValue(
      given.path,
      `no replica count: mode ${modeName} runs one task on each node`,
      given.value,
    );
  }
  switch (modeName) {
    case 'replicated':
      return { Replicated: { Replicas: replicas } };
    case 'global':
      return { Global: {} };
    case 'replicated-job':
      return { ReplicatedJob: { MaxConcurrent: replicas, TotalCompletions: replicas } };
    case 'global-job':
      return { GlobalJob: {} };
    default:
      throw invalidValue(mode.path, 'replicated, global, replicated-job or global-job', mode.value);
  }
}

function container(
  service: Entry,
  ofStack: Readonly<Record<string, string>>,
  around: StackContext,
): ContainerSpecJson {
  const at = (key: string) => service.at(key);
  const dns = {
    ...at('dns').as('Nameservers', ({ texts }) => texts),
    ...at('dns_search').as('Search', ({ texts }) => texts),
    ...at('dns_opt').as('Options', ({ texts }) => texts),
  };
  const labels = {
    ...(at('labels').isGiven && at('labels').words),
    ...readOptionLabels(service, around),
    ...ofStack,
  };
  const mounts = readMounts(service, around);
  const spec: ContainerSpecJson = sparse(
    {
      Image: around.stack === '' ? at('image').text : withTag(at('image').text),
      ...(Object.keys(labels).length > 0 && { Labels: labels }),
      ...readCommand(service, around.meaning),
      ...at('hostname').as('Hostname', ({ text }) => text),
      ...at('environment').as('Env', (entry) => readEnvironment(entry, around.meaning)),
      ...at('working_dir').as('Dir', ({ text }) => text),
      ...at('user').as('User', ({ text }) => text),
      ...at('stop_signal').as('StopSignal', ({ text }) => text),
      ...at('stop_grace_period').as('StopGracePeriod', ({ durationNs }) => durationNs),
      ...at('tty').as('TTY', ({ flag }) => flag),
      ...at('stdin_open').as('OpenStdin', ({ flag }) => flag),
      ...at('read_only').as('ReadOnly', ({ flag }) => flag),
      ...at('init').as('Init', ({ flag }) => flag),
      ...at('extra_hosts').as('Hosts', (entry) =>
        hostsOf(entry).map(([name, address]) => `${address} ${name}`),
      ),
      ...(Object.keys(dns).length > 0 && { DNSConfig: dns }),
      ...at('sysctls').as('Sysctls', (entry) => entry.words),
      ...capabilities(
        at('cap_add').isGiven ? at('cap_add').texts : [],
        at('cap_drop').isGiven ? at('cap_drop').texts : [],
      ),
      ...at('ulimits').as('Ulimits', ulimitsOf),
      ...at('oom_score_adj').as('OomScoreAdj', ({ number }) => number),
      ...(around.stack !== '' && { Privileges: { NoNewPrivileges: false } }),
      ...at('security_opt').as('Privileges', ({ texts }) => readPrivileges(texts)),
      ...at('group_add').as('Groups', ({ texts }) => texts),
      ...at('healthcheck').as('Healthcheck', healthcheck),
      ...(mounts.length > 0 && { Mounts: mounts }),
      ...at('secrets').as('Secrets', ({ list }) =>
        list.map((each) => file('secrets', 'SecretName', each, around)),
      ),
      ...at('configs').as('Configs', ({ list }) =>
        list.map((each) => file('configs', 'ConfigName', each, around)),
      ),
    },
    'Init',
    'StopGracePeriod',
    'Privileges',
  );
  return inDockerOrder(spec);
}

/** Gives the entries of a mapping, which have no order, the order that docker gives them. */
const compare = (a = '', b = '') => (a < b ? -1 : a > b ? 1 : 0);

/** Returns the names and addresses of `extra_hosts`. An entry can have several addresses, separated by commas. */
export function hostsOf(entry: Entry): readonly (readonly [name: string, address: string])[] {
  const lines: readonly (readonly [string, string])[] = Array.isArray(entry.value)
    ? entry.texts.map((text) => {
        const at = text.search(/[:=]/);
        if (at < 1) throw invalidValue(entry.path, 'NAME:ADDRESS', text);
        return [text.slice(0, at), text.slice(at + 1)] as const;
      })
    : entry.entries
        .flatMap(([name, each]) => each.texts.map((address) => [name, address] as const))
        .sort(([a], [b]) => compare(a, b));
  return lines.flatMap(([name, addresses]) =>
    addresses.split(',').map((address) => [name, address.replace(/^\[(.*)\]$/, '$1')] as const),
  );
}

export function ulimitsOf({ entries }: Entry): ReturnType<typeof ulimit>[] {
  return entries.map(ulimit);
}

function ulimit([name, entry]: readonly [string, Entry]) {
  const isPair = typeof entry.value === 'object';
  return {
    Name: name,
    Soft: isPair ? entry.at('soft').number : entry.number,
    Hard: isPair ? entry.at('hard').number : entry.number,
  };
}

function healthcheck(entry: Entry): NonNullable<ContainerSpecJson['Healthcheck']> {
  if (entry.at('disable').isGiven && entry.at('disable').flag) return { Test: ['NONE'] };
  const test = (each: Entry) =>
    typeof each.value === 'string' ? ['CMD-SHELL', each.value] : each.texts;
  return sparse({
    ...entry.at('test').as('Test', test),
    ...entry.at('interval').as('Interval', ({ durationNs }) => durationNs),
    ...entry.at('timeout').as('Timeout', ({ durationNs }) => durationNs),
    ...entry.at('start_period').as('StartPeriod', ({ durationNs }) => durationNs),
    ...entry.at('start_interval').as('StartInterval', ({ durationNs }) => durationNs),
    ...entry.at('retries').as('Retries', ({ count }) => count),
  });
}

function file(
  kind: 'secrets' | 'configs',
  field: 'SecretName' | 'ConfigName',
  entry: Entry,
  around: StackContext,
): FileReferenceJson {
  const isShort = typeof entry.value === 'string';
  const source = isShort ? entry : entry.at('source');
  const target = isShort ? undefined : entry.at('target');
  const id = (key: string) => (!isShort && entry.at(key).isGiven ? entry.at(key).text : '0');
  return {
    [field]: around.nameOf(kind, source),
    File: {
      Name: target?.isGiven ? target.text : source.text,
      UID: id('uid'),
      GID: id('gid'),
      Mode: !isShort && entry.at('mode').isGiven ? entry.at('mode').mode : 0o444,
    },
  };
}

function resources(entry: Entry): ResourcesJson {
  return sparse({
    ...entry.at('cpus').as('NanoCPUs', nanoCpus),
    ...entry.at('memory').as('MemoryBytes', ({ bytes }) => bytes),
    ...entry.at('pids').as('Pids', ({ count }) => count),
    ...entry.at('generic_resources').as('GenericResources', ({ list }) =>
      list.map((each) => {
        const spec = each.at('discrete_resource_spec');
        const { text: Kind } = spec.at('kind');
        return { DiscreteResourceSpec: { Kind, Value: spec.at('value').count } };
      }),
    ),
  });
}

function update(entry: Entry): UpdateConfigJson {
  return sparse(
    {
      // Default to 1, because the API treats 0 as updating all tasks at once.
      Parallelism: entry.at('parallelism').isGiven ? entry.at('parallelism').count : 1,
      ...entry.at('delay').as('Delay', ({ durationNs }) => durationNs),
      ...entry.at('failure_action').as('FailureAction', ({ text }) => text),
      ...entry.at('monitor').as('Monitor', ({ durationNs }) => durationNs),
      ...entry.at('max_failure_ratio').as('MaxFailureRatio', ({ number }) => number),
      ...entry.at('order').as('Order', ({ text }) => text),
    },
    'Parallelism',
  );
}

/**
 * Returns the network attachments of a service. A stack service without `networks` joins the stack's default network.
 */
function networks(name: string, entry: Entry, around: StackContext) {
  const isDefault =
    !entry.isGiven || (around.meaning !== 'swarm' && !isFilled(Object(entry.value)));
  if (isDefault && around.stack === '') return [];
  const named: readonly (readonly [Entry, Entry | undefined])[] = isDefault
    ? [[new Entry('default', entry.path), undefined]]
    : Array.isArray(entry.value)
      ? entry.list.map((each) => [each, undefined])
      : entry.entries.map(([key, options]) => [new Entry(key, options.path), options]);
  return named
    .map(([each, options]) => {
      const target = around.nameOf('networks', each);
      const aliases = options?.at('aliases').isGiven ? options.at('aliases').texts : [];
      const driverOptions = {
        ...(options?.at('driver_opts').isGiven && options.at('driver_opts').words),
        ...options?.at('interface_name').as(INTERFACE_OPTION, ({ text }) => text),
      };
      const extra = around.extraNames(name).filter((each) => !aliases.includes(each));
      const all = LOCAL_NETWORKS.includes(target) ? aliases : [...aliases, ...extra, name];
      return {
        Target: target,
        ...(all.length > 0 && { Aliases: all }),
        ...filled('DriverOpts', driverOptions),
      };
    })
    .sort((a, b) => compare(a.Target, b.Target));
}

/** Networks without DNS-based service discovery, on which the service name is not added as an alias. */
const LOCAL_NETWORKS = ['host', 'bridge', 'none'];
