import { returns, type Section } from './operation.ts';
import { boolean, integer, object, oneOf, ref, string, time } from './schema.ts';
import { READS } from './services.ts';

export const HTTP_ROUTES: Section = {
  name: 'HTTP routes',
  description: 'The state and traffic of HTTP routes. See docs/guides/http.md.',
  schemas: {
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
      },
      'A request or a warning.',
    ),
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
          'The ID of a service whose routes and published web ports are visited first. It can be repeated.',
        ),
        'dns?': string('The ID of a service whose host names are looked up. It can be repeated.'),
      },
      responses: returns("The routes and proxy problems in the caller's scope.", ref('Routes')),
    },
  },
};
