import { isHeaderName, isHeaderValue } from '../../model/http/header-parsers.ts';
import { isRouteOption, ROUTE_OPTIONS, type RouteOption } from '../../model/http/route-options.ts';
import { DEFAULT_ROUTE, ROUTE_NAME, routeLabel } from '../../model/http/routes.ts';
import { nearest } from '../../text/nearest.ts';
import { type Entry, invalidValue, isTree, PlaceError } from './reader.ts';

const KEY = 'x-http';
const ROUTE_KEYS = ['name', ...Object.keys(ROUTE_OPTIONS)];

/** Converts names in the file to cluster-wide names. */
type ClusterNames = Readonly<{
  secret(key: Entry): string;
  /** Returns a name unchanged if the file has no such service. `place` is the value that contains the name. */
  service(name: string, place: Entry): string;
}>;

/**
 * Converts the `x-http` key of a service or its `deploy` section to labels. It is a host name, a mapping of route options,
 * or a list of these. A route without a name is the default route if it is the first one, and is otherwise named after
 * its position. Throws PlaceError.
 */
export function httpLabels(service: Entry, cluster: ClusterNames): Record<string, string> {
  const [given, second] = [service.at(KEY), service.at('deploy').at(KEY)].filter(
    (each) => each.isGiven,
  );
  if (given === undefined) return {};
  if (second !== undefined)
    throw new PlaceError(second.path, `is also set in ${given.path}: remove one of them`);
  const labels: Record<string, string> = {};
  const names = new Set<string>();
  for (const [index, route] of (Array.isArray(given.value) ? given.list : [given]).entries()) {
    const name = nameOf(route, index);
    if (names.has(name)) throw new PlaceError(route.path, `another route is also named ${name}`);
    names.add(name);
    for (const [option, value] of optionsOf(route)) {
      labels[routeLabel(name, option)] = labelValue(option, value, cluster);
    }
  }
  return labels;
}

function nameOf(route: Entry, index: number): string {
  const name = isTree(route.value) ? route.at('name') : undefined;
  if (!name?.isGiven) return index === 0 ? DEFAULT_ROUTE : String(index + 1);
  if (ROUTE_NAME.test(name.text)) return name.text;
  throw invalidValue(
    name.path,
    'up to 32 lowercase letters, digits, dashes and underscores',
    name.value,
  );
}

function optionsOf(route: Entry): Map<RouteOption, Entry> {
  if (typeof route.value === 'string') return new Map([['host', route]]);
  const options = new Map<RouteOption, Entry>();
  for (const [key, value] of route.entries) {
    if (key === 'name') continue;
    const option = key.replaceAll('_', '-');
    if (!isRouteOption(option)) {
      const meant = nearest(key, ROUTE_KEYS);
      const advice =
        meant === undefined ? `use ${ROUTE_KEYS.join(', ')}` : `did you mean "${meant}"?`;
      throw new PlaceError(value.path, `is unknown: ${advice}`);
    }
    if (options.has(option)) throw new PlaceError(value.path, 'is specified more than once');
    options.set(option, value);
  }
  if (!options.has('host') && !options.has('internal'))
    throw invalidValue(route.path, 'a host name in "host", or "internal: true"');
  return options;
}

function labelValue(option: RouteOption, value: Entry, cluster: ClusterNames): string {
  switch (ROUTE_OPTIONS[option].form) {
    case 'list':
      return value.texts.join(',');
    case 'flag':
      // In an override file for the docker client, that client expands the variables.
      return String(value.value).includes('$') ? value.text : String(value.flag);
    case 'secret':
      return cluster.secret(value);
    case 'service-url':
      return value.text
        .trim()
        .replace(/(?<=^http:\/\/)[\w.-]+/, (name) => cluster.service(name, value));
    case 'duration':
      return typeof value.value === 'number' ? `${value.value}s` : value.text;
    case 'headers':
      return headerLines(value);
    case 'text':
      return value.text;
  }
}

/** Converts a mapping of headers to lines. Each part is checked first, so that no value can add a line of its own. */
function headerLines(headers: Entry): string {
  const lines = headers.entries.map(([name, entry]) => {
    if (!isHeaderName(name)) throw invalidValue(headers.path, 'a header name', name);
    const value = entry.isGiven ? entry.text.trim() : '';
    if (isHeaderValue(value)) return `${name}: ${value}`.trimEnd();
    throw new PlaceError(
      entry.path,
      'has a line break or a control character: write the value on one line, or fold it with ">"',
    );
  });
  return lines.join('\n');
}
