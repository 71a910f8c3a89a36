// Converts each Traefik router to one candidate route for each of its host names and paths.

import { type Chain, chainOf, type Options } from './middlewares.ts';
import { redirectTarget } from './redirects.ts';
import { type Match, parseRule } from './rule.ts';
import type { Section, Sections, Workload } from './sections.ts';

export type Candidate = Readonly<{
  router: Section;
  /** The workload that receives the requests. */
  owner: Workload;
  /** Undefined if the router matches any host name. */
  host: string | undefined;
  path: string;
  /** Whether a route can match the same requests as the router. */
  isExact: boolean;
  priority: number;
  scheme: 'http' | 'https' | 'both';
  redirectsToHttps: boolean;
  /** The options besides `host` and `path`. */
  options: Options;
  guards: ReadonlySet<string>;
  /** If there is any, the route must not be offered. */
  obstacles: string[];
  notes: readonly string[];
}>;

const NO_SERVICE = 'noop@internal';
const PLAIN_ENTRY_POINT = /^(http|web|(web[-_]?)?insecure)$/i;
const SECURE_ENTRY_POINT = /^(https|(web[-_]?)?secured?|web[-_]?s)$/i;
/** Settings that restrict nothing, or whose purpose the cluster's certificates serve. */
const KNOWN_SETTING =
  /^(rule|rulesyntax|entrypoints|middlewares|service|priority|tls|tls\.(certresolver|domains.*)|observability\..*)$/;

export function candidatesOf(router: Section, sections: Sections): Candidate[] {
  const rule = router.text('rule') ?? '';
  const service = serviceOf(router, sections);
  const owner = service?.owner ?? router.owner;
  const chain = chainOf(router, owner, sections);
  const target = targetOptions(router, service, chain);
  const entryPoints = router.list('entrypoints');
  // An entry point with another name can listen on a private address or port.
  if (entryPoints.length > 0 && !entryPoints.some(isPublic)) {
    chain.obstacles.push(
      `the entry point ${entryPoints.join(', ')} may be private, and routes are not`,
    );
  }
  for (const key of router.keys) {
    if (!KNOWN_SETTING.test(key) && `${key}=${router.peek(key)}` !== 'tls.options=default') {
      chain.guards.add(`${key}=${router.peek(key)}`);
      chain.obstacles.push(`its setting ${key} has no equivalent and may restrict clients`);
    } else if (!key.startsWith('observability.')) {
      router.text(key);
    }
  }
  const priority = Number(router.peek('priority')) || rule.length;
  return parseRule(rule).map((match): Candidate => {
    const path = match.path.replace(/(?<=.)\/$/, '');
    const own = addressOptions(match, path, chain);
    const unsupported = match.unsupported ?? (match.host ? undefined : 'no host name');
    const guards = new Set([...chain.guards, ...own.guards]);
    const scheme = schemeOf(router, entryPoints);
    const redirects =
      'redirect-to' in own.options || (chain.redirectsToHttps && scheme !== 'https' && !match.host);
    if (router.peek('service') === NO_SERVICE && !redirects) {
      guards.add(NO_SERVICE);
      own.obstacles.push(`it keeps its requests from the tasks with ${NO_SERVICE}`);
    }
    return {
      router,
      owner,
      host: match.host,
      path,
      isExact: unsupported === undefined,
      priority,
      scheme,
      redirectsToHttps: chain.redirectsToHttps,
      options: { ...target, ...chain.options, ...own.options },
      guards,
      obstacles: [
        ...(unsupported ? [rule ? `its rule has ${unsupported}` : 'it has no rule'] : []),
        ...chain.obstacles,
        ...own.obstacles,
      ],
      notes:
        chain.guards.size > 0 && !match.path.endsWith('/')
          ? [
              ...chain.notes,
              `Unlike PathPrefix, the route for ${path} does not guard longer names such as ${path}.php.`,
            ]
          : chain.notes,
    };
  });
}

function schemeOf(router: Section, entryPoints: readonly string[]): Candidate['scheme'] {
  const hasTls = router.keys.some((key) => /^tls\b/.test(key)) && router.peek('tls') !== 'false';
  const areAll = (names: RegExp) =>
    entryPoints.length > 0 && entryPoints.every((each) => names.test(each));
  if (hasTls || areAll(SECURE_ENTRY_POINT)) return 'https';
  return areAll(PLAIN_ENTRY_POINT) ? 'http' : 'both';
}

function isPublic(entryPoint: string): boolean {
  return PLAIN_ENTRY_POINT.test(entryPoint) || SECURE_ENTRY_POINT.test(entryPoint);
}

/** A router that names no service uses the only one of its workload. */
function serviceOf(router: Section, sections: Sections): Section | undefined {
  const name = router.peek('service');
  if (name) return sections.find('services', name, router.owner);
  const own = sections.of('services', router.owner);
  return own.length === 1 ? own[0] : undefined;
}

function targetOptions(router: Section, service: Section | undefined, chain: Chain): Options {
  const name = router.peek('service');
  if (service === undefined && name === NO_SERVICE) return {};
  if (service === undefined && name) {
    chain.guards.add(`the service ${name}`);
    chain.obstacles.push(
      name.endsWith('@internal')
        ? `${name} is a part of Traefik`
        : `the service ${name} has no single definition in the labels`,
    );
    return {};
  }
  const port = service?.text('loadbalancer.server.port');
  if (!port) chain.notes.push('Set "port" unless the tasks listen on port 80.');
  if (service === undefined) return {};
  const scheme = service.text('loadbalancer.server.scheme') ?? 'http';
  if (scheme !== 'http' && scheme !== 'h2c') {
    chain.obstacles.push(`routes cannot connect to tasks with the scheme ${scheme}`);
  }
  const other = service.keys.find((key) => !/^loadbalancer\.(?!server\.url)/.test(key));
  if (other !== undefined) {
    chain.guards.add(`the setting ${other} of ${service.name}`);
    chain.obstacles.push(`the service ${service.name} sets ${other}, which has no equivalent`);
  }
  if (service.peek('loadbalancer.passhostheader') === 'true')
    service.text('loadbalancer.passhostheader');
  const isSticky = service.keys.some(
    (key) => key.startsWith('loadbalancer.sticky') && service.peek(key) !== 'false',
  );
  for (const key of ['', '.cookie', '.cookie.httponly']) service.text(`loadbalancer.sticky${key}`);
  return {
    ...(port && { port: /^\d{1,5}$/.test(port) ? Number(port) : port }),
    ...(scheme === 'h2c' && { protocol: scheme }),
    ...(isSticky && { sticky: true }),
  };
}

/** Converts the middlewares whose effect depends on the host name or path. */
function addressOptions(match: Match, path: string, { prefixes, redirects }: Chain) {
  const options: Options = {};
  const guards: string[] = [];
  const obstacles: string[] = [];
  // Traefik removes the first prefix that a request has.
  const prefix = prefixes.find(
    (each) => match.path.startsWith(each) || each.startsWith(match.path),
  );
  const stripped = prefix?.replace(/\/$/, '');
  if (stripped && `${path}/`.startsWith(`${stripped}/`)) options['strip-prefix'] = stripped;
  else if (stripped) obstacles.push(`the prefix ${prefix} is not a part of the path ${path}`);
  for (const middleware of redirects) {
    const target = redirectTarget(middleware, match.host ?? '*', path);
    if (target === undefined) {
      guards.push(middleware.name);
      obstacles.push(`the middleware ${middleware.name} does not redirect a whole host name`);
    } else if (target !== '') {
      // The redirect keeps requests away from the tasks.
      guards.push(middleware.name);
      options['redirect-to'] = target;
      break;
    }
  }
  return { options, guards, obstacles };
}
