// Decides which parts of the assignments are saved, and completes them from the store of this host's manager.

import type {
  AssignmentChange,
  AssignmentItem,
  OwnItemsRequest,
  OwnItemsSummary,
} from '../../../shared/gen/shoal/v1/dispatcher.ts';
import type {
  HeaderChange,
  HttpRoute,
  ServiceRoutes,
} from '../../../shared/gen/shoal/v1/ingress.ts';
import type { Task } from '../../../shared/gen/shoal/v1/objects.ts';
import { sameValue } from '../../../shared/model/equal.ts';

/** The response of `Dispatcher.ReadOwnItems`. */
export type OwnItems = Readonly<{ summary: OwnItemsSummary; changes: readonly AssignmentChange[] }>;

type SavedItems = Readonly<{
  revision: number;
  item(key: string): AssignmentItem | undefined;
  items(): Iterable<AssignmentChange>;
}>;

/** Returns undefined if this host has no manager. Throws if the manager does not respond. */
export type ReadOwnItems = (
  request: OwnItemsRequest,
  signal: AbortSignal,
) => Promise<OwnItems | undefined>;

/**
 * Secrets, certificates and volumes have credentials. A container keeps its configs as files, except those that include a
 * secret. Samplings and challenges are useless without a leader.
 */
export const UNSAVED_KINDS: ReadonlySet<string> = new Set([
  'secret',
  'config',
  'certificate',
  'volume',
  'sampling',
  'challenge',
]);

/** Returns an item without its credentials and its transient state. */
export function itemForDisk({ item }: AssignmentItem): AssignmentItem {
  switch (item?.$case) {
    case 'task':
      return { item: { $case: 'task', value: withoutLogin(item.value) } };
    case 'routes':
      // No connection to a closing route survives a reboot.
      return {
        item: { $case: 'routes', value: withoutCredentials({ ...item.value, closing: undefined }) },
      };
    case 'proxy':
      // The options of a log driver can contain a token. The node still keeps its own access log.
      return {
        item: {
          $case: 'proxy',
          value: { ...item.value, accessLogDriver: '', accessLogOptions: {} },
        },
      };
    default:
      return { item };
  }
}

/**
 * Returns the changes that complete the saved assignments. They never include a task. A replica that is behind the saved
 * assignments supplies only the credentials of unchanged routes, so that it cannot undo a restriction.
 */
export function completions(saved: SavedItems, { summary, changes }: OwnItems): AssignmentChange[] {
  const stored = new Map(changes.map(({ key, item }) => [key, item]));
  const routes = [...saved.items()].flatMap(({ key, item }): AssignmentChange[] => {
    if (item?.item?.$case !== 'routes') return [];
    const found = stored.get(key);
    if (summary.revision >= saved.revision) return [{ key, item: found }];
    if (found?.item?.$case !== 'routes') return [];
    const [old, full] = [item.item.value, found.item.value];
    if (!sameValue(withoutCredentials(full).routes, old.routes)) return [];
    const value = { ...old, routes: full.routes, withheld: undefined };
    return [{ key, item: { item: { $case: 'routes', value } } }];
  });
  const isAdded = ({ key, item }: AssignmentChange) => {
    const kind = item?.item?.$case ?? '';
    // The saved settings of the proxy lack the log driver.
    if (kind === 'proxy') return summary.revision >= saved.revision && saved.item(key);
    return UNSAVED_KINDS.has(kind);
  };
  return [...changes.filter(isAdded), ...routes];
}

/** Returns the names of the services with a route that needs an unsaved certificate or credential. */
export function waitingServices(
  items: Iterable<AssignmentChange>,
  own: OwnItemsSummary | undefined,
): Set<string> {
  const waiting = new Set<string>();
  for (const { item } of items) {
    if (item?.item?.$case !== 'routes') continue;
    const { serviceName, routes, withheld } = item.item.value;
    const needsKey = routes.some(({ redirect, hosts }) => redirect && hosts.length > 0);
    if (withheld !== undefined || (needsKey && own === undefined)) waiting.add(serviceName);
  }
  return waiting;
}

/** Returns why the proxy cannot serve all routes from these items, or undefined if it can. */
export function savedRoutesProblem(
  items: Iterable<AssignmentChange>,
  own: OwnItemsSummary | undefined,
): string | undefined {
  const all = [...items];
  const waiting = waitingServices(all, own);
  if (waiting.size > 0)
    return `routes of ${listOf([...waiting])} wait for a leader, because this node does not save certificates, password hashes and header values`;
  if (own === undefined)
    return all.some(hasHosts)
      ? 'routes are served only over HTTP until a leader returns, because this node does not save certificates'
      : undefined;
  if (own.expiredHosts.length === 0) return undefined;
  return `the certificate of ${listOf(own.expiredHosts)} has expired, and only a leader can renew it: restore the quorum of the managers`;
}

function hasHosts({ item }: AssignmentChange): boolean {
  return (
    item?.item?.$case === 'routes' && item.item.value.routes.some(({ hosts }) => hosts.length > 0)
  );
}

function listOf(names: readonly string[]): string {
  const shown = names.toSorted().slice(0, 3).join(', ');
  return names.length > 3 ? `${shown} and ${names.length - 3} more` : shown;
}

/** The request for the next image is omitted, because its download would fail without the login. */
function withoutLogin(assigned: Task): Task {
  const task = assigned.nextImage ? { ...assigned, nextImage: undefined } : assigned;
  const { spec } = task;
  if (!spec?.container?.registryAuth) return task;
  return { ...task, spec: { ...spec, container: { ...spec.container, registryAuth: '' } } };
}

/** A route that loses a value stays in the list, because a shorter prefix would otherwise serve its paths. */
function withoutCredentials(service: ServiceRoutes): ServiceRoutes {
  const routes = service.routes.map(routeForDisk);
  const names = routes
    .filter((route, index) => route.basicAuth || !sameValue(route, service.routes[index]))
    .map(({ name }) => name);
  if (names.length === 0) return service;
  const withheld = { names: [...new Set([...(service.withheld?.names ?? []), ...names])] };
  return { ...service, routes, withheld };
}

function routeForDisk(route: HttpRoute): HttpRoute {
  const { basicAuth, forwardAuth, allow, hosts, requestHeaders, responseHeaders } = route;
  const withoutValues = (changes: HeaderChange[]) =>
    changes.map(({ name }) => ({ name, value: '' }));
  // Anyone can read the response headers of a public route.
  const isPublic = hosts.length > 0 && !basicAuth && !forwardAuth && allow.length === 0;
  return {
    ...route,
    ...(basicAuth && { basicAuth: { secret: basicAuth.secret, hashes: {} } }),
    requestHeaders: withoutValues(requestHeaders),
    responseHeaders: isPublic ? responseHeaders : withoutValues(responseHeaders),
  };
}
