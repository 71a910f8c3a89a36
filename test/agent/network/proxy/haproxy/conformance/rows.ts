// The table of the conformance suite. Each scenario runs in every variant that it does not exclude.

import type { HttpRoute } from '../../../../../../shared/gen/shoal/v1/ingress.ts';
import type { Fields } from './wire.ts';

export type Variant = Readonly<{
  client: 'h1' | 'h2';
  task: 'http' | 'h2c';
  /** Whether the connections of the client and the task have carried a request before. */
  connection: 'new' | 'reused';
  /** Whether bodies have a `content-length`. */
  body: 'sized' | 'unsized';
}>;

export type Step =
  /** Parts of the own message. `half` is half of the body, and `flood` is more than all buffers hold. */
  | ('partial-head' | 'head' | 'half' | 'flood' | 'end' | 'continue' | 'hints')
  /** `excess` is a whole further message after the body. `empty` is a header section that ends the message. */
  | ('excess' | 'garbage' | 'empty')
  /** `close` sends a FIN, `reset` an RST, and `cancel` resets the stream if the protocol has streams. */
  | ('close' | 'reset' | 'cancel')
  /** Waits for a part of the other side's message. */
  | ('await-continue' | 'await-body' | 'await-end')
  /** Waits until the other side has received everything that was sent, for a part of the short timeout, or for longer than that timeout. */
  | ('sync' | 'delay' | 'pause');

/** A status stands for a complete response. With `aborted`, the client sees that the response is incomplete. */
export type Outcome = number | 'aborted' | 'refused' | 'left';

export type Scenario = Readonly<{
  name: string;
  client: readonly Step[];
  /** The task runs these steps when the request's headers arrive. After the last step, a side stalls. */
  task: readonly Step[];
  /** The acceptable results for the client. */
  outcomes: readonly Outcome[];
  /** The acceptable results for the task. With `abandoned`, it sees that nobody waits for the rest of its response. */
  taskSees?: readonly ('nothing' | 'complete' | 'aborted' | 'abandoned')[];
  /** The number of errors in the route's sample. The default is 0. */
  errors?: number;
  /** The numbers of abandoned and rejected requests in the route's sample. The defaults are 0. */
  abandoned?: number;
  rejected?: number;
  /** How often the task receives the request at most. The default is 1. */
  runs?: number;
  only?: Partial<Variant>;
  method?: string;
  path?: string;
  status?: number;
  /** Headers that must arrive unchanged if the exchange succeeds. */
  request?: Fields;
  response?: Fields;
  route?: Partial<HttpRoute>;
  /** The number of tasks. The default is 1. */
  replicas?: number;
  /** Whether the proxy's timeouts for clients are shortened. */
  isClientSlow?: boolean;
}>;

/** Some rows fail if the test process is suspended for more than half of this time. */
export const SHORT_TIMEOUT_MS = 4500;

const SEND: Step[] = ['head', 'half', 'half', 'end'];
const RESPOND: Step[] = ['await-end', ...SEND];
const route = { timeoutMs: SHORT_TIMEOUT_MS };
const get = { method: 'GET', client: ['empty'], task: RESPOND, outcomes: [200] } as const;
const once = { connection: 'new', body: 'sized' } as const;

const NORMAL: Scenario[] = [
  { name: 'a POST', client: SEND, task: RESPOND, outcomes: [200], taskSees: ['complete'] },
  { name: 'a GET', ...get },
  {
    name: 'a large upload',
    client: ['head', 'flood', 'end'],
    task: RESPOND,
    outcomes: [200],
    only: { connection: 'new' },
  },
  {
    name: 'a response without a body',
    client: SEND,
    task: ['await-end', 'empty'],
    status: 204,
    outcomes: [204],
  },
  {
    name: 'an error of the task',
    client: SEND,
    task: RESPOND,
    status: 500,
    outcomes: [500],
    errors: 1,
  },
  { name: 'early hints', client: SEND, task: ['hints', 'sync', ...RESPOND], outcomes: [200] },
  ...[429, 503].map(
    (status): Scenario => ({
      name: `a rejection with status ${status}`,
      ...get,
      only: once,
      status,
      outcomes: [status],
      errors: Number(status === 503),
      rejected: 1,
    }),
  ),
  {
    name: 'a client that expects 100 Continue',
    request: [['expect', '100-continue']],
    client: ['head', 'await-continue', 'half', 'half', 'end'],
    task: ['continue', ...RESPOND],
    outcomes: [200],
  },
  {
    name: 'a response that starts during the upload',
    client: ['head', 'half', 'await-body', 'half', 'end'],
    task: ['head', 'half', 'await-end', 'half', 'end'],
    outcomes: [200],
    taskSees: ['complete'],
  },
];

/** RFC 9110, 15.6.3 and 15.6.5, and RFC 9112, 8. */
const TASK_FAULTS: Scenario[] = [
  ...(['close', 'reset', 'cancel'] as const).flatMap((fault): Scenario[] => {
    const only = fault === 'cancel' ? ({ task: 'h2c' } as const) : {};
    const failed = { only, errors: 1, outcomes: [502] };
    const truncated = { only, errors: 1, client: SEND, outcomes: ['aborted'] } as const;
    return [
      {
        name: `task: ${fault} before the request body`,
        ...failed,
        client: ['head'],
        task: [fault],
      },
      {
        name: `task: ${fault} in the request body`,
        ...failed,
        client: ['head', 'half'],
        task: ['await-body', fault],
      },
      {
        name: `task: ${fault} in a large upload`,
        ...failed,
        client: ['head', 'flood'],
        task: ['await-body', fault],
      },
      {
        name: `task: ${fault} after the request`,
        ...failed,
        client: SEND,
        task: ['await-end', fault],
      },
      {
        name: `task: ${fault} after a POST without a body`,
        ...failed,
        client: ['empty'],
        task: [fault],
      },
      {
        name: `task: ${fault} after early hints`,
        ...failed,
        client: SEND,
        task: ['await-end', 'hints', 'sync', fault],
      },
      {
        name: `task: ${fault} after 100 Continue`,
        ...failed,
        request: [['expect', '100-continue']],
        client: ['head', 'await-continue', 'half', 'half', 'end'],
        task: ['continue', 'await-end', fault],
      },
      {
        name: `task: ${fault} in the response headers`,
        ...failed,
        client: SEND,
        task: ['await-end', 'partial-head', fault],
      },
      {
        name: `task: ${fault} after the response headers`,
        ...truncated,
        task: ['await-end', 'head', 'sync', fault],
      },
      {
        name: `task: ${fault} in the response body`,
        ...truncated,
        task: ['await-end', 'head', 'half', 'sync', fault],
      },
      ...(fault === 'close'
        ? [
            {
              name: 'task: close together with the response',
              client: SEND,
              task: [...RESPOND, fault],
              response: [['connection', 'close']],
              only: { task: 'http' },
              outcomes: [200],
            } as const,
          ]
        : []),
      {
        name: `task: ${fault} after the response`,
        only,
        client: SEND,
        task: [...RESPOND, 'sync', fault],
        outcomes: [200],
      },
    ];
  }),
  ...(
    [
      ['before the response', [], 504],
      ['in the response headers', ['partial-head'], 504],
      ['in the response body', ['head', 'half'], 'aborted'],
    ] as const
  ).map(
    ([stage, steps, outcome]): Scenario => ({
      name: `task: stall ${stage}`,
      route,
      client: SEND,
      task: ['await-end', ...steps],
      outcomes: [outcome],
      taskSees: ['abandoned'],
      errors: 1,
    }),
  ),
  {
    name: 'task: garbage instead of a response',
    client: SEND,
    task: ['await-end', 'garbage'],
    outcomes: [502],
    errors: 1,
  },
  {
    name: 'task: garbage in the response body',
    only: { body: 'unsized' },
    client: SEND,
    task: ['await-end', 'head', 'half', 'sync', 'garbage'],
    outcomes: ['aborted'],
    errors: 1,
  },
  {
    name: 'task: a body shorter than its length',
    only: { task: 'h2c', body: 'sized' },
    client: SEND,
    task: ['await-end', 'head', 'half', 'sync', 'end'],
    outcomes: ['aborted'],
    errors: 1,
  },
  {
    name: 'task: a second response',
    only: { task: 'http' },
    client: SEND,
    task: [...RESPOND, 'excess'],
    outcomes: [200],
  },
  {
    name: 'task: a body longer than its length',
    only: { task: 'h2c', body: 'sized' },
    client: SEND,
    task: ['await-end', 'head', 'half', 'sync', 'flood', 'end'],
    outcomes: ['aborted'],
    errors: 1,
  },
];

/** RFC 9112, 9.3, and RFC 9113, 8.1. The task keeps reading the body after its response, as nginx and Node do. */
const REJECTED_UPLOADS = (['end', 'close', 'reset', 'cancel', 'stall', 'rest'] as const).map(
  (reaction): Scenario => ({
    name: `a rejected upload, then client: ${reaction}`,
    status: 401,
    client: [
      'head',
      'half',
      'await-end',
      ...(reaction === 'stall'
        ? []
        : reaction === 'rest'
          ? (['half', 'end'] as const)
          : [reaction]),
    ],
    task: SEND,
    outcomes: [401],
  }),
);

const CLOSED_UPLOADS = (['close', 'reset', 'cancel'] as const).map(
  (fault): Scenario => ({
    name: `a rejected upload, then task: ${fault}`,
    only: fault === 'cancel' ? { task: 'h2c' } : {},
    status: 401,
    client: ['head', 'half', 'await-end', 'half'],
    task: [...SEND, 'sync', fault],
    outcomes: [401],
  }),
);

/** RFC 9112, 8, and RFC 9113, 8.1.1. A client's fault is not an error of the route. */
const CLIENT_FAULTS: Scenario[] = [
  ...(['close', 'reset', 'cancel'] as const).flatMap((fault): Scenario[] => {
    const only: Partial<Variant> = fault === 'cancel' ? { client: 'h2' } : {};
    const left = { only, outcomes: ['left'] } as const;
    return [
      {
        name: `client: ${fault} in the request headers`,
        ...left,
        client: ['partial-head', fault],
        task: [],
        taskSees: ['nothing'],
      },
      {
        name: `client: ${fault} before the request body`,
        ...left,
        client: ['head', 'sync', fault],
        task: [],
        taskSees: ['aborted'],
      },
      {
        name: `client: ${fault} in the request body`,
        ...left,
        client: ['head', 'half', 'sync', fault],
        task: [],
        taskSees: ['aborted'],
      },
      {
        name: `client: ${fault} after the request`,
        ...left,
        client: [...SEND, 'sync', fault],
        task: [],
        taskSees: ['abandoned'],
        abandoned: 1,
      },
      {
        name: `client: ${fault} after a request in two parts`,
        ...left,
        client: ['head', 'half', 'sync', 'half', 'end', 'sync', fault],
        task: [],
        taskSees: ['abandoned'],
        abandoned: 1,
      },
      {
        name: `client: ${fault} after a GET`,
        ...left,
        method: 'GET',
        client: ['empty', 'sync', fault],
        task: [],
        taskSees: ['abandoned'],
        abandoned: 1,
      },
      {
        name: `client: ${fault} in the response body`,
        ...left,
        client: [...SEND, 'await-body', fault],
        task: ['await-end', 'head', 'half'],
        taskSees: ['abandoned'],
      },
    ];
  }),
  {
    name: 'client: stall in the request headers',
    isClientSlow: true,
    client: ['partial-head'],
    task: [],
    outcomes: [408, 'aborted', 'refused'],
    taskSees: ['nothing'],
  },
  {
    name: 'client: stall in the request body',
    isClientSlow: true,
    client: ['head', 'half'],
    task: [],
    outcomes: [400, 408, 'aborted'],
    taskSees: ['aborted'],
  },
  {
    name: 'client: garbage instead of a request',
    client: ['garbage'],
    task: [],
    outcomes: [400, 'aborted', 'refused'],
    taskSees: ['nothing'],
  },
  {
    name: 'client: garbage in the request body',
    only: { body: 'unsized' },
    client: ['head', 'half', 'sync', 'garbage'],
    task: [],
    outcomes: [400, 'aborted'],
    taskSees: ['aborted'],
  },
  {
    name: 'client: a body shorter than its length',
    only: { client: 'h2', body: 'sized' },
    client: ['head', 'half', 'sync', 'end'],
    task: [],
    outcomes: [400, 'aborted'],
    taskSees: ['aborted'],
  },
  {
    name: 'client: a length without a body',
    only: { client: 'h2', body: 'sized' },
    request: [['content-length', '100']],
    client: ['empty'],
    task: RESPOND,
    outcomes: [400, 'aborted'],
    taskSees: ['nothing', 'aborted'],
  },
  {
    name: 'client: a body longer than its length',
    only: { client: 'h2', body: 'sized' },
    client: ['head', 'half', 'sync', 'half', 'excess', 'end'],
    task: [],
    outcomes: [400, 'aborted'],
  },
];

/** RFC 9110, 9.2.2. A request can be what crashes a task, so it reaches at most two tasks. */
const REPLAYS = (
  [
    [1, 2],
    [2, 2],
    [4, 2],
  ] as const
).flatMap(([replicas, runs]) =>
  (['close', 'reset'] as const).map(
    (fault): Scenario => ({
      name: `task: ${fault} after a GET, with ${replicas} replicas`,
      ...get,
      only: { body: 'sized' },
      replicas,
      task: [fault],
      outcomes: [502],
      runs,
      errors: 1,
    }),
  ),
);

const QUIET_STREAMS = (
  [
    ['an event stream', 'accept', 'text/event-stream', {}],
    ['a gRPC stream', 'content-type', 'application/grpc', { client: 'h2', task: 'h2c' }],
  ] as const
).flatMap(([kind, header, type, protocols]): Scenario[] => {
  const stream = {
    route,
    only: { ...protocols, body: 'unsized' },
    request: [[header, type]],
    response: [['content-type', type]],
    client: SEND,
  } as const;
  return [
    {
      name: `${kind} that is quiet`,
      ...stream,
      task: ['await-end', 'head', 'half', 'pause', 'half', 'end'],
      outcomes: [200],
    },
    {
      name: `${kind} after a slow upload`,
      ...stream,
      client: ['head', 'half', 'delay', 'half', 'delay', 'half', 'delay', 'half', 'delay', 'end'],
      task: RESPOND,
      outcomes: [200],
    },
    {
      name: `${kind} without response headers`,
      ...stream,
      task: [],
      outcomes: [504],
      taskSees: ['abandoned'],
      errors: 1,
    },
    {
      name: `${kind} whose task closes at once`,
      ...stream,
      route: {},
      task: ['await-end', 'close'],
      outcomes: [502],
      errors: 1,
    },
    {
      name: `${kind} whose client leaves`,
      ...stream,
      route: {},
      client: [...SEND, 'await-body', 'cancel'],
      task: ['head', 'half'],
      outcomes: ['left'],
      taskSees: ['abandoned'],
    },
  ];
});

const fieldsOf = (count: number, name: string, bytes: number): Fields =>
  Array.from({ length: count }, (_, index) => [`${name}-${index}`, 'x'.repeat(bytes)]);
const UTF_8 = Buffer.from('grüße').toString('latin1');

const UNUSUAL: Scenario[] = [
  ...[
    '//a//b/',
    '/a/../b/./c',
    '/a%2Fb%00%25',
    "/;p=1/:@!$&'()*+,=~",
    '/?',
    '/?a=b?c/d&e[]=%zz|{}^`',
    `/${'a'.repeat(8000)}`,
  ].map((path): Scenario => ({ name: `the path ${path.slice(0, 30)}`, ...get, only: once, path })),
  // RFC 9112, 3, recommends status 400 for a target that is not ASCII. HTTP/2 has no such rule.
  {
    name: 'a query with raw UTF-8',
    ...get,
    only: once,
    path: `/?q=${UTF_8}`,
    outcomes: [200, 400],
  },
  ...['PUT', 'PATCH', 'DELETE', 'PROPFIND', 'QUERY', 'GET'].map(
    (method): Scenario => ({
      name: `${method} with a body`,
      method,
      only: { connection: 'new' },
      client: SEND,
      task: RESPOND,
      outcomes: [200],
    }),
  ),
  ...Object.entries<Fields>({
    'an empty header': [['x-empty', '']],
    'unusual characters in a header': [["x_!#$%&'*+.^`|~", `"a,\tb" ${UTF_8}`]],
    'a repeated header': [
      ['x-twice', '1'],
      ['x-twice', '2'],
    ],
    '200 headers': fieldsOf(200, 'x', 1),
    '20 kB of headers': fieldsOf(5, 'x', 4000),
    'a header of 16 kB': fieldsOf(1, 'x', 16_000),
  }).flatMap(([name, fields]): Scenario[] => [
    { name: `a request with ${name}`, ...get, only: once, request: fields },
    { name: `a response with ${name}`, ...get, only: once, response: fields },
  ]),
  {
    name: 'a request with 100 kB of headers',
    ...get,
    only: once,
    request: fieldsOf(25, 'x', 4000),
    outcomes: [400, 431, 'aborted', 'refused'],
    taskSees: ['nothing'],
  },
  {
    name: 'a response with 100 kB of headers',
    client: SEND,
    task: RESPOND,
    only: once,
    response: fieldsOf(25, 'x', 4000),
    outcomes: [502],
    errors: 1,
  },
  ...Object.entries<Fields>({
    'two lengths': [
      ['content-length', '1'],
      ['content-length', '2'],
    ],
    'a negative length': [['content-length', '-1']],
    'an empty length': [['content-length', '']],
    'an unknown transfer coding': [['transfer-encoding', 'xchunked']],
    'a space after a header name': [['content-length ', '5']],
    'a carriage return in a header': [['x-a', 'b\rcontent-length: 5']],
    'a null byte in a header': [['x-a', 'b\0c']],
  }).map(
    ([name, request]): Scenario => ({
      name: `a request with ${name}`,
      ...get,
      only: once,
      request,
      outcomes: [400, 501, 'aborted', 'refused'],
      taskSees: ['nothing'],
    }),
  ),
];

export const SCENARIOS = [
  ...NORMAL,
  ...TASK_FAULTS,
  ...REJECTED_UPLOADS,
  ...CLOSED_UPLOADS,
  ...CLIENT_FAULTS,
  ...REPLAYS,
  ...QUIET_STREAMS,
  ...UNUSUAL,
];

/** Reports whether a scenario depends on the short timeout. */
export function isTimed({ route, isClientSlow = false }: Scenario): boolean {
  return isClientSlow || route?.timeoutMs !== undefined;
}

const VARIANTS = (['h1', 'h2'] as const).flatMap((client) =>
  (['http', 'h2c'] as const).flatMap((task) =>
    (['new', 'reused'] as const).flatMap((connection) =>
      (['sized', 'unsized'] as const).map((body): Variant => ({ client, task, connection, body })),
    ),
  ),
);

export function matches(variant: Variant, only: Partial<Variant> = {}): boolean {
  return Object.values(only).every((value) => Object.values(variant).includes(value));
}

export function variantsOf({ only }: Scenario): Variant[] {
  return VARIANTS.filter((variant) => matches(variant, only));
}
