// Descriptions of the keys in agent/settings/host-config.ts. They are Markdown, and shoald does not load them.
import type { FLAGS } from '../../agent/settings/usage.ts';

type FlagDetails = Readonly<{
  /** The key in daemon.json that the flag overrides. */
  key?: string;
  /** Text that follows the flag's help. */
  note?: string;
}>;

export const FLAG_DETAILS: Readonly<Partial<Record<(typeof FLAGS)[number][0], FlagDetails>>> = {
  'state-dir': { key: 'data-root' },
  'run-dir': { key: 'exec-root' },
  socket: { key: 'hosts' },
  host: {
    key: 'hosts',
    note: 'In a settings file, `hosts` can list one `unix://` socket, and `tcp://` addresses for [remote access](../guides/remote-access.md).',
  },
  tlsverify: { key: 'tlsverify' },
  tlscacert: { key: 'tlscacert' },
  tlscert: { key: 'tlscert' },
  tlskey: { key: 'tlskey' },
  'metrics-addr': {
    key: 'metrics-addr',
    note: 'An example is `127.0.0.1:9323`. See [Monitoring](../guides/monitoring.md).',
  },
  'address-program': {
    note: 'See [A floating address](../guides/floating-address.md#other-providers).',
  },
  'acme-dns-program': { note: 'See [Certificates](../guides/certificates.md).' },
  'replication-volume-group': {
    note: 'See [Replicated volumes](../guides/replicated-volumes.md).',
  },
  'replication-directory': {
    note: "Read DRBD's warning in [Files instead of LVM](../guides/replicated-volumes.md#files-or-lvm) first.",
  },
  'volume-watchdog-device': { note: 'See [The watchdog](cluster-volumes.md#the-watchdog).' },
  maintenance: {
    note: 'See [Upgrades](../guides/upgrade.md) and [Reboots](../guides/reboots.md).',
  },
  'host-program': { note: 'See [Node autoscaling](../guides/node-autoscaling.md).' },
  'advertise-addr': { note: 'The earlier name `advertise-address` also works.' },
  'dashboard-addr': { note: 'See [The dashboard](../guides/dashboard.md).' },
  'ip-forward': {
    key: 'ip-forward',
    note: 'With `false`, containers reach other machines only if you enable forwarding yourself.',
  },
  'ip-forward-no-drop': {
    key: 'ip-forward-no-drop',
    note: 'See [Forwarding](networking.md#forwarding).',
  },
  'allow-direct-routing': {
    key: 'allow-direct-routing',
    note: 'See [Direct routing](networking.md#direct-routing).',
  },
  'insecure-registry': {
    key: 'insecure-registries',
    note: 'Shoal also accepts an untrusted certificate from such a registry. Instead of a host, you can give a subnet in CIDR notation. Registries on loopback addresses are always treated as insecure registries.',
  },
  label: {
    key: 'labels',
    note: 'Constraints refer to the label as `engine.labels.KEY`. Anyone with a join token can set any engine label or hostname. To keep a service and its secrets on trusted hosts, use a constraint on `node.labels.KEY` instead. A node cannot choose its own node labels, which are set only through a manager or by a [join token with labels](../guides/join.md#labels-at-join).',
  },
  'node-generic-resource': {
    key: 'node-generic-resources',
    note: 'See [GPUs and other resources](../guides/resources.md#gpus-and-other-resources).',
  },
  'default-runtime': {
    key: 'default-runtime',
    note: 'The setting also applies to build steps and plugins. Existing containers keep their runtime.',
  },
  'log-level': { key: 'log-level' },
};

type KeyInfo = Readonly<{ default?: string; description: string }>;

/** The keys that no flag overrides. */
export const FILE_KEYS: Readonly<Record<string, KeyInfo>> = {
  'registry-mirrors': {
    description:
      'URLs of Docker Hub mirrors. Shoal tries the mirrors before Docker Hub when it pulls an image or lists tags, and skips a mirror that fails.',
  },
  proxies: {
    default: '`HTTP_PROXY`, `HTTPS_PROXY` and `NO_PROXY`, in upper or lower case',
    description:
      'An object with `http-proxy`, `https-proxy` (HTTP or `socks5://`) and `no-proxy`. Shoal uses these proxies for its own connections, such as those to registries, Git servers over HTTPS and log servers. They do not apply to the traffic of containers.',
  },
  'credential-helpers': {
    description:
      'Credential helper programs that [fetch registry credentials](../guides/registries.md#credentials-that-expire) on this host. Shoal only.',
  },
  'max-concurrent-downloads': {
    default: 'a separate limit for each pull',
    description: 'Maximum number of concurrent layer downloads across all pulls.',
  },
  'max-concurrent-uploads': {
    default: '5',
    description: 'Maximum number of concurrent layer uploads across all pushes.',
  },
  'image-gc': {
    default: 'disabled',
    description:
      'Removes unused images automatically. For example, with `{"keep-storage": "20g", "unused-for": "168h"}`, Shoal removes pulled images as long as all images together use more than 20 GiB. It removes only images that no container, task or build on this host has used for a week, starting with the least recently used. Images that were built, loaded or committed on this host are kept, and so are the images that a service refers to. Without this key, unused pulled images are removed only when the [disk is nearly full](disks.md#when-free-space-is-low). Shoal only.',
  },
  'disk-pressure': {
    default: '5% of the space (at most 2 GiB), and 5% of the inodes (at most 50,000)',
    description:
      'The free disk space and free inodes below which this node [receives no new tasks](disks.md#disk-pressure), for example `{"min-free": "10g", "min-free-inodes": "2%"}`. Each threshold is an amount or a percentage, and 0 disables the check. Shoal only.',
  },
  'image-policy': {
    description:
      '[Restricts the images](../guides/image-trust.md#image-policy) that can run on this host. Shoal only.',
  },
  dns: { description: 'Default DNS servers for containers, tasks and build steps.' },
  'dns-search': {
    description: 'Default DNS search domains for containers, tasks and build steps.',
  },
  'dns-opts': { description: 'Default resolver options for containers, tasks and build steps.' },
  'default-ulimits': {
    description:
      'Default ulimits for tasks. A ulimit that a service sets overrides the default with the same name.',
  },
  init: {
    default: '`false`',
    description: 'Whether containers and tasks run an init process by default.',
  },
  'no-new-privileges': {
    default: '`false`',
    description: 'Whether containers and tasks are prevented from gaining privileges by default.',
  },
  'default-shm-size': {
    default: '64 MiB',
    description: 'Default size of `/dev/shm` in containers and tasks.',
  },
  'host-gateway-ip': {
    default: 'the address at which other nodes reach this host',
    description: 'The address that `host-gateway` resolves to in `--host` and `extra_hosts`.',
  },
  'default-address-pools': {
    description:
      'The address pools for bridge networks that are created without a subnet, for example `[{"base": "10.10.0.0/16", "size": 24}]`.',
  },
  'task-address-pool': {
    default: 'the [address range](networking.md#address-ranges) `tasks`',
    description:
      'The subnet from which tasks on this host get their addresses if they are attached to no network. Running tasks keep their addresses.',
  },
  bip: {
    description:
      "The host's address on the network `bridge`, such as `192.168.1.1/24`. A change takes effect when no container is running on the network.",
  },
  'fixed-cidr': {
    description:
      'The address range for containers on the network `bridge`. It must be within the subnet of `bip`.',
  },
  'fixed-cidr-v6': { description: 'The IPv6 subnet of the network `bridge`.' },
  mtu: {
    default: "the MTU of the host's default route, at most 1500",
    description: 'The MTU of the network `bridge`.',
  },
  icc: {
    default: '`true`',
    description: 'Whether containers on the network `bridge` can connect to each other.',
  },
  'ip-masq': {
    default: '`true`',
    description: 'Whether outbound traffic from the network `bridge` is masqueraded.',
  },
  ip: {
    default: 'all addresses',
    description: 'The default host address for ports that are published on the network `bridge`.',
  },
  'default-network-opts': {
    description:
      'Default driver options for bridge networks, for example `{"bridge": {"com.docker.network.driver.mtu": "1400"}}`.',
  },
  'log-driver': {
    default: '`json-file`',
    description:
      'The default log driver for containers and services: `json-file`, `local`, `none` or a [forwarding driver](logs.md#log-driver-options).',
  },
  'log-opts': {
    description:
      'Default log options: `max-size`, `max-file`, `compress`, `mode`, `max-buffer-size`, and the options of the forwarding drivers, such as `syslog-address`.',
  },
  debug: {
    default: '`false`',
    description: '`true` sets the log level to `debug`, and overrides the key `log-level`.',
  },
};
