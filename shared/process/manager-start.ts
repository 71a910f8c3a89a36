import type { PressureSettings } from '../disk/pressure.ts';
import type { ClusterSpec } from '../gen/shoal/v1/objects.ts';

/**
 * The startup configuration that shoald sends to a manager process as JSON on standard input. It uses a pipe because a
 * bootstrap includes the cluster's signing key, which must not appear in argv, in the environment, or unencrypted on
 * disk.
 */
export type ManagerStart = Readonly<{
  nodeId: string;
  clusterId: string;
  /** The directory for the Raft log and snapshots. */
  stateDir: string;
  /** The directory with node.pem (key and certificate) and ca.crt. shoald rewrites them on renewal. */
  certificateDir: string;
  /** The Unix socket on which the manager serves the local shoald. */
  socketPath: string;
  /** The listen and advertise addresses for gRPC and Raft, as host:port. */
  listenAddress: string;
  advertiseAddress: string;
  raftListenAddress: string;
  raftAdvertiseAddress: string;
  /** The key that decrypts the Raft log and the TLS key when autolock is on, as printed by `swarm unlock-key`. */
  unlockKey?: string;
  /** The absolute path of the operator's program that provisions and removes hosts for node autoscaling. */
  hostProgram?: string;
  /** The absolute path of the operator's program that creates and removes the TXT records of DNS-01 challenges. */
  acmeDnsProgram?: string;
  /** The absolute path of the operator's program that routes a floating address to a node. */
  addressProgram?: string;
  /** The host's outbound proxies, for requests to an ACME server. */
  proxies?: Readonly<{ http: string; https: string; except: string }>;
  /** The host's thresholds of disk pressure, which the backups must not cross. */
  diskPressure?: PressureSettings | undefined;
  mode: ManagerMode;
}>;

/** The IP addresses that an operator has given for managers, by node id. They precede those in the Raft log. */
export type MovedPeers = Readonly<Record<string, string>>;

export type ManagerMode =
  /** Start as the first manager of a new cluster. */
  | Readonly<{ kind: 'bootstrap'; bootstrap: ClusterBootstrap }>
  /**
   * Resume from the Raft log. If there is no log, or this manager was removed from the Raft group, ask a manager in
   * `remotes` (host:port) to add this one.
   */
  | Readonly<{ kind: 'run'; remotes: readonly string[]; movedPeers?: MovedPeers }>
  /** Start as the first manager of a cluster that is restored from a backup. */
  | Readonly<{ kind: 'restore'; restore: ClusterRestore }>
  /** Resume from the Raft log as the only member, because the other managers are permanently lost. */
  | Readonly<{ kind: 'force-new' }>;

export type ClusterRestore = Readonly<{
  hostname: string;
  /** Set to hold all services for a disaster recovery. */
  recovery?: RecoveryStart | undefined;
  /** The store index at which the backup was taken. */
  index: number;
  /** The chunks of the store snapshot, in base64. */
  chunks: readonly string[];
  /** Set for a drill. The root's key is stored if the original cluster has an external CA. */
  drill?: Readonly<{ rootKeyPem: string }> | undefined;
}>;

/** The fields of `Recovery` (recovery.proto) that the client chooses. */
export type RecoveryStart = Readonly<{ backup: string; untilMs: number; nodes: number }>;

export type ClusterBootstrap = Readonly<{
  rootCertificatePem: string;
  rootKeyPem: string;
  hostname: string;
  /** The node's availability, which is 0 for active, 1 for pause and 2 for drain. */
  availability: number;
  defaultAddressPools: readonly string[];
  subnetSize: number;
  dataPathPort: number;
  /**
   * The cluster spec. Like the other fields, it is already validated and has its defaults filled in
   * (`shared/model/cluster/cluster-spec.ts`).
   */
  spec: ClusterSpec;
}>;

/** The default cluster ports. They match Swarm's, so that existing firewall rules keep working. */
export const CONTROL_PORT = 2377;
export const RAFT_PORT = 7946;
export const DATA_PATH_PORT = 4789;
/** The port for image transfers between nodes. Swarm has no equivalent. */
export const IMAGE_PORT = 7947;
