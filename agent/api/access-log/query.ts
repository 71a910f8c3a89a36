import { ACCESS_LOG_FILTERS, type AccessEntryJson } from '../../../shared/docker/api/access-log.ts';
import { mapOf, maybe, struct, texts } from '../../../shared/json/codec.ts';
import { cidrContains, parseCidr, parseIp } from '../../../shared/model/network/cidr.ts';
import { parseFilters } from '../engine/query/filters.ts';
import { HttpError } from '../http/http.ts';
import { invalidParameter, type LogRange, parseRange, RANGE_FIELDS } from '../log-search/range.ts';

/** Selects entries of a node's access log. */
export type AccessQuery = LogRange & {
  filters: Record<string, string[]>;
  /** The services that the user is allowed to read. If undefined, the user can read all requests. */
  serviceIds: string[] | undefined;
};

export const accessQueryJson = struct<AccessQuery>({
  filters: ['Filters', mapOf(texts)],
  serviceIds: ['ServiceIDs', maybe(texts)],
  ...RANGE_FIELDS,
});

const MAX_FILTER_VALUES = 64;

/** Parses the parameters of `GET /routes/logs`. Throws HttpError 400. */
export function parseAccessQuery(parameters: URLSearchParams, nowMs: number): AccessQuery {
  const filters = Object.fromEntries(
    Array.from(parseFilters(parameters, ACCESS_LOG_FILTERS), ([name, all]) => [name, [...all]]),
  );
  if (Object.values(filters).flat().length > MAX_FILTER_VALUES) {
    throw new HttpError(400, `invalid filter: at most ${MAX_FILTER_VALUES} values are allowed`);
  }
  const query = { filters, serviceIds: undefined, ...parseRange(parameters, nowMs) };
  entryFilter(query);
  return query;
}

type Test = (entry: AccessEntryJson) => boolean;

/** Creates the test for one value of each filter. The filter `node` selects the nodes to read instead. */
const TESTS: Readonly<
  Record<Exclude<(typeof ACCESS_LOG_FILTERS)[number], 'node'>, (value: string) => Test>
> = {
  host(value) {
    const name = value.toLowerCase();
    return ({ Host = '' }) => Host === name || Host.replace(/^[^.]+/, '*') === name;
  },
  service: (value) => (entry) => entry.Service === value || entry.ServiceID === value,
  status(value) {
    const [, prefix] = /^([1-5]\d\d|[1-5](?=xx$))(xx)?$/i.exec(value) ?? [];
    if (prefix === undefined || value.length !== 3) {
      throw invalidParameter('status', value, 'a status such as 404, or a class such as 5xx');
    }
    return ({ Status = '' }) => `${Status}`.startsWith(prefix);
  },
  method: (value) => (entry) => entry.Method === value.toUpperCase(),
  path(value) {
    if (!value.startsWith('/'))
      throw invalidParameter('path', value, 'a prefix that starts with a slash');
    return ({ Path = '' }) => Path.startsWith(value);
  },
  client(value) {
    const range = parseCidr(value) ?? parseCidr(`${value}/${value.includes(':') ? 128 : 32}`);
    if (range === undefined) {
      throw invalidParameter('client', value, 'an address, or a range such as 192.0.2.0/24');
    }
    return ({ Client = '' }) => {
      const address = parseIp(Client);
      return address !== undefined && cidrContains(range, address);
    };
  },
};

/** Returns the test of a query's scope and filters. Throws HttpError 400 for an invalid filter. */
export function entryFilter(query: Pick<AccessQuery, 'filters' | 'serviceIds'>): Test {
  const allowed = query.serviceIds && new Set(query.serviceIds);
  const groups = Object.entries(TESTS).flatMap(([name, testOf]) => {
    const values = query.filters[name] ?? [];
    return values.length === 0 ? [] : [values.map(testOf)];
  });
  return (entry) =>
    (allowed?.has(entry.ServiceID ?? '') ?? true) &&
    groups.every((tests) => tests.some((matches) => matches(entry)));
}
