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
        'Present if a task does not listen on the port. Names the ports that it listens on.',
      ),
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
    RouteTraffic: object({
      Window: integer('The measured period in nanoseconds, which is at most 30 s.'),
      RequestsPerSecond: number(),
      ErrorsPerSecond: number('Responses with a 5xx status.'),
      Concurrent: number('Mean number of requests in progress, including open WebSockets.'),
      'Latency?': object(
        { P50: integer(), P95: integer(), P99: integer() },
        'Percentiles of the time until the response headers, in nanoseconds.',
      ),
    }),
  },
  operations: {
    'GET /routes': {
      id: 'RouteList',
      summary: 'List HTTP routes',
      ...READS,
      query: {
        'filters?': string(
          'JSON filters, as in `{"host":["shop.example.com"]}`. `service` matches a name or an ID, and `host` matches the routes that serve a host name.',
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
