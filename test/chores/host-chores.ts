// The chores that take one of Shoal's hosts away for a while. They affect every stack of the cluster.

export type Absence = 'down' | 'drained';

/** The operations on one of Shoal's hosts. */
export type HostControl = Readonly<{
  /** Stops the host with SIGTERM or SIGKILL, and waits until the managers have marked its node as down. */
  stop(how: 'stop' | 'kill'): Promise<void>;
  start(): Promise<void>;
  /** Runs `shoal node COMMAND HOST FLAGS`. Throws if it fails. */
  node(command: string, ...flags: string[]): Promise<void>;
}>;

export type HostChore = Readonly<{
  absence: Absence;
  /** Set if Compose's host reboots too. */
  rebootsCompose?: true;
  /** Set if the host cannot report anything before it goes away. */
  isAbrupt?: true;
  begin(host: HostControl): Promise<void>;
  end(host: HostControl): Promise<void>;
}>;

const TABLE = {
  reboot: {
    absence: 'down',
    rebootsCompose: true,
    begin: (host) => host.stop('stop'),
    end: (host) => host.start(),
  },
  outage: {
    absence: 'down',
    isAbrupt: true,
    begin: (host) => host.stop('kill'),
    end: (host) => host.start(),
  },
  drain: {
    absence: 'drained',
    begin: (host) => host.node('drain', '--wait'),
    end: (host) => host.node('activate'),
  },
} as const satisfies Record<string, HostChore>;

export type HostChoreName = keyof typeof TABLE;
export const HOST_CHORES: Readonly<Record<HostChoreName, HostChore>> = TABLE;
