import type { Facts } from '../../../cli/provision/facts.ts';

/** A new server with a public address. */
export const EMPTY_SERVER: Facts = {
  hostname: 'h2',
  os: { ID: 'debian', VERSION_ID: '12', PRETTY_NAME: 'Debian 12' },
  architecture: 'amd64',
  isRoot: true,
  hasSystemd: true,
  hasIproute: true,
  clockOffsetMs: 0,
  isClockSynchronized: true,
  freeBytes: 20 * 2 ** 30,
  listeners: [{ port: 22, protocol: 'tcp', program: 'sshd' }],
  ufw: 'Status: inactive',
  firewalld: '',
  hasInputDropPolicy: false,
  hasDocker: false,
  hasWireguardTools: false,
  shoal: 'absent',
  hasRelay: false,
  hasClusterState: false,
  membership: undefined,
  ssh: { client: '198.51.100.9', server: '203.0.113.2', port: 22 },
  addresses: ['203.0.113.2'],
  routes: ['203.0.113.0/24'],
  routeSource: '203.0.113.2',
  reachableManagers: ['203.0.113.1'],
};
