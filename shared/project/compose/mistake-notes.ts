// Warns about valid values that are very likely mistakes. A warning never quotes the value of a variable.
import { splitReference } from '../../docker/reference.ts';
import { MIB } from '../../docker/units.ts';
import { DATABASES } from '../../model/service/databases.ts';
import { isTree, type Tree } from './reader.ts';

/** A warning about the value at `path`. `at` is the path of its line, if that path must not be shown. */
export type PathNote = Readonly<{ path: string; at?: string; text: string }>;

/** A service of a file that has passed `check`. Its extensions have not been validated. */
type Service = Readonly<{ name: string; path: string; keys: Tree }>;
type Rule = (service: Service, all: readonly Service[]) => readonly PathNote[];

/** Servers that do not speak HTTP. `words` are the names of their images, their URL schemes and their variables. */
const BACKENDS = [
  ...DATABASES.flatMap(({ name, client }) =>
    client ? { ...client, name: client.protocol ?? name } : [],
  ),
  { name: 'Memcached', port: 11211, words: ['memcached'] },
];
const OTHER_PROTOCOLS: Readonly<Record<string, string>> = {
  ...Object.fromEntries(BACKENDS.map(({ port, name }) => [port, name])),
  ...{ 22: 'SSH', 25: 'SMTP', 587: 'SMTP', 1433: 'SQL Server', 1883: 'MQTT', 9092: 'Kafka' },
  ...{ 443: 'TLS', 8443: 'TLS' },
};
const LOOPBACK = ['localhost', '127.0.0.1', '[::1]'];
const SIZES = [
  ...['mem_limit', 'mem_reservation', 'memswap_limit', 'shm_size'],
  ...['deploy.resources.limits.memory', 'deploy.resources.reservations.memory'],
];

const valueAt = (tree: unknown, path: string): unknown =>
  path.split('.').reduce((value, key) => (isTree(value) ? value[key] : undefined), tree);
const entriesOf = (value: unknown) => (isTree(value) ? Object.entries(value) : []);
const listOf = (value: unknown): readonly unknown[] => [value ?? []].flat();

/** Returns the warnings for all services of a file. */
export function mistakeNotes(tree: Tree): PathNote[] {
  const all = entriesOf(tree.services).flatMap(([name, keys]) =>
    isTree(keys) ? { name, path: `services.${name}`, keys } : [],
  );
  return all.flatMap((service) => RULES.flatMap((rule) => rule(service, all)));
}

const variableNames: Rule = ({ path, keys }) =>
  entriesOf(keys.environment).flatMap(([key, value]) => {
    // .NET uses colons in names that have a value.
    const mark = (value === null ? /[\s=:]/ : /[\s=]/).exec(key.trimStart());
    if (mark === null && key === key.trim()) return [];
    const name = key.trimStart().slice(0, mark?.index);
    const text =
      value === null
        ? `does not set ${name}, because the whole entry is read as a name: write ${name}=VALUE in a list, or "${name}: VALUE" in a mapping`
        : `does not set ${name}, because the name includes ${mark?.[0] === '=' ? '"="' : 'a space'}: write ${name}=VALUE without spaces in a list, or "${name}: VALUE" in a mapping`;
    return { path: `${path}.environment`, at: `${path}.environment.${key}`, text };
  });

/** A variable that names a server. */
type Address = Readonly<{ variable: string; host: string; scheme: string; port: string }>;

function addressesOf({ keys }: Service): Address[] {
  return entriesOf(keys.environment).flatMap(([variable, value]) => {
    const [, scheme = '', host, port = ''] =
      /^(?:(?:jdbc:)?([a-z]+)(?:[\d+][\w+]*)?:\/\/(?:[^/]*@)?)?([\w.-]+|\[::1\])(?::(\d+))?(?:[/?]|$)/.exec(
        String(value),
      ) ?? [];
    const isAddress = scheme !== '' || /(HOST|HOSTNAME|SERVER|ADDR|ADDRESS)$/i.test(variable);
    return host !== undefined && isAddress ? { variable, host, scheme, port } : [];
  });
}

function backendOf({ keys }: Service) {
  const image = splitReference(String(keys.image ?? '')).name.replace(/.*\//, '');
  return BACKENDS.find(({ words }) => words.some((word) => word === image));
}

/** Reports whether a service has a network namespace that no other service shares. */
function hasOwnNetwork({ name, keys }: Service, all: readonly Service[]): boolean {
  return !keys.network_mode && !all.some((one) => one.keys.network_mode === `service:${name}`);
}

const localBackends: Rule = (service, all) =>
  addressesOf(service).flatMap(({ variable, host, scheme, port }) => {
    if (!LOOPBACK.includes(host) || backendOf(service) || !hasOwnNetwork(service, all)) return [];
    const parts = [scheme, ...variable.toLowerCase().split(/_|(?=host$)/)];
    const backend = BACKENDS.find(
      (one) => String(one.port) === port || one.words.some((word) => parts.includes(word)),
    );
    const isDatabase = parts.includes('db') || parts.includes('database');
    if (all.length === 1 || (backend === undefined && !isDatabase)) return [];
    const other = all.find((one) =>
      backend && backendOf(one) ? backendOf(one) === backend : /^(db|database)$/.test(one.name),
    );
    return {
      path: `${service.path}.environment.${variable}`,
      text: `refers to localhost, which is the container itself: use ${other ? `the service name "${other.name}"` : 'the name of the service'} as the host`,
    };
  });

function networksOf({ keys: { networks } }: Service): string[] {
  const names = isTree(networks) ? Object.keys(networks) : listOf(networks).map(String);
  return names.length > 0 ? names : ['default'];
}

const separateNetworks: Rule = (service, all) =>
  addressesOf(service).flatMap(({ variable, host }) => {
    const other = all.find(({ name }) => name === host);
    if (other === undefined || service.keys.network_mode || other.keys.network_mode) return [];
    const theirs = networksOf(other);
    if (networksOf(service).some((name) => theirs.includes(name))) return [];
    return {
      path: `${service.path}.environment.${variable}`,
      text: `refers to the service ${host}, which shares no network with ${service.name}: add "${theirs[0]}" to the networks of ${service.name}`,
    };
  });

const missingSecrets: Rule = ({ name, path, keys }) => {
  const targets = [
    ...[...listOf(keys.secrets), ...listOf(keys.configs)].map((each) =>
      String(isTree(each) ? (each.target ?? each.source) : each),
    ),
    ...[...listOf(keys.volumes), ...listOf(keys.tmpfs)].map((each) =>
      isTree(each)
        ? String(each.target)
        : (/(?:^|:)(\/run[^:]*)(:[^/]*)?$/.exec(String(each))?.[1] ?? '/.'),
    ),
  ].map((target) =>
    target.startsWith('/') ? target.replace(/\/$/, '') : `/run/secrets/${target}`,
  );
  return entriesOf(keys.environment).flatMap(([variable, value]) => {
    const [file, secret] = /^\/run\/secrets\/([\w.-]+)$/.exec(String(value)) ?? [];
    if (file === undefined || targets.some((target) => `${file}/`.startsWith(`${target}/`)))
      return [];
    return {
      path: `${path}.environment.${variable}`,
      text: `refers to the secret ${secret}, which ${name} does not have: add it to "secrets" of ${name}`,
    };
  });
};

const unitlessSizes: Rule = ({ path, keys }) =>
  SIZES.flatMap((key) => {
    const size = Number(valueAt(keys, key));
    if (!(size > 0 && size < MIB)) return [];
    return { path: `${path}.${key}`, text: `is ${size} bytes: add a unit, as in ${size}m` };
  });

/** A string that has an operator is already split, and has its own warning. */
const shellOperators: Rule = ({ path, keys }) => {
  const operator = listOf(keys.command).find((word) => ['&&', '||', '|'].includes(String(word)));
  if (operator === undefined || keys.entrypoint) return [];
  const text = `passes "${operator}" to the program as an argument, because no shell runs it: use sh -c with the whole command as one string`;
  return [{ path: `${path}.command`, text }];
};

/** A database with a command of its own can be configured for replication. */
const replicatedBackends: Rule = (service) => {
  const { path, keys } = service;
  const key = keys.scale === undefined ? 'deploy.replicas' : 'scale';
  const replicas = Number(valueAt(keys, key));
  const isOfficial = /^((docker\.io\/)?library\/)?[^/]+$/.test(String(keys.image));
  if (!(replicas > 1) || !isOfficial || !backendOf(service) || keys.command || keys.entrypoint)
    return [];
  const text = `starts ${replicas} servers that do not replicate their data, and each connection reaches any of them: set it to 1`;
  return [{ path: `${path}.${key}`, text }];
};

const routedProtocols: Rule = ({ path, keys }) =>
  ['x-http', 'deploy.x-http'].flatMap((key) =>
    listOf(valueAt(keys, key)).flatMap((route) => {
      const port = Number(valueAt(route, 'port'));
      const protocol = OTHER_PROTOCOLS[port];
      if (protocol === undefined) return [];
      const text = `sends plain HTTP to port ${port}, which is usually ${protocol}: use the container's HTTP port, or publish this one with "ports"`;
      return { path: `${path}.${key}`, text };
    }),
  );

const awaitedServers: Rule = ({ name, path, keys }, all) => {
  const waiter = all.find(({ keys: { depends_on: needs } }) =>
    entriesOf(needs).some(
      ([on, need]) =>
        on === name && valueAt(need, 'condition') === 'service_completed_successfully',
    ),
  );
  if (waiter === undefined) return [];
  const key = ['ports', 'x-http'].find((each) => listOf(keys[each]).length > 0);
  const restarts = ['always', 'unless-stopped'].includes(String(keys.restart));
  if (key === undefined && !restarts) return [];
  const text = `suggests a server, but ${waiter.name} waits for ${name} to exit: wait for a server with "condition: service_healthy", or remove this key from a job`;
  return [{ path: `${path}.${key ?? 'restart'}`, text }];
};

const RULES: readonly Rule[] = [
  variableNames,
  localBackends,
  separateNetworks,
  missingSecrets,
  unitlessSizes,
  shellOperators,
  replicatedBackends,
  routedProtocols,
  awaitedServers,
];
