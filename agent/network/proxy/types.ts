import type {
  HostCertificate,
  HttpIngressSettings,
  ProxySample,
  ServiceRoutes,
} from '../../../shared/gen/shoal/v1/ingress.ts';
import type { Probe } from '../../../shared/model/http/probe.ts';
import type { HeldConnections } from '../model/types.ts';

/** A service's routes and the addresses of its ready tasks, by task ID. */
export type ProxiedService = Readonly<{
  routes: ServiceRoutes;
  backends: ReadonlyMap<string, string>;
  /** The source addresses of the requests that the service's own tasks send. See `LOCAL_TASKS`. */
  ownAddresses?: readonly string[];
  /** The addresses of the tasks whose hosts do not answer probes. If such a task is no backend, its safe requests are repeated. */
  silentAddresses?: readonly string[];
}>;

/** Stands for all addresses in `ProxyUpdate.localRange`. */
export const LOCAL_TASKS = 'local';

/** A change of the proxy's desired state. A removed entry has the value undefined. */
export type ProxyUpdate = Readonly<{
  /** If true, the update lists the whole state, and entries that it does not list are removed. */
  complete: boolean;
  settings: HttpIngressSettings;
  /** The source addresses with which this node's tasks connect to the host. */
  localRange?: string;
  /** By service ID. */
  services: ReadonlyMap<string, ProxiedService | undefined>;
  /** By host name. */
  certificates: ReadonlyMap<string, HostCertificate | undefined>;
  /** Key authorizations of ACME challenges, by token. */
  challenges: ReadonlyMap<string, string | undefined>;
}>;

/** The requests of one route to one task. The totals can restart at zero. */
export type TaskCounters = Readonly<{
  serviceId: string;
  taskId: string;
  route: string;
  begun: number;
  /** Counts a response when its headers arrive. */
  responses: number;
  /** Requests in progress, including streams. */
  current: number;
}>;

/** Without a path, the task must not receive a request. */
export type TaskProbe = Readonly<Omit<Probe, 'path'> & { path: string | undefined }>;

/** A task, with the address and port at which it receives a route's requests. */
export type RoutedTask = Readonly<{ taskId: string; address: string; port: number }>;

/** The numbers of requests that wait unread in tasks, as their nodes report them. */
export interface Backlogs {
  /** Sends a query for each task. Throws if the proxy's namespace is missing. */
  ask(tasks: readonly RoutedTask[]): void;
  /** Returns the reports since the previous call, by task ID. */
  take(): ReadonlyMap<string, number>;
  close(): void;
}

/** Configures the proxy process and reads its measurements. */
export interface HttpProxy {
  /**
   * Resolves when the change is in effect, so that no removed backend receives another request. With `tasks`, it does not
   * wait for slow work, such as certificates and routes that need a reload. The first update is complete. It starts the
   * process, or adopts a running one without closing any connection.
   */
  apply(update: ProxyUpdate, waitFor?: 'tasks' | 'all'): Promise<void>;
  /** Returns the traffic since the previous call. */
  sample(): Promise<ProxySample>;
  /** Returns the counters of the tasks that receive the requests of these services. */
  taskCounters(serviceIds: readonly string[]): Promise<TaskCounters[]>;
  /** Returns the counts of held requests. */
  heldRequests(): Promise<readonly HeldConnections[]>;
}
