import { routeErrors } from '../../shared/model/http/routes.ts';
import { Entry, PlaceError } from '../../shared/project/compose/reader.ts';
import { httpLabels } from '../../shared/project/compose/x-http.ts';
import { type Options, readMiddleware } from './middlewares.ts';
import { withholdOverlaps, withoutDuplicates } from './overlaps.ts';
import { type Candidate, candidatesOf } from './routers.ts';
import { Sections, type Workload } from './sections.ts';
import { needsTranslation } from './workloads.ts';

/** The `x-http` equivalent of one workload's Traefik labels. */
export type Translation = Readonly<{
  name: string;
  stack: string;
  key: string;
  routes: readonly Options[];
  /** Routers that have no equivalent route. `routes` has the parts that could be translated. */
  withheld: readonly Readonly<{
    router: string;
    reasons: readonly string[];
    routes: readonly Options[];
  }>[];
  /** Names of the labels that have no equivalent. */
  untranslated: readonly string[];
  notes: readonly string[];
}>;

/**
 * Translates the labels of Traefik 2 and 3. Labels can refer to the middlewares and services of any workload. A router
 * that may restrict requests in a way that a route cannot yields no route, and neither do the routers that would
 * receive its requests. Workloads that already have routes are omitted.
 */
export function translateTraefik(workloads: readonly Workload[]): Translation[] {
  const sections = new Sections(workloads);
  const all = mergeSchemes(sections.all('routers').flatMap((each) => candidatesOf(each, sections)));
  for (const each of all.filter(isOffered)) each.obstacles.push(...errorsOf([each]));
  withholdOverlaps(all);
  const candidates = withoutDuplicates(all);
  const byOwner = Map.groupBy(candidates, ({ owner }) => owner);
  for (const own of byOwner.values()) {
    const offered = own.filter(isOffered);
    const errors = errorsOf(offered);
    for (const each of offered) each.obstacles.push(...errors);
  }
  withholdOverlaps(candidates);
  for (const middleware of sections.all('middlewares')) readMiddleware(middleware, sections);
  const unread = Map.groupBy(sections.unreadLabels(), ({ owner }) => owner);
  return workloads.filter(needsTranslation).flatMap((workload) => {
    const own = byOwner.get(workload) ?? [];
    const untranslated = (unread.get(workload) ?? []).map(({ name }) => name).sort();
    if (own.length + untranslated.length === 0) return [];
    const { name, stack, key } = workload;
    const offered = own.filter(isOffered);
    const byRouter = Map.groupBy(
      own.filter((each) => !isOffered(each)),
      ({ router }) => router.name,
    );
    const withheld = Array.from(byRouter, ([router, parts]) => ({
      router,
      reasons: [...new Set(parts.flatMap(({ obstacles }) => obstacles))],
      routes: routesOf(parts.filter(({ isExact }) => isExact)),
    }));
    const notes = [...new Set(offered.flatMap((each) => each.notes))];
    return { name, stack, key, routes: routesOf(offered), withheld, untranslated, notes };
  });
}

const isOffered = ({ obstacles }: Candidate) => obstacles.length === 0;

/** A route serves both schemes, so a router for HTTP is needed only if no router serves its address over HTTPS. */
function mergeSchemes(candidates: readonly Candidate[]): Candidate[] {
  const addressOf = ({ host, path }: Candidate) => `${host}${path}`;
  const addresses = (scheme: Candidate['scheme']) =>
    new Set(candidates.filter((each) => each.scheme === scheme && each.isExact).map(addressOf));
  const [secure, both] = [addresses('https'), addresses('both')];
  return candidates.flatMap((each) => {
    const isOpen = each.guards.size === 0;
    // Routes redirect to HTTPS by default.
    if (each.scheme !== 'https' && each.redirectsToHttps && isOpen && each.host === undefined)
      return [];
    if (each.scheme !== 'http') return each;
    const address = addressOf(each);
    if (each.isExact && (secure.has(address) || (isOpen && both.has(address)))) return [];
    return each.redirectsToHttps
      ? each
      : { ...each, options: { ...each.options, redirect: false } };
  });
}

/** Combines the candidates that differ only in their host name. */
function routesOf(candidates: readonly Candidate[]): Options[] {
  const groups = Map.groupBy(candidates, ({ path, options }) => JSON.stringify([path, options]));
  return [...groups.values()].map((group) => {
    const hosts = [...new Set(group.flatMap(({ host }) => host ?? []))];
    const { path = '/', options } = group[0] ?? {};
    return {
      host: hosts.length === 1 ? hosts.join() : hosts,
      ...(path !== '/' && { path }),
      ...options,
    };
  });
}

/** Returns the errors that a deployment of the routes would report. */
function errorsOf(candidates: readonly Candidate[]): readonly string[] {
  try {
    const service = new Entry({ 'x-http': routesOf(candidates) }, '');
    return routeErrors(httpLabels(service, { secret: (key) => key.text, service: (name) => name }));
  } catch (error) {
    if (!(error instanceof PlaceError)) throw error;
    return [error.message];
  }
}
