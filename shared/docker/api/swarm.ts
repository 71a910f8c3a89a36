import type { ReasonJson } from '../../reasons/encoding.ts';
import type { ClosedPortFields } from './closed-ports.ts';
import type { DriverJson, StringMap, SwarmObjectJson } from './common.ts';
import type { PortJson, ResourcesJson, ServiceSpecJson, TaskSpecJson } from './service-spec.ts';

export type TlsInfoJson = Readonly<{ TrustRoot: string }>;

export type SwarmJson = Readonly<{ JoinTokens: Readonly<{ Worker: string; Manager: string }> }>;

export type ClusterJson = SwarmJson &
  Readonly<{
    DataPathPort?: number;
    DefaultAddrPool?: readonly string[];
    Spec: Readonly<{
      Mesh?: Readonly<{ Enabled: boolean }>;
      AddressRanges?: Readonly<Record<string, string>>;
    }>;
  }>;

export type NodeJson = SwarmObjectJson &
  Readonly<{
    Spec: Readonly<{
      Name?: string;
      Role: string;
      Availability: string;
      Labels?: StringMap | null;
      /** The deadline of a drain, as Unix time in milliseconds. */
      DrainUntil?: number;
      KeepVolumes?: boolean;
      AllowDowntime?: boolean;
    }>;
    Description: Readonly<{
      /** Absent, like the other fields, until the node has connected for the first time. */
      Hostname?: string;
      Resources?: ResourcesJson;
      Platform?: Readonly<{ Architecture?: string; OS?: string }>;
      Engine?: Readonly<{ EngineVersion?: string; Labels?: StringMap }>;
      TLSInfo?: TlsInfoJson;
      CSIInfo?: readonly Readonly<{ PluginName: string }>[];
    }>;
    Status: Readonly<{
      State: string;
      Addr?: string;
      Message?: string;
      DiskPressure?: boolean;
      OutwardOnly?: boolean;
      /** The node has joined, but receives no task until its paths work. `Message` has the reason. */
      Joining?: boolean;
      DownRule?: string;
      Mesh?: Readonly<{
        Addr: string;
        Phase: 'off' | 'prepared' | 'sending' | 'enforced';
        MeshProblem?: string;
        UnderlayProblem?: string;
      }>;
    }>;
    ManagerStatus?: Readonly<{ Leader?: boolean; Reachability: string; Addr?: string }>;
  }>;

export type ServiceJson = SwarmObjectJson &
  Readonly<{
    Spec: ServiceSpecJson;
    PreviousSpec?: ServiceSpecJson;
    Endpoint?: Readonly<{ Ports?: readonly PortJson[] | null }>;
    UpdateStatus?: Readonly<{ State?: string; Message?: string; Reason?: ReasonJson }>;
    /** Set until all `pre_start` steps of the spec have succeeded. */
    PreStartStatus?: Readonly<{ Completed: number; Failed: boolean; TaskID?: string }>;
    /** Run times of a job. `LastExecution` is set if it has run, and `NextExecution` if it has a schedule. */
    JobStatus?: Readonly<{ LastExecution?: string; NextExecution?: string }>;
    /** The reason why the service's addresses or ports could not be allocated. */
    AllocationError?: string;
    /** Why a task that has to move to another node keeps running. */
    MoveProblem?: string;
    ServiceStatus?: Readonly<{
      RunningTasks: number;
      DesiredTasks: number;
      CompletedTasks?: number;
    }>;
  }>;

export type TaskJson = Readonly<{
  ID: string;
  CreatedAt?: string;
  /** Absent or empty for the network attachment of a standalone container. */
  ServiceID?: string;
  Slot?: number;
  /** The number of the `pre_start` step that the task runs, from 1. It is 0 for a one-off task. */
  PreStartStep?: number;
  /** Set if this task only records an earlier run of the task with this ID. */
  ExitOf?: string;
  NodeID?: string;
  Spec: TaskSpecJson;
  DesiredState: string;
  Status: Readonly<{
    Timestamp: string;
    State: string;
    Message?: string;
    Err?: string;
    /** The code of `Err`, or of `Message` if there is no error. */
    Reason?: ReasonJson;
    ContainerStatus?: Readonly<{ ContainerID?: string }>;
    /** When the task first became ready. */
    ReadyAt?: string;
    /** How often the node has started the task's container again. */
    Restarts?: number;
    /** Whether the task has new data, and has not listened on a TCP port yet. */
    Importing?: boolean;
    /** The targets of the mounts that were empty, if the task has failed during its first writes to them. */
    IncompleteData?: readonly string[];
  }> &
    ClosedPortFields;
}>;

/** A secret or config. The API never returns the data of a secret. */
export type FileJson = SwarmObjectJson &
  Readonly<{
    Spec: Readonly<{
      Name: string;
      Labels?: StringMap | null;
      Data?: string;
      Driver?: DriverJson | undefined;
      Templating?: DriverJson;
    }>;
  }>;

/** Returns the field `Spec` of a request to create a cluster, or no field if the defaults apply. */
export function initialSpec(hasMesh: boolean, ranges: Readonly<Record<string, string>>) {
  const Spec = {
    ...(hasMesh && { Mesh: { Enabled: true } }),
    ...(Object.keys(ranges).length > 0 && { AddressRanges: ranges }),
  };
  return Object.keys(Spec).length > 0 ? { Spec } : {};
}
