import type { Integer, Timestamp } from './common.ts';

/** The response of `GET /routes`, which Docker does not have. */
export type RoutesJson = Readonly<{
  /** The daemon's time, for the remaining lifetime of the certificates. */
  Now: Timestamp;
  Routes: readonly RouteJson[];
  /** Number of nodes that should run a proxy. */
  Proxies: Integer;
  ProxyProblems: readonly Readonly<{ NodeID: string; Hostname: string; Message: string }>[];
  /** The results for the services that the request has named in `probe`. Absent if there are none. */
  Visits?: readonly VisitJson[];
}>;

export type VisitJson = Readonly<{
  ServiceID: string;
  ServiceName: string;
  /** The name of the route. A visit has either this field or `PublishedPort`. */
  Route?: string;
  PublishedPort?: Integer;
  /** The status of the last response. Absent if there was no HTTP response. */
  Status?: Integer;
  /** The title of the page. Absent for a route that restricts access. */
  Title?: string;
  /** The path of the last request, unless that is the address itself. */
  Path?: string;
  /** The target of a redirect that was not followed. */
  Location?: string;
  /** Present if the site does not work. */
  Error?: string;
  /** The task that has received the requests. */
  TaskID: string;
  /** When the first request was sent. */
  Time: Timestamp;
}>;

export type RouteJson = Readonly<{
  ServiceID: string;
  ServiceName: string;
  /** The route's name within the service. An unnamed route is `default`. */
  Name: string;
  Hosts: readonly RouteHostJson[];
  Path: string;
  /** The port that the tasks listen on. */
  Port: Integer;
  /** Number of tasks that receive requests. */
  ReadyBackends: Integer;
  /** Number of tasks that should run. */
  DesiredBackends: Integer;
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
  /** Present during a canary update. */
  Canary?: Readonly<{
    /** The fraction of the requests that the canary tasks receive. */
    Share: number;
    /** The canary tasks' part of the route's traffic. */
    Traffic?: RouteTrafficJson;
  }>;
}>;

export type RouteHostJson = Readonly<{
  Host: string;
  /** The certificate that the proxies present. */
  Certificate?: Readonly<{
    /** `acme`, `cluster` or `secret`. */
    Source: string;
    Issuer: string;
    NotAfter: Timestamp;
  }>;
  /** Whether an ACME order is in progress. */
  CertificatePending: boolean;
  /** Why a certificate could not be obtained or renewed. */
  CertificateError?: string;
  /** Whether DNS has an address for the name. Present for the services that the request has named in `dns`, unless Shoal keeps the record or the name is local. */
  Dns?: 'found' | 'missing' | 'unknown';
}>;

/** Durations are in nanoseconds. */
export type RouteTrafficJson = Readonly<{
  /** The measured period in nanoseconds, which is at most 30 s. */
  Window: Integer;
  RequestsPerSecond: number;
  /** Responses with a 5xx status, and responses that a task broke off. */
  ErrorsPerSecond: number;
  /** Complete requests whose client left before the response began. `RequestsPerSecond` does not include them. */
  AbandonedPerSecond?: number;
  /** Requests that the queue has rejected with status 503. `RequestsPerSecond` and `ErrorsPerSecond` include them. */
  RejectedPerSecond?: number;
  /** The requests that wait in the proxies' queues now. Absent while no proxy limits the requests per task. */
  Waiting?: Integer;
  /** Mean number of requests in progress, including open WebSockets. */
  Concurrent: number;
  /** Percentiles of the time until the response headers, in nanoseconds. */
  Latency?: Readonly<{ P50: Integer; P95: Integer; P99: Integer }>;
}>;
