import type { NamedHostRoutes } from '../../shared/model/host-routes.ts';

/** A manager, as this host reaches it. */
export type ReachedManager = Readonly<{
  address: string;
  /** Why it did not answer; undefined: it did. */
  error?: string;
  /** Its clock less ours. */
  clockAheadMs?: number;
  /** How far that may be wrong. */
  errorMs?: number;
}>;

/** One container of another host, asked from a container here over an overlay network. */
export type OverlayPath = Readonly<{ host: string; isOpen: boolean; isEncrypted?: boolean }>;

/** The kernel's measurements on the TCP connections to another node. `sent` and `lost` count segments. */
export type TcpPath = Readonly<{
  peer: string;
  roundTripMs: number;
  mtu: number;
  sent: number;
  lost: number;
}>;

export type NetworkCheck = Readonly<{
  /** `router` is unrestricted forwarding that the settings ask for, and `open` is unrestricted forwarding otherwise. */
  forwarding: readonly Readonly<{
    family: 'ip' | 'ip6';
    state: 'unused' | 'disabled' | 'restricted' | 'router' | 'open';
  }>[];
  dnsServers: readonly Readonly<{ address: string; error?: string }>[];
  /** This host and, on a manager, all other nodes. */
  hosts: readonly NamedHostRoutes[];
  networks: readonly Readonly<{ name: string; subnets: readonly string[] }>[];
  /** Nodes that do not accept inbound connections. */
  outwardOnly: readonly Readonly<{ hostname: string; address: string }>[];
  /** The largest MTU of this host's overlay networks. */
  overlayMtu: number;
  paths: readonly TcpPath[];
}>;

export type ClusterNode = Readonly<{
  hostname: string;
  isManager: boolean;
  isReachable: boolean;
  version: string;
  overlayMtu: number;
}>;

export type HostCheck = Readonly<{
  /** `6.1.0-42-amd64`. */
  kernelVersion: string;
  disk: Readonly<{ path: string; freeBytes: number; totalBytes: number; freeFilesRatio: number }>;
  /** Of `timedatectl`; undefined where it does not say. */
  isClockSynchronized: boolean | undefined;
  /** What the daemon warns of in `docker info`. */
  warnings: readonly string[];
  /** Undefined: this host is in no cluster. */
  cluster:
    | Readonly<{
        isLocked: boolean;
        managers: readonly ReachedManager[];
        overlay: readonly OverlayPath[];
        /** Known to managers only. */
        nodes: readonly ClusterNode[] | undefined;
      }>
    | undefined;
  /** Absent if the check failed. */
  network?: NetworkCheck | undefined;
}>;

export type Finding = Readonly<{
  /** What was looked at: `disk`, `clock`. */
  check: string;
  /** A problem stops something now, a warning may later. */
  level: 'problem' | 'warning' | 'ok';
  text: string;
  /** Empty when all is well. */
  remedy: string;
}>;
