/** The load and the service's properties during one second. */
export type Conditions = Readonly<{
  /** Mean arrivals of visitors per second. */
  rate: number;
  /** The number of visitors who arrive at the same moment. The default is 1. */
  clump?: number;
  /** Mean time for which a page occupies a worker. */
  cpuMs: number;
  /** The number of static files that are requested for each page. They do not count as visitors. */
  filesPerPage?: number;
  /** Whether static files need no worker, as with nginx in front of PHP-FPM. */
  hasFileServer?: boolean;
  /** Whether the workers of a replica share one CPU, so that each page slows down the others. */
  sharesCpu?: boolean;
  /** Whether the server reads every request at once, so that its node sees no backlog. */
  queuesInternally?: boolean;
  /** Whether each request takes exactly `cpuMs`. */
  isUniform?: boolean;
  /** Number of proxies, each of which balances and queues only its own requests. The default is 1. */
  proxies?: number;
  /** The first proxy's share of the requests. By default, all proxies get the same. */
  firstShare?: number;
  /** Workers per replica. The default is 1. */
  workers?: number;
  /** A replica responds with 503 if this many requests wait for a worker. */
  queueLimit?: number;
  /** Requests per second that the shared database handles. By default, there is no database. */
  databaseRate?: number;
  /** Number of workers that the shared host can run at full speed. */
  hostCores?: number;
  /** Time spent waiting for a dependency with unlimited capacity. */
  dependencyMs?: number;
  /** Each request waits for the dependency for a random further time of up to this length. */
  dependencySpreadMs?: number;
  /** The fraction of the requests that get status 500. */
  errorShare?: number;
  /** With more replicas than this, the database lacks connections, and most requests get status 500. */
  databaseClients?: number;
  /** Whether the application responds to everything with 503. */
  isInMaintenance?: boolean;
  /** Maximum number of requests in progress. Further clients give up. */
  clients?: number;
  /** Whether all visitors have the same address, as behind a load balancer that is not trusted. */
  hasOneAddress?: boolean;
  /** A visitor leaves after this long. The replica does not notice, and still processes the request. */
  patienceMs?: number;
  /** How often a visitor repeats a request that was abandoned or rejected. */
  retries?: number;
  /** Further requests that wait for `waitMs` without a worker, such as long polls. Their clients can also give up. */
  waiting?: Readonly<{ rate: number; waitMs: number; patienceMs?: number }>;
  /** Further requests of a single client, which abandons each of them. They get no response, and need no worker. */
  flood?: Readonly<{ rate: number; patienceMs: number }>;
  webSockets?: number;
  /** The number of clients that send one long poll of 30 s after another. */
  pollers?: number;
  /** After this long, the proxy responds with 504 and records no latency. The replica still processes the request. */
  timeoutMs?: number;
  /** The proxy measures the latency of one in this many responses. */
  sampling?: number;
  /** For this long after it becomes ready, a replica needs five times the CPU time. */
  coldMs?: number;
}>;
