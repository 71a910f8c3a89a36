/** The requests of one backend to one task since the previous reading. */
export type TaskReading = Readonly<{
  /** Requests in progress, including streams and uploads. */
  active: number;
  sent: number;
  /** Responses whose headers have arrived, and those among them that took longer than `SLOW_MS`. */
  responses: number;
  slow: number;
  /** Complete requests whose client left, or that timed out. The task can still be working on them. */
  abandoned: number;
  /** The requests of all proxies that wait unread in the task, as its node has just reported. It is 0 without a report. */
  backlog: number;
}>;

/** The requests of one backend of one proxy since the previous reading. */
export type QueueReading = Readonly<{
  elapsedMs: number;
  /** All new requests, including those that the proxy has rejected or holds. */
  arrived: number;
  /** Requests in the queue, and those that are held because the service has no task. */
  waiting: number;
  /** Requests whose client left while they waited. */
  left: number;
  /** All tasks that can receive requests, by server name. */
  tasks: ReadonlyMap<string, TaskReading>;
}>;

/** What a proxy does with a backend's requests until the next reading. */
export type QueuePolicy = Readonly<{
  /** The maximum numbers of requests in progress, by server name. Each is an integer of at least 1, or infinite. */
  limits: ReadonlyMap<string, number>;
  /** The limit of a task that is added before the next reading. */
  firstLimit: number;
  isNewestFirst: boolean;
  /** The fraction of the new requests that get status 503. */
  rejectedShare: number;
  /** If set, large uploads go before all other requests, and this fraction of them is rejected. */
  rejectedUploads?: number | undefined;
  /** True if the tasks work at their capacity, so that their throughput measures it. */
  isSaturated: boolean;
}>;

/** A quicker response has not waited in a backlog that matters. */
export const SLOW_MS = 250;
