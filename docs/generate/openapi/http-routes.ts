import { returns, type Section } from './operation.ts';
import { array, boolean, integer, number, object, oneOf, ref, string, time } from './schema.ts';
import { READS } from './services.ts';

export const HTTP_ROUTES: Section = {
  name: 'HTTP routes',
  description: 'The state and traffic of HTTP routes. See docs/guides/http.md.',
  schemas: {
    Route: object({
      ServiceID: string(),
      ServiceName: string(),
      Name: string("The route's name within the service. An unnamed route is `default`."),
      Hosts: array(
        object({
          Host: string(),
          'Certificate?': object(
            { Source: oneOf(['cluster', 'acme', 'secret']), Issuer: string(), NotAfter: time() },
            'The certificate that the proxies present.',
          ),
          CertificatePending: boolean('Whether an ACME order is in progress.'),
          'CertificateError?': string('Why a certificate could not be obtained or renewed.'),
        }),
      ),
      Path: string(),
      Port: integer('The port that the tasks listen on.'),
      ReadyBackends: integer('Number of tasks that receive requests.'),
      DesiredBackends: integer('Number of tasks that should run.'),
      'PortProblem?': string(
        'Present if a task does not listen on the port. Names the ports that it listens on. Also reports a target of forward-auth that has no route with its port.',
      ),
      'Failure?': string('Present while the last three or more requests have all failed.'),
      'ProbeError?': string('Present if the probe that `probe` has asked for has failed.'),
      'RedirectTo?': string(
        'The URL that the route redirects to. Such a route does not use the port or the tasks.',
      ),
      'Traffic?': ref('RouteTraffic', 'Absent while no proxy reports to the leader.'),
      'Canary?': object(
        {
          Share: number('The fraction of the requests that the canary tasks receive.'),
          'Traffic?': ref('RouteTraffic', "The canary tasks' part of the route's traffic."),
        },
        'Present during a canary update.',
      ),
    }),
    AccessLogLine: object(
      {
        'Time?': time('When the request ended.'),
        'Node?': string('The host name of the proxy node.'),
        'Client?': string("The client's address."),
        'Scheme?': oneOf(['http', 'https']),
        'Protocol?': string('The HTTP version, such as `HTTP/1.1`.'),
        'Method?': string(),
        'Host?': string(),
        'Path?': string(),
        'Query?': string('The query string, with `***` in place of each value.'),
        'Status?': integer('Absent if no response was sent.'),
        'Error?': string('Why the request failed, or why the proxy rejected it.'),
        'ReceivedBytes?': integer('Size of the request with its headers.'),
        'SentBytes?': integer('Size of the response with its headers.'),
        'DurationMs?': integer('Time from the start of the request to the end of the response.'),
        'ResponseMs?': integer('Time that the task needed for the response headers.'),
        'Retries?': integer('Number of further attempts to reach a task.'),
        'ServiceID?': string(),
        'Service?': string(),
        'Route?': string(),
        'TaskID?': string(),
        'UserAgent?': string(),
        'Referer?': string('The referring URL without user information and query.'),
        'Warning?': string('Set instead of the fields above, for example if lines were dropped.'),
        'Incomplete?': boolean('Set in a warning if the log of a node could not be read.'),
        'Outdated?': boolean('Set in a warning if a node is too old to have an access log.'),
      },
      'A request or a warning.',
    ),
    RouteTraffic: object({
      Window: integer('The measured period in nanoseconds, which is at most 30 s.'),
      RequestsPerSecond: number(),
      ErrorsPerSecond: number('Responses with a 5xx status, and responses that a task broke off.'),
      Concurrent: number('Mean number of requests in progress, including open WebSockets.'),
      'Latency?': object(
        { P50: integer(), P95: integer(), P99: integer() },
        'Percentiles of the time until the response headers, in nanoseconds.',
      ),
    }),
  },
  operations: {
    'GET /routes/logs': {
      id: 'RouteLogs',
      summary: 'Read the access log of all nodes',
      ...READS,
      query: {
        'filters?': string(
          'JSON filters, as in `{"status":["5xx"]}`. The names are `host`, `service`, `status`, `method`, `path`, `client` and `node`.',
        ),
        'since?': string('A Unix time, an RFC 3339 time, or a duration before now.'),
        'until?': string('Like `since`. It cannot be combined with `follow`.'),
        'tail?': string('Number of matching requests to return from the end, or `all`.'),
        'follow?': boolean('Whether to keep sending new requests.'),
      },
      responses: {
        200: {
          description: "One JSON object per line, for the services in the caller's scope.",
          type: 'application/x-ndjson',
          schema: ref('AccessLogLine'),
        },
      },
    },
    'GET /routes': {
      id: 'RouteList',
      summary: 'List HTTP routes',
      ...READS,
      query: {
        'filters?': string(
          'JSON filters, as in `{"host":["shop.example.com"]}`. `service` matches a name or an ID, and `host` matches the routes that serve a host name.',
        ),
        'probe?': string(
          'The ID of a service whose routes receive a probe first. It can be repeated.',
        ),
      },
      responses: returns(
        "The routes and proxy problems in the caller's scope.",
        object({
          Now: time("The daemon's time."),
          Routes: array(ref('Route')),
          Proxies: integer('Number of nodes that should run a proxy.'),
          ProxyProblems: array(object({ NodeID: string(), Hostname: string(), Message: string() })),
        }),
      ),
    },
  },
};
