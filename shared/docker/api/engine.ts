import type { ClusterVolumeJson } from './cluster-volume.ts';
import type { StringMap } from './common.ts';

/** The response of `GET /info`. */
export type InfoJson = Readonly<{
  ID: string;
  Name: string;
  ServerVersion: string;
  Containers: number;
  Images: number;
  LoggingDriver?: string;
  SecurityOptions?: readonly string[] | null;
  Swarm: Readonly<{
    NodeID: string;
    NodeAddr: string;
    LocalNodeState: string;
    ControlAvailable: boolean;
    Nodes?: number;
    Managers?: number;
    RemoteManagers?: readonly Readonly<{ NodeID: string }>[] | null;
    Cluster?: Readonly<{ ID: string }>;
    /** Present if the cluster is a drill. */
    Drill?: true;
  }>;
  Warnings?: readonly string[] | null;
}>;

export type NetworkJson = Readonly<{
  Id: string;
  Name: string;
  Scope: string;
  Driver: string;
  Created?: string;
  EnableIPv6?: boolean;
  Internal?: boolean;
  Attachable?: boolean;
  Ingress?: boolean;
  ConfigOnly?: boolean;
  ConfigFrom?: Readonly<{ Network?: string }>;
  IPAM?: Readonly<{ Driver?: string; Config?: readonly AddressPoolJson[] | null }>;
  Options?: StringMap | null;
  Labels?: StringMap | null;
}>;

export type AddressPoolJson = Readonly<{ Subnet?: string }>;

export type VolumeJson = Readonly<{
  Name: string;
  Driver: string;
  Mountpoint?: string;
  Labels?: StringMap | null;
  Options?: StringMap | null;
  CreatedAt?: string;
  ClusterVolume?: ClusterVolumeJson;
}>;

export type ImageJson = Readonly<{
  Id: string;
  RepoTags?: readonly string[] | null;
  RepoDigests?: readonly string[] | null;
  Size: number;
}>;

export type EventJson = Readonly<{
  Type: string;
  Action: string;
  Actor: Readonly<{ ID: string; Attributes?: StringMap }>;
  timeNano: number;
  time: number;
}>;
