// Describes each external metric source. The settings, the flags, the API's JSON and the validation derive from this table.

import type { AutoscaleMetric } from '../../gen/shoal/v1/autoscale.ts';
import * as json from '../../json/codec.ts';
import { LIBRARIES, type LibraryName, listKeys, namesIn } from './job-queues.ts';
import { anyText, count, flag, type ValueCodec } from './values.ts';

/** The part of a metric that describes an external source. */
export type SourceMetric = Extract<
  NonNullable<AutoscaleMetric['kind']>,
  { value: { target: unknown } }
>;
export type SourceCase = SourceMetric['$case'];
type ValueOf<K extends SourceCase> = Extract<SourceMetric, { $case: K }>['value'];

/** The formats that the managers validate. `names` is a list that is separated by commas. */
export type FieldSyntax = 'redis' | 'nats' | 'http' | 'json-path' | 'names';

/** A field of a source. Its name is the same in the stored metric and in a setting's key. */
export type SourceField<T = unknown> = Readonly<{
  setting: ValueCodec<NonNullable<T>>;
  /** The name and the codec in the API. The codec also defines the value of an omitted field. */
  json: readonly [name: string, codec: json.Codec<T>];
  /** Whether the field must be set, or the name of the field that can be set in its place. */
  required?: true | Readonly<{ unless: string }>;
  syntax?: FieldSyntax;
}>;

type Source<Value> = Readonly<{
  /** The source's name in settings and flags. */
  key: string;
  /** The source's name in the API. */
  json: string;
  /** What the source measures. It follows "Scale on" in the help text. */
  about: string;
  /** The settings of the help text's example. */
  example: string;
  /** Set if the value is a backlog that workers reduce. The meaning of other values is unknown. */
  isQueue?: true;
  /** Required fields are listed first. */
  fields: { readonly [F in Exclude<keyof Value, 'auth' | 'target'>]-?: SourceField<Value[F]> };
  /** Returns the text that distinguishes metrics of this source in their default names. */
  subject?(value: Value): string;
  /** The queues or keys that each reading queries, and the field that lists them. */
  queried?: Readonly<{ field: string; namesOf(value: Value): readonly string[] }>;
}>;

function required(name: string, expected: string, syntax?: FieldSyntax): SourceField<string> {
  const field = { setting: anyText(expected), json: [name, json.text], required: true } as const;
  return syntax === undefined ? field : { ...field, syntax };
}

function optional(name: string, expected: string): SourceField<string> {
  return { setting: anyText(expected), json: [name, json.sparse(json.text)] };
}

const address = required('Address', 'host:port, like redis:6379', 'redis');
const stream = required('Stream', 'a stream');
const url = (syntax: FieldSyntax): SourceField<string> =>
  required('URL', 'a URL, like http://prometheus:9090', syntax);
const REDIS_OPTIONS = {
  database: { setting: count, json: ['Database', json.sparse(json.uint64)] },
  tls: { setting: flag, json: ['TLS', json.sparse(json.flag)] },
  sentinel: optional('Sentinel', 'the name of a Sentinel master'),
} as const;

function library<Name extends LibraryName>(name: Name, exampleQueue: string) {
  const { title } = LIBRARIES[name];
  return {
    key: name,
    json: title,
    about: `the number of jobs in ${title} queues`,
    example: `address=redis:6379,queues=${exampleQueue}`,
    isQueue: true,
    fields: {
      address,
      queues: required('Queues', 'the names of queues, like mail,reports', 'names'),
      prefix: optional('Prefix', 'a key prefix'),
      ...REDIS_OPTIONS,
    },
    subject: ({ queues }) => queues,
    queried: { field: 'queues', namesOf: ({ queues }) => namesIn(queues) },
  } as const satisfies Source<ValueOf<LibraryName>>;
}

/** The order of the entries is the order of the metrics that labels define, so new sources go last. */
const TABLE = {
  redisList: {
    key: 'redis-list',
    json: 'RedisList',
    about: 'the length of a Redis list',
    example: 'address=redis:6379,key=jobs',
    isQueue: true,
    fields: {
      address,
      key: { ...required('Key', 'a key'), required: { unless: 'keys' } },
      keys: {
        setting: anyText('keys, like jobs,jobs:running'),
        json: ['Keys', json.maybe(json.text)],
        syntax: 'names',
      },
      ...REDIS_OPTIONS,
    },
    subject: (value) => listKeys(value).join(','),
    queried: { field: 'keys', namesOf: listKeys },
  },
  redisStream: {
    key: 'redis-stream',
    json: 'RedisStream',
    about: 'the backlog of a Redis stream',
    example: 'address=redis:6379,stream=jobs,group=workers',
    isQueue: true,
    fields: { address, stream, group: optional('Group', 'a consumer group'), ...REDIS_OPTIONS },
    subject: (value) => value.stream,
  },
  nats: {
    key: 'nats',
    json: 'Nats',
    about: 'the backlog of a NATS consumer',
    example: 'url=nats://nats:4222,stream=jobs,consumer=workers',
    isQueue: true,
    fields: { url: url('nats'), stream, consumer: required('Consumer', 'a consumer') },
    subject: (value) => `${value.stream}/${value.consumer}`,
  },
  prometheus: {
    key: 'prometheus',
    json: 'Prometheus',
    about: 'a Prometheus query',
    example: 'url=http://prometheus:9090,query=jobs',
    fields: { url: url('http'), query: required('Query', 'a query') },
  },
  http: {
    key: 'http',
    json: 'HTTP',
    about: 'a number in a JSON response',
    example: 'url=http://app/stats,path=queue.depth',
    fields: {
      url: url('http'),
      path: {
        setting: anyText('a path into the JSON response, like queue.depth'),
        json: ['Path', json.text],
        syntax: 'json-path',
      },
    },
  },
  bullmq: library('bullmq', 'mail'),
  celery: library('celery', 'celery'),
  sidekiq: library('sidekiq', 'default'),
} as const satisfies { readonly [K in SourceCase]: Source<ValueOf<K>> };

export type SourceKey = (typeof TABLE)[SourceCase]['key'];
export type SourceLeaf = { [K in SourceCase]: keyof (typeof TABLE)[K]['fields'] }[SourceCase];

export type SourceDescription = Omit<Source<SourceMetric['value']>, 'key' | 'fields'> &
  Readonly<{ $case: SourceCase; key: SourceKey; fields: Readonly<Record<string, SourceField>> }>;

export const SOURCES = Object.entries(TABLE).map(([$case, source]) => ({
  $case,
  ...source,
})) as readonly SourceDescription[];

/** Returns the source that has this name in settings and flags. */
export function sourceByKey(key: string): SourceDescription | undefined {
  return SOURCES.find((source) => source.key === key);
}

/** Returns the source of a metric, or undefined if the metric is not external. */
export function sourceOf({ kind }: Pick<AutoscaleMetric, 'kind'>): SourceDescription | undefined {
  return SOURCES.find((source) => source.$case === kind?.$case);
}

/** Returns the value of a field that a metric's source defines. */
export function fieldOf({ value }: SourceMetric, field: string): unknown {
  return (value as unknown as Readonly<Record<string, unknown>>)[field];
}
