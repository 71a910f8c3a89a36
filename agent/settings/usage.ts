/**
 * All flags of shoald. Each entry has the name, the placeholder for its value (empty for a boolean flag) and the help
 * text.
 */
export const FLAGS = [
  [
    'config-file',
    'PATH',
    'settings of this host (/etc/shoal/shoald.yaml, else daemon.json there or in /etc/docker)',
  ],
  ['state-dir', 'DIR', 'what outlives a restart of the host (/var/lib/shoal)'],
  ['run-dir', 'DIR', 'sockets and pids, gone with a restart of the host (/run/shoal)'],
  ['socket', 'PATH', 'the Engine API, for docker and shoal (RUN-DIR/shoal.sock)'],
  [
    'host',
    'URL',
    'the Engine API elsewhere: tcp://ADDRESS:2376, or unix:///PATH for --socket; may be repeated (also -H)',
  ],
  ['tlsverify', '', 'serve tcp:// by TLS, to clients with a certificate of --tlscacert'],
  ['tlscacert', 'PATH', 'the authority of client certificates (~/.docker/ca.pem)'],
  ['tlscert', 'PATH', 'the certificate of this host (~/.docker/cert.pem)'],
  ['tlskey', 'PATH', 'its key (~/.docker/key.pem)'],
  [
    'metrics-addr',
    'ADDRESS:PORT',
    'serve /metrics for Prometheus, /healthz and /readyz there, by plain HTTP to all who reach it',
  ],
  [
    'host-program',
    'PATH',
    'on managers: the program that makes hosts for tasks without room, and takes them back',
  ],
  [
    'dashboard-addr',
    'ADDRESS:PORT',
    'serve the dashboard there by HTTPS, where this host is a manager: 0.0.0.0:2378, or 127.0.0.1:2378 for this host alone',
  ],
  [
    'dashboard-cert',
    'PATH',
    "its certificate, with what it is signed by (one by the cluster's root)",
  ],
  ['dashboard-key', 'PATH', 'the key of --dashboard-cert'],
  ['hostname', 'NAME', "the node's name in the cluster (the host's own)"],
  ['advertise-address', 'ADDRESS', 'where other nodes reach this one (its only address)'],
  ['image-port', 'PORT', 'where other nodes get images of this one; 0: nowhere (7947)'],
  ['raft-port', 'PORT', 'where other managers reach this one for Raft (7946)'],
  ['ip-forward', 'true|false', 'enable IP forwarding, which containers need (true)'],
  ['ip-forward-no-drop', '', 'also forward traffic that does not belong to containers'],
  ['allow-direct-routing', '', "accept traffic for published ports at a container's own address"],
  ['cgroup-parent', 'GROUP', 'the cgroup that containers run below (/shoal)'],
  ['containerd', 'SOCKET', 'use a containerd that runs already, not a private one'],
  ['logger', 'PATH', 'the program that writes the output of containers'],
  ['insecure-registry', 'HOST:PORT', 'a registry that speaks plain HTTP; may be repeated'],
  ['label', 'KEY=VALUE', 'a label of this engine, for constraints; may be repeated'],
  [
    'node-generic-resource',
    'KIND=VALUE',
    'what tasks may reserve here: gpu=2, or gpu=NAME for each; may be repeated',
  ],
  ['log-level', 'LEVEL', 'debug, info, warn or error (info)'],
] as const;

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

export const USAGE = `shoald [FLAG]...   runs this host's containers, and the cluster's manager where it is one; needs root

${FLAGS.map(([name, value, help]) => `  --${`${name} ${value}`.padEnd(width + 1)}   ${help}`).join('\n')}
  --${'version'.padEnd(width + 1)}   print the version
  --${'help'.padEnd(width + 1)}   print this text

It stays in the foreground: "shoal setup" installs it as a service.
`;
