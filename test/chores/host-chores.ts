// The chores that take one of Shoal's hosts away for a while. They affect every stack of the cluster.

export type Absence = 'down' | 'drained';

/** An `orderly` reboot is that of `systemctl reboot`, and a `planned` one is that of `shoal cluster reboot`. */
export type Reboot = 'orderly' | 'planned';

/** The operations on one of Shoal's hosts. */
export type HostControl = Readonly<{
  /** Shuts the host down or kills it, and waits until the managers have marked its node as down. */
  stop(how: 'stop' | 'kill'): Promise<void>;
  /** Starts `shoal cluster reboot HOST`, and shuts the host down when it requests that. */
  planReboot(): Promise<void>;
  /** Starts the host. After `planReboot`, it also waits for the command, and throws if that fails. */
  start(): Promise<void>;
  /** Runs `shoal node COMMAND HOST FLAGS`. Throws if it fails. */
  node(command: string, ...flags: string[]): Promise<void>;
}>;

export type HostChore = Readonly<{
  absence: Absence;
  /** If it is set, Compose's host reboots too. */
  reboot?: Reboot;
  /** Set if the host cannot report anything before it goes away. */
  isAbrupt?: true;
  begin(host: HostControl): Promise<void>;
  end(host: HostControl): Promise<void>;
}>;

const TABLE = {
  reboot: {
    absence: 'down',
    reboot: 'orderly',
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

/** Takes the place of the chore `reboot` on some hosts. */
export const PLANNED_REBOOT: HostChore = {
  ...TABLE.reboot,
  reboot: 'planned',
  begin: (host) => host.planReboot(),
};
