// Classifies every setting of the Compose Specification that a service cannot have. A setting that would change the
// isolation or the behavior of a container refuses the deployment. The others get a note.
import { ambiguousLinks } from './aliases.ts';
import { readDeviceRequests } from './gpus.ts';
import { isSupportedNetworkMode } from './network-mode.ts';
import { isSupportedSecurityOption } from './privileges.ts';
import { parsePullPolicy } from './pull-policy.ts';
import { clearsEntrypoint } from './read-process.ts';
import { Entry, isFilled, isTree, type Tree } from './reader.ts';

/** The sections that enclose a value. `owner` is its service or its network, and `key` is the last name in its path. */
type Context = Readonly<{ key: string; owner: Entry; file: Entry }>;

/** `advice` is the remedy of a refusal, or an optional alternative in a note. */
type Outcome = Readonly<{ refuses: boolean; advice: string }>;

/** A function returns undefined for a value that is applied, or that requests what every task has anyway. */
type Rule = Outcome | ((value: Entry, context: Context) => Outcome | undefined);

const note = (advice = ''): Outcome => ({ refuses: false, advice });
const refuse = (advice: string): Outcome => ({ refuses: true, advice });

const WINDOWS = note('the option applies only to Windows');
const ATTESTATIONS = note('for attestations, build and push the image with "docker compose build"');
const LIMITS = refuse('remove it, and limit the service with cpus and mem_limit');
const MAC_ADDRESS = refuse('remove it, because each task gets its own MAC address');
const BRIDGE_OPTIONS = 'networks.*.driver_opts.com.docker.network.bridge';

/** The names that select a node's own OCI runtime, as for standalone containers. */
const DEFAULT_RUNTIMES = ['runc', 'crun', 'io.containerd.runc.v2'];

/** The rules by path. `*` stands for a name, and `[]` for the entries of a list. */
export const UNAPPLIED_KEYS: Readonly<Record<string, Rule>> = {
  // Isolation
  'services.*.runtime': ({ value }, { owner }) => {
    if (DEFAULT_RUNTIMES.includes(String(value))) return undefined;
    if (/wasm|spin/.test(String(value)))
      return refuse(
        'use a Linux image that includes a WebAssembly runtime, and remove runtime and platform',
      );
    if (value !== 'nvidia')
      return refuse('all tasks use runc or crun. To run the service that way, remove the key');
    const { gpus, cdiDevices, reservedGpus } = readDeviceRequests(owner);
    return gpus.length + cdiDevices.length + reservedGpus > 0
      ? undefined
      : refuse('replace it with "gpus: all"');
  },
  'services.*.userns_mode': ({ value }) =>
    value === 'host' ? undefined : refuse('remove it, and set "user" to run without root'),
  'services.*.security_opt[]': ({ text }) =>
    isSupportedSecurityOption(text)
      ? undefined
      : refuse(
          'remove it, because services support only no-new-privileges, seccomp, label and apparmor=unconfined',
        ),
  'services.*.pid': ({ value }) =>
    value === 'host' || value === 'private'
      ? undefined
      : refuse('remove it, or use "pid: host" to see all processes of the node'),
  'services.*.ipc': ({ text }) =>
    ['host', 'private', 'shareable'].includes(text)
      ? undefined
      : refuse('remove it, or give both services "ipc: host" and the same node'),
  'services.*.uts': refuse('replace it with hostname: "{{.Node.Hostname}}"'),
  'services.*.cgroupns_mode': refuse('rename the key to "cgroup"'),
  'services.*.network_mode': ({ text }) => {
    if (text.startsWith('container:') || isSupportedNetworkMode(text)) return undefined;
    return text === 'default'
      ? note("the service joins the stack's default network")
      : refuse('use host, none, bridge or service:NAME, or list the network under "networks"');
  },
  'services.*.pre_stop[].user': ({ text }, { owner }) =>
    text === '' || text === String(owner.at('user').value)
      ? undefined
      : refuse('remove it to run the command as the user of the service'),
  'services.*.pre_stop[].privileged': (_, { owner }) =>
    isSet(owner.at('privileged'))
      ? undefined
      : refuse('remove it to run the command with the privileges of the service'),
  [`${BRIDGE_OPTIONS}.enable_icc`]: (value) =>
    isSet(value)
      ? undefined
      : refuse('remove it, and list the allowed callers in the label shoal.allow-from'),
  [`${BRIDGE_OPTIONS}.enable_ip_masquerade`]: (value) =>
    isSet(value)
      ? undefined
      : refuse('remove it, and set "internal: true" to block outbound traffic'),
  [`${BRIDGE_OPTIONS}.host_binding_ipv4`]: ({ text }) =>
    text === '0.0.0.0'
      ? undefined
      : refuse(`remove it, and put the address in each port, as in "${text}:8080:80"`),

  // Resource limits
  'services.*.blkio_config': refuse('remove it, because services have no limits for disk I/O'),
  'services.*.cgroup_parent': LIMITS,
  'services.*.cpu_rt_period': LIMITS,
  'services.*.cpu_rt_runtime': LIMITS,
  'services.*.cpuset': ({ value }) => (value === '' ? undefined : LIMITS),
  'services.*.storage_opt': refuse(
    'remove it. To limit what the service writes, use read_only and a tmpfs with a size',
  ),

  // Behavior
  'services.*.post_start': refuse(
    'run the command in the entrypoint, or in another service that has restart: "no" and depends on this one',
  ),
  'services.*.entrypoint': (_, { owner }) =>
    clearsEntrypoint(owner) && !owner.at('command').isGiven
      ? refuse("an empty entrypoint needs a command. Set command to the image's command")
      : undefined,
  'services.*.pull_policy': ({ value }) =>
    parsePullPolicy(value) === undefined
      ? refuse('use always, missing, never, build, daily, weekly or every_DURATION')
      : undefined,
  'services.*.use_api_socket': refuse(
    'replace it with the volume /var/run/docker.sock:/var/run/docker.sock',
  ),
  'services.*.models': refuse('remove it, and pass the address of a model server in a variable'),
  'services.*.provider': refuse('remove it, and run the service from an image'),
  'services.*.links[]': ({ path }, { file }) =>
    ambiguousLinks(file.at('services')).some((link) => link.path === path)
      ? refuse('the alias also refers to another service. Remove it, and use the service name')
      : undefined,
  'services.*.external_links': ({ value }) =>
    [value].flat().some((link) => new Set(String(link).split(':')).size > 1)
      ? refuse('remove it, attach both services to one network, and set "aliases" on the other one')
      : note('attach both services to one network'),
  'services.*.mac_address': MAC_ADDRESS,
  'services.*.networks.*.mac_address': MAC_ADDRESS,
  'services.*.networks.*.link_local_ips': refuse('remove it, and connect by the service name'),
  'services.*.networks.*.gw_priority': (_, { owner }) =>
    owner.at('networks').entries.length > 1
      ? refuse('remove it, and set "internal: true" on the networks that need no outbound traffic')
      : undefined,
  'services.*.networks.*.ipv4_address': fixedAddress(32),
  'services.*.networks.*.ipv6_address': fixedAddress(128),
  'networks.*.enable_ipv4': (value) =>
    isSet(value) ? undefined : refuse('remove it, because every network has IPv4 addresses'),

  // Metadata, hints for other tools, and settings that Docker ignores too on a current Linux host
  models: note(),
  'services.*.annotations': note('use labels'),
  'services.*.attach': note(),
  'services.*.build.isolation': WINDOWS,
  'services.*.build.provenance': ATTESTATIONS,
  'services.*.build.sbom': ATTESTATIONS,
  'services.*.cpu_count': note('set deploy.resources'),
  'services.*.cpu_percent': note('set deploy.resources'),
  'services.*.credential_spec': WINDOWS,
  'services.*.depends_on.*.restart': note('failed tasks are replaced automatically'),
  'services.*.deploy.resources.reservations.devices[].options': note(),
  'services.*.develop': note(),
  'services.*.domainname': note('include the domain in hostname'),
  'services.*.gpus[].options': note(),
  'services.*.isolation': WINDOWS,
  'services.*.networks.*.priority': note(),
  'services.*.oom_kill_disable': note('set oom_score_adj'),
  'services.*.ports[].app_protocol': note(),
  'services.*.ports[].name': note(),
  'services.*.pull_refresh_after': note('use pull_policy: every_DURATION'),
  'services.*.volumes[].bind.selinux': note(),
  'services.*.volumes[].image': note(),
  'services.*.volumes[].volume.labels': note('set the labels in the top-level "volumes" section'),
};

/** Other hosts know a service on their LAN only by its address. On an overlay network, the service's name replaces it. */
function fixedAddress(prefix: number): Rule {
  return ({ value }, { key, file }) =>
    ['macvlan', 'ipvlan'].includes(String(file.at('networks').at(key).at('driver').value))
      ? refuse(
          `remove it, and give the service its own network with "ip_range: ${value}/${prefix}"`,
        )
      : note('task addresses are assigned automatically: connect by the service name');
}

export type UnappliedKey = Readonly<{ path: string; text: string; refuses: boolean }>;

/** Returns the settings of a validated file that its services would not get. */
export function unappliedKeys(tree: Tree): UnappliedKey[] {
  const file = new Entry(tree, '');
  const visit = (entry: Entry, pattern: string, context: Context): UnappliedKey[] => {
    const outcome = outcomeOf(entry, pattern, context);
    if (outcome) return [{ path: entry.path, text: textOf(outcome), refuses: outcome.refuses }];
    if (Array.isArray(entry.value))
      return entry.list.flatMap((item) => visit(item, `${pattern}[]`, context));
    if (!isTree(entry.value)) return [];
    const hasNames = PARENTS.has(`${pattern}.*`);
    return entry.entries.flatMap(([key, child]) => {
      const below = [pattern, hasNames ? '*' : key].filter(Boolean).join('.');
      if (!PARENTS.has(below)) return [];
      const owner = context.owner === file ? child : context.owner;
      return visit(child, below, hasNames ? { key, owner, file } : context);
    });
  };
  return visit(file, '', { key: '', owner: file, file });
}

/** The paths of the rules and of the sections that enclose them. */
const PARENTS: ReadonlySet<string> = new Set(
  Object.keys(UNAPPLIED_KEYS).flatMap((path) =>
    Array.from(path.matchAll(/[.[]|$/g), ({ index }) => path.slice(0, index)),
  ),
);

function outcomeOf(entry: Entry, pattern: string, context: Context): Outcome | undefined {
  const rule = Object.hasOwn(UNAPPLIED_KEYS, pattern) ? UNAPPLIED_KEYS[pattern] : undefined;
  if (rule === undefined || !entry.isGiven) return undefined;
  if (!isSet(entry) && !MEANINGFUL_WHEN_EMPTY.test(pattern)) return undefined;
  return typeof rule === 'function' ? rule(entry, context) : rule;
}

/** The keys for which an empty value, false or 0 requests something. */
const MEANINGFUL_WHEN_EMPTY = /\.(entrypoint|enable_\w+|cpuset|user)$/;

/** Reports whether a value requests anything. Files switch a key off with a variable that is empty, false or 0. */
function isSet({ value, isGiven }: Entry): boolean {
  if (!isGiven) return false;
  return typeof value === 'object'
    ? isFilled(Object(value))
    : !/^(|false|f|no|off|0)$/i.test(`${value}`);
}

/** Describes a key of the table for an editor, without regard to its value. */
export function descriptionOfKey(path: string): string {
  const rule = UNAPPLIED_KEYS[path];
  if (rule === undefined) throw new TypeError(`${path} is not classified`);
  return typeof rule === 'function'
    ? 'Depending on its value, this key has no effect in a cluster or refuses the deployment.'
    : `This key ${textOf(rule)}.`;
}

function textOf({ refuses, advice }: Outcome): string {
  return `${refuses ? 'cannot be applied' : 'has no effect in a cluster'}${advice && `: ${advice}`}`;
}
