// The ways in which the test edits a project.

import { type Author, OFFICIAL_IMAGE, PRIVATE_IMAGE } from './author.ts';
import type { Mount, Service } from './project.ts';

/** Changes the project, and returns the details. Returns undefined without a change if the edit does not apply. */
type Edit = (service: Service, author: Author) => string | undefined;

const MAX_SERVICES = 4;
/** Maximum number of mounts, ports, host names, secrets or settings of a service. */
const MAX_PARTS = 2;
export const MAX_REPLICAS = 3;

/** Returns an edit of a random element of one of the service's lists. */
function ofOne<T>(
  list: (service: Service, author: Author) => readonly T[],
  edit: (one: T, service: Service, author: Author) => string | undefined,
): Edit {
  return (service, author) => {
    const all = list(service, author);
    return all.length === 0 ? undefined : edit(author.random.pick(all), service, author);
  };
}

const mounts = (service: Service) => service.mounts;
const named = (service: Service) => service.mounts.filter(({ kind }) => kind === 'named');
const ports = (service: Service) => service.ports;
const hostNames = (service: Service) => service.hostNames;
const variables = (service: Service) => Object.keys(service.environment);
const secrets = (service: Service) => service.secrets;
const others = (service: Service, { project }: Author) =>
  project.services.filter((other) => other !== service);
const repositoryOf = ({ image }: Service) => image.slice(0, image.lastIndexOf(':'));
const describe = ({ kind, source, path }: Mount) =>
  kind === 'anonymous' ? `anonymous ${path}` : `${kind} ${source}:${path}`;

function remove<T>(list: T[], one: T): void {
  list.splice(list.indexOf(one), 1);
}

/** Appends a new element unless the list is full, and returns that element. */
function add<T>(list: T[], create: () => T): T | undefined {
  if (list.length >= MAX_PARTS) return undefined;
  list.push(create());
  return list.at(-1);
}

const STORAGE_EDITS: Readonly<Record<string, Edit>> = {
  'add a mount': (service, author) => {
    const mount = add(service.mounts, () => author.mount());
    return mount && describe(mount);
  },
  'remove a mount': ofOne(mounts, (mount, service) => {
    remove(service.mounts, mount);
    return describe(mount);
  }),
  'rename a volume or a bind': ofOne(mounts, (mount, _, author) => {
    if (mount.kind === 'anonymous') return undefined;
    const [{ kind, source }, renamed] = [mount, author.mount(mount.kind).source];
    for (const each of author.project.services.flatMap(mounts))
      if (each.kind === kind && each.source === source) each.source = renamed;
    return `${source} to ${renamed}`;
  }),
  'set the name of a volume': ofOne(named, ({ source }, _, author) => {
    author.project.volumeNames[source] = author.name(`${author.stack}-named`);
    return source;
  }),
  'convert a mount': ofOne(mounts, (mount, _, author) => {
    const before = describe(mount);
    const kinds = (['named', 'bind', 'anonymous'] as const).filter((kind) => kind !== mount.kind);
    Object.assign(mount, author.mount(author.random.pick(kinds), mount.path), {
      isReadOnly: false,
    });
    return `${before} to ${describe(mount)}`;
  }),
  'change the path of a mount': ofOne(mounts, (mount, _, author) => {
    const before = describe(mount);
    mount.path = author.name('/data');
    return `${before} to ${mount.path}`;
  }),
  'exchange the paths of two mounts': ({ mounts: [first, second] }) => {
    if (first === undefined || second === undefined) return undefined;
    [first.path, second.path] = [second.path, first.path];
    return `${describe(first)}, ${describe(second)}`;
  },
  'mount an earlier volume again': ofOne(
    mounts,
    (mount, service, { versions, project, random }) => {
      const used = new Set(project.services.flatMap(mounts).map(({ source }) => source));
      const earlier = versions
        .flatMap(({ services }) => services.flatMap(named))
        .filter(({ source }) => !used.has(source));
      if (earlier.length === 0) return undefined;
      remove(service.mounts, mount);
      service.mounts.push({ kind: 'named', source: random.pick(earlier).source, path: mount.path });
      return service.mounts.map(describe).join(', ');
    },
  ),
  'share a volume': ofOne(
    (service, author) => others(service, author).flatMap(named),
    ({ source }, service, author) => {
      if (service.mounts.some((mount) => mount.source === source)) return undefined;
      const isReadOnly = author.random.chance(0.3);
      const shared = { kind: 'named' as const, source, path: author.name('/data'), isReadOnly };
      return add(service.mounts, () => shared) && `${describe(shared)}${isReadOnly ? ':ro' : ''}`;
    },
  ),
  "mount a volume at the image's VOLUME": (service, author) => {
    const path = author.imageVolume(service.image);
    if (path === undefined || service.mounts.some((mount) => mount.path === path)) return undefined;
    service.mounts.push(author.mount('named', path));
    return path;
  },
};

const NETWORK_EDITS: Readonly<Record<string, Edit>> = {
  'publish a port': (service, author) =>
    add(service.ports, () => ({
      published: author.port(),
      isLoopback: false,
    }))?.published.toString(),
  'remove a port': ofOne(ports, (port, service) => {
    remove(service.ports, port);
    return String(port.published);
  }),
  'change a port': ofOne(ports, (port, _, author) => {
    port.published = author.port();
    return String(port.published);
  }),
  "change a port's address": ofOne(ports, (port) => {
    port.isLoopback = !port.isLoopback;
    return `${port.published} ${port.isLoopback ? 'on loopback' : 'on all addresses'}`;
  }),
  'add a host name': (service, author) => add(service.hostNames, () => author.hostName()),
  'remove a host name': ofOne(hostNames, (name, service) => {
    remove(service.hostNames, name);
    return name;
  }),
  'change a host name': ofOne(hostNames, (name, service, author) => {
    remove(service.hostNames, name);
    service.hostNames.push(author.hostName());
    return `${name} to ${service.hostNames.at(-1)}`;
  }),
};

const SETTING_EDITS: Readonly<Record<string, Edit>> = {
  'add a variable': (service, author) => {
    author.addVariable(service);
    return variables(service).at(-1);
  },
  'remove a variable': ofOne(variables, (name, service) => {
    delete service.environment[name];
    return name;
  }),
  'set a variable in the Compose file': ofOne(variables, (name, service, author) => {
    service.environment[name] = author.random.chance(0.3) ? '' : author.value();
    return `${name}=${service.environment[name]}`;
  }),
  'change a variable in .env': ofOne(variables, (name, _, author) => {
    author.project.variables[name] = author.value();
    return name;
  }),
  'delete or restore .env': (_, { project }) => {
    project.hasEnvFile = !project.hasEnvFile;
    return project.hasEnvFile ? 'restored' : 'deleted';
  },
  'add a secret': (service, author) => add(service.secrets, () => author.file('key')),
  'remove a secret': ofOne(secrets, (name, service) => {
    remove(service.secrets, name);
    return name;
  }),
  'add a config or a read-only bind': (service, author) =>
    add(service.settings, () => ({ name: author.file('conf'), isBind: author.random.chance(0.5) }))
      ?.name,
  'change the file of a secret, a config or a bind': ofOne(
    (service, { project }) => {
      const sources = service.mounts.map(({ source }) => source);
      const own = [...service.secrets, ...service.settings.map(({ name }) => name), ...sources];
      return Object.keys(project.files).filter((path) => own.includes(path.replace(/\/.*/, '')));
    },
    (path, _, author) => {
      author.project.files[path] = author.value();
      return path;
    },
  ),
  'change the command, a label or a limit': (service, author) => {
    const key = author.random.pick(['argument', 'label', 'memoryMiB'] as const);
    if (key === 'memoryMiB') service[key] = author.random.between(32, 128);
    else service[key] = author.name('text');
    return key;
  },
  'change the update order': (service) => {
    service.startsFirst = !service.startsFirst;
    return service.startsFirst ? 'start-first' : 'the default';
  },
};

const IMAGE_EDITS: Readonly<Record<string, Edit>> = {
  'use another tag': (service, author) => {
    service.image = author.image(repositoryOf(service), author.imageVolume(service.image));
    return service.image;
  },
  'use an image with another VOLUME': (service, author) => {
    const volume = author.random.chance(0.7) ? author.name('/data') : undefined;
    service.image = author.image(repositoryOf(service), volume);
    return `${service.image} with ${volume ?? 'none'}`;
  },
  'move a tag in the registry': ({ image }, author) => {
    author.push(image, author.imageVolume(image));
    return image;
  },
  'change pull_policy': (service) => {
    service.alwaysPulls = !service.alwaysPulls;
    return service.alwaysPulls ? 'always' : 'the default';
  },
};

const PROJECT_EDITS: Readonly<Record<string, Edit>> = {
  'set replicas': (service, { random }) => {
    const counts = Array.from({ length: MAX_REPLICAS }, (_, index) => index + 1);
    service.replicas = random.pick(counts.filter((count) => count !== service.replicas));
    return String(service.replicas);
  },
  'remove replicas': (service) => {
    const { replicas } = service;
    delete service.replicas;
    return replicas?.toString();
  },
  'add a service': (_, author) => {
    const { project, random } = author;
    if (project.services.length >= MAX_SERVICES) return undefined;
    const added = author.service('app', random.pick([OFFICIAL_IMAGE, PRIVATE_IMAGE]));
    if (random.chance(0.7)) added.mounts.push(author.mount());
    if (random.chance(0.3)) added.ports.push({ published: author.port(), isLoopback: false });
    if (random.chance(0.3)) added.replicas = 2;
    project.services.push(added);
    return JSON.stringify(added);
  },
  'remove a service': (service, { project }) => {
    if (project.services.length <= 2) return undefined;
    remove(project.services, service);
    return service.name;
  },
  'rename a service': (service, author) => {
    service.name = author.name(service.name.replace(/\d+$/, ''));
    return `to ${service.name}`;
  },
  'write the override file': (service, author) => {
    const [mount] = service.mounts;
    if (mount !== undefined && author.random.chance(0.3))
      service.override = { mount: author.mount('bind', mount.path) };
    else service.override = { port: author.port(), variable: author.name('DEBUG') };
    author.project.hasOverrideFile = true;
    return JSON.stringify(service.override);
  },
  'delete the override file': (_, { project }) => {
    if (!project.hasOverrideFile) return undefined;
    project.hasOverrideFile = false;
    for (const service of project.services) delete service.override;
    return 'deleted';
  },
  'check out an earlier version': (_, author) => {
    if (author.versions.length < 2) return undefined;
    const index = author.random.between(0, author.versions.length - 2);
    author.project = structuredClone(author.versions[index] ?? author.project);
    return `version ${index + 1}`;
  },
};

const networks = (service: Service) => service.networks;

/** Only the long run draws these edits, in addition to the others. */
const TRAFFIC_EDITS: Readonly<Record<string, Edit>> = {
  'listen on another port': (service, author) => {
    service.listensOn = author.random.between(8000, 8999);
    return String(service.listensOn);
  },
  'publish a UDP port': (service, author) =>
    add(service.ports, () => ({
      published: author.port(),
      isLoopback: false,
      isUdp: true,
    }))?.published.toString(),
  "change a port's protocol": ofOne(ports, (port) => {
    port.isUdp = !port.isUdp;
    return `${port.published} to ${port.isUdp ? 'UDP' : 'TCP'}`;
  }),
  'join a new network': (service, author) => {
    const key = add(service.networks, () => author.name('net'));
    if (key !== undefined) author.project.networks[key] = { isInternal: author.random.chance(0.3) };
    return key;
  },
  "join another service's network": ofOne(
    (service, author) => others(service, author).flatMap(networks),
    (key, service) =>
      service.networks.includes(key) ? undefined : add(service.networks, () => key),
  ),
  'leave a network': ofOne(networks, (key, service) => {
    remove(service.networks, key);
    return key;
  }),
  'change whether a network is internal': ofOne(networks, (key, _, { project }) => {
    const isInternal = !project.networks[key]?.isInternal;
    project.networks[key] = { ...project.networks[key], isInternal };
    return `${key} to ${isInternal}`;
  }),
};

const GROUPS = [
  // Storage has two entries, because its edits can do the most harm.
  STORAGE_EDITS,
  STORAGE_EDITS,
  NETWORK_EDITS,
  SETTING_EDITS,
  IMAGE_EDITS,
  PROJECT_EDITS,
];
const WEIGHTED = GROUPS.flatMap((group) => Object.entries(group));
const OF_TRAFFIC = Object.entries(TRAFFIC_EDITS);

export const EDIT_KINDS: readonly string[] = [
  ...new Set([...WEIGHTED, ...OF_TRAFFIC].map(([kind]) => kind)),
];

type Edited = Readonly<{ kind: string; text: string }>;

/** Applies a random edit to a random service. */
export function editAtRandom(author: Author): Edited {
  return applyOne(WEIGHTED, author);
}

/** Changes the listening port, a protocol or a network of a random service. */
export function editTraffic(author: Author): Edited {
  return applyOne(OF_TRAFFIC, author);
}

function applyOne(edits: readonly (readonly [string, Edit])[], author: Author): Edited {
  for (const [kind, edit] of author.random.shuffled(edits)) {
    const service = author.random.pick(author.project.services);
    const { name } = service;
    const details = edit(service, author);
    if (details !== undefined) return { kind, text: `${kind} (${name}): ${details}` };
  }
  throw new Error('no edit applies to the project');
}
