/** A request that takes longer than this is a long poll. Its latency says nothing about the task's load. */
export const LONG_POLL_MS = 10_000;

/** The requests of one backend to one task since the previous reading. */
export type TaskReading = Readonly<{
  /** Requests in progress, including WebSockets, streams and uploads. */
  active: number;
  sent: number;
  /** All responses whose headers have arrived, whether or not their latency was measured. */
  responses: number;
  /** The times from sending a request, or from its last byte, until its response's headers. */
  latenciesMs: readonly number[];
  /** The same times for responses with the content type of a static file, which `latenciesMs` omits. */
  filesMs: readonly number[];
  /** The same times for complete requests whose client left, or that timed out. The task can still be working on them. */
  abandonedMs: readonly number[];
}>;

/** The requests of one backend of one proxy since the previous reading. */
export type QueueReading = Readonly<{
  elapsedMs: number;
  timeoutMs: number;
  /** All new requests, including those that the proxy has rejected or holds. */
  arrived: number;
  /** Requests in the queue, and those that are held because the service has no task. */
  waiting: number;
  /** Requests whose client left while they waited. */
  left: number;
  /** The number of responses that each measured one stands for. A busy proxy measures only some of them. */
  weight: number;
  /** All tasks that can receive requests, by server name. */
  tasks: ReadonlyMap<string, TaskReading>;
}>;

/** What a proxy does with a backend's requests until the next reading. */
export type QueuePolicy = Readonly<{
  /** The maximum numbers of requests in progress, by server name. Each is an integer of at least 1. */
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
