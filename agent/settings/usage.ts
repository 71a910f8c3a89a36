/**
 * All flags of shoald. Each entry has the name, the placeholder for its value (empty for a boolean flag) and the help
 * text.
 */
export const FLAGS = [
  [
    'config-file',
    'PATH',
    'Configuration file (default: /etc/shoal/shoald.yaml, or daemon.json in /etc/shoal or /etc/docker)',
  ],
  ['state-dir', 'DIR', 'Directory for persistent state (default: /var/lib/shoal)'],
  [
    'run-dir',
    'DIR',
    'Directory for runtime state, such as sockets and PID files (default: /run/shoal)',
  ],
  ['socket', 'PATH', 'Unix socket of the Engine API (default: RUN-DIR/shoal.sock)'],
  [
    'host',
    'URL',
    'Serve the Engine API on tcp://ADDRESS:2376, or on unix:///PATH instead of --socket (also -H; repeatable)',
  ],
  [
    'tlsverify',
    '',
    'Use TLS on tcp:// addresses, and require client certificates signed by --tlscacert',
  ],
  ['tlscacert', 'PATH', 'CA certificate for verifying clients (default: ~/.docker/ca.pem)'],
  ['tlscert', 'PATH', 'TLS certificate of the Engine API (default: ~/.docker/cert.pem)'],
  ['tlskey', 'PATH', 'TLS private key of the Engine API (default: ~/.docker/key.pem)'],
  [
    'metrics-addr',
    'ADDRESS:PORT',
    'Serve Prometheus /metrics, /healthz and /readyz on this address, without TLS or authentication',
  ],
  [
    'host-program',
    'PATH',
    'Executable that provisions and removes hosts for node autoscaling (managers only)',
  ],
  [
    'acme-dns-program',
    'PATH',
    'Executable that creates and removes TXT records for DNS-01 challenges (managers only)',
  ],
  [
    'address-program',
    'PATH',
    'Executable that routes a floating address to a node (managers only)',
  ],
  ['replication-volume-group', 'NAME', 'LVM volume group that stores copies of replicated volumes'],
  [
    'replication-directory',
    'PATH',
    'Existing directory that stores copies of replicated volumes in files, for hosts without a disk for LVM (default: replicated-files in the state directory, if it exists)',
  ],
  [
    'volume-watchdog-device',
    'PATH',
    'Watchdog device that resets this host if the host loses contact with the managers and fails to stop using a CSI volume in time',
  ],
  [
    'maintenance',
    'MODE',
    'Maintenance that the cluster is allowed to perform on this host: all, upgrades, reboots or none (default: all)',
  ],
  [
    'dashboard-addr',
    'ADDRESS:PORT',
    'Serve the dashboard on this address, for example 127.0.0.1:2378, regardless of "shoal cluster update --dashboard" (managers only)',
  ],
  [
    'dashboard-cert',
    'PATH',
    "TLS certificate chain of the dashboard (default: a certificate issued by the cluster's CA)",
  ],
  ['dashboard-key', 'PATH', 'TLS private key for --dashboard-cert'],
  ['hostname', 'NAME', "Name of this node in the cluster (default: the system's hostname)"],
  [
    'advertise-addr',
    'ADDRESS',
    "Address advertised to other nodes (default: the host's address, if it has only one)",
  ],
  [
    'image-port',
    'PORT',
    'Port on which other nodes fetch images from this node, or 0 to disable (default: 7947)',
  ],
  ['raft-port', 'PORT', 'Port for Raft traffic between managers (default: 7946)'],
  ['ip-forward', 'true|false', 'Enable IP forwarding, which containers need (default: true)'],
  [
    'ip-forward-no-drop',
    '',
    'Let this host forward traffic that is not to or from a container, as a router does',
  ],
  [
    'allow-direct-routing',
    '',
    "Accept traffic to published ports that is sent directly to a container's IP address",
  ],
  ['cgroup-parent', 'GROUP', 'Parent cgroup for all containers (default: /shoal)'],
  [
    'default-runtime',
    'crun|runc',
    'OCI runtime for new containers (default: crun, or runc if crun is missing or too old)',
  ],
  ['containerd', 'SOCKET', 'Use the containerd at this socket instead of starting a private one'],
  ['insecure-registry', 'HOST:PORT', 'Allow plain HTTP connections to this registry (repeatable)'],
  ['label', 'KEY=VALUE', 'Set an engine label, for use in placement constraints (repeatable)'],
  [
    'node-generic-resource',
    'KIND=VALUE',
    'Advertise a resource that tasks can reserve: a count (gpu=2) or a named device (gpu=NAME) (repeatable)',
  ],
  ['log-level', 'LEVEL', 'Log level: debug, info, warn or error (default: info)'],
] as const;

/** The earlier names of flags, which keep working on the command line and in shoald.yaml. */
export const FLAG_ALIASES: ReadonlyMap<string, string> = new Map([
  ['advertise-address', 'advertise-addr'],
]);

const REPEATED: readonly string[] = ['host', 'insecure-registry', 'label', 'node-generic-resource'];

export const FLAG_NAMES: readonly string[] = [...FLAGS.map(([name]) => name), 'help', 'version'];

export const FLAG_OPTIONS = {
  ...Object.fromEntries(
    FLAGS.map(([name, value]) => [
      name,
      {
        type: value === '' ? 'boolean' : 'string',
        multiple: REPEATED.includes(name),
        ...(name === 'host' && { short: 'H' }),
      } as const,
    ]),
  ),
  help: { type: 'boolean', short: 'h' },
  version: { type: 'boolean', short: 'v' },
} as const;

const width = Math.max(...FLAGS.map(([name, value]) => name.length + value.length));

export const USAGE = `Usage: shoald [flags]

Run the Shoal daemon, which manages the containers on this host and its cluster membership. Requires root.

Flags:
${FLAGS.map(([name, value, help]) => `  --${`${name} ${value}`.padEnd(width + 1)}   ${help}`).join('\n')}
  --${'version'.padEnd(width + 1)}   Show the version
  --${'help'.padEnd(width + 1)}   Show this help

shoald runs in the foreground. To install it as a service, run "shoal node setup".
`;
