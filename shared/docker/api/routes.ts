/** The response of `GET /routes`, which Docker does not have. */
export type RoutesJson = Readonly<{
  /** The daemon's time, for the remaining lifetime of the certificates. Older daemons omit it. */
  Now?: string;
  Routes: readonly RouteJson[];
  /** Number of nodes that should run a proxy. */
  Proxies: number;
  ProxyProblems: readonly Readonly<{ NodeID: string; Hostname: string; Message: string }>[];
}>;

export type RouteJson = Readonly<{
  ServiceID: string;
  ServiceName: string;
  Name: string;
  Hosts: readonly RouteHostJson[];
  Path: string;
  Port: number;
  ReadyBackends: number;
  DesiredBackends: number;
  /** Explains why a task does not listen on `Port`, or that the target of `forward-auth` is missing. */
  PortProblem?: string;
  /** Present while the last requests have all failed. */
  Failure?: string;
  /** Present if the probe that the request has asked for has failed. */
  ProbeError?: string;
  /** The URL that the route redirects to. Such a route does not use `Port` or the tasks. */
  RedirectTo?: string;
  /** Absent while no proxy reports. */
  Traffic?: RouteTrafficJson;
  Canary?: Readonly<{ Share: number; Traffic?: RouteTrafficJson }>;
}>;

export type RouteHostJson = Readonly<{
  Host: string;
  Certificate?: Readonly<{ Source: string; Issuer: string; NotAfter: string }>;
  CertificatePending: boolean;
  CertificateError?: string;
}>;

/** Durations are in nanoseconds. */
export type RouteTrafficJson = Readonly<{
  Window: number;
  RequestsPerSecond: number;
  ErrorsPerSecond: number;
  Concurrent: number;
  Latency?: Readonly<{ P50: number; P95: number; P99: number }>;
}>;
