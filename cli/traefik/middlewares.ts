// Converts the middlewares of a Traefik router to route options.

import { sameValue } from '../../shared/model/equal.ts';
import type { RouteOption } from '../../shared/model/http/route-options.ts';
import { headerOptions } from './headers.ts';
import type { Section, Sections, Workload } from './sections.ts';

type Value = string | number | boolean | readonly string[] | Readonly<Record<string, string>>;
/** The options of a route as `x-http` has them. */
export type Options = { [O in RouteOption]?: Value };

/** The combined effect of a router's middlewares. */
export type Chain = {
  options: Options;
  /** The middlewares that restrict requests, or that might because they are not understood. */
  guards: Set<string>;
  /** Reasons why a route with `options` would not be equivalent. */
  obstacles: string[];
  /** Steps that the user must take. */
  notes: string[];
  /** The prefixes of `stripprefix`. Which of them applies depends on the route's path. */
  prefixes: readonly string[];
  /** The `redirectregex` middlewares. Whether they apply depends on the route's address. */
  redirects: Section[];
  redirectsToHttps: boolean;
  /** Whether an `errors` middleware replaces the error responses of the following ones. */
  replacesErrors: boolean;
};

/** `owner` is the workload that receives the route. */
type Context = Readonly<{ sections: Sections; owner: Workload; chain: Chain }>;

type Translation = Readonly<{
  /** Returns the options, or the reason why there is no equivalent. */
  convert(middleware: Section, context: Context): Options | string;
  /** Set for a guard. Matches the settings that a route can lack without admitting more requests. */
  dispensable?: RegExp;
}>;

const MAX_MIDDLEWARES = 100;
/** Middlewares without an equivalent that neither restrict requests nor change where they go. */
const HARMLESS = ['circuitbreaker', 'contenttype', 'errors', 'retry'];

const allowList = (type: string): Translation => ({
  convert: (middleware) => ({ allow: middleware.list(`${type}.sourcerange`) }),
  dispensable: /\.rejectstatuscode$/,
});

const TRANSLATIONS: Readonly<Record<string, Translation>> = {
  basicauth: { convert: basicAuth, dispensable: /\.(realm|removeheader)$/ },
  buffering: {
    convert(middleware) {
      const bytes = middleware.text('buffering.maxrequestbodybytes') ?? '0';
      return bytes === '0' ? {} : { 'max-body': bytes };
    },
  },
  compress: {
    convert: (middleware) => (middleware.text('compress') === 'false' ? {} : { compress: true }),
  },
  forwardauth: {
    convert: forwardAuth,
    dispensable: /\.(authrequestheaders|headerfield|authsigninurl|maxbodysize)$/,
  },
  headers: { convert: headerOptions },
  ipallowlist: allowList('ipallowlist'),
  ipwhitelist: allowList('ipwhitelist'),
  ratelimit: { convert: rateLimit, dispensable: /\.redis\./ },
  redirectregex: {
    convert(middleware, { chain }) {
      chain.redirects.push(middleware);
      return {};
    },
  },
  redirectscheme: {
    convert(middleware, { chain }) {
      if (middleware.text('redirectscheme.scheme') !== 'https') return 'does not redirect to HTTPS';
      middleware.readAll('redirectscheme');
      chain.redirectsToHttps = true;
      return {};
    },
  },
  stripprefix: {
    convert(middleware, { chain }) {
      if (chain.prefixes.length > 0) return 'removes a second prefix';
      middleware.text('stripprefix.forceslash');
      chain.prefixes = middleware.list('stripprefix.prefixes');
      return {};
    },
  },
};

export function chainOf(router: Section, owner: Workload, sections: Sections): Chain {
  const chain = emptyChain();
  const pending = router.list('middlewares').map((name) => ({ name, from: router.owner }));
  for (let count = 0, next = pending.shift(); next; count++, next = pending.shift()) {
    const middleware = sections.find('middlewares', next.name, next.from);
    const name = middleware?.name ?? next.name;
    let obstacle: string | undefined;
    if (middleware === undefined) {
      obstacle = 'has no single definition in the labels';
    } else if (count >= MAX_MIDDLEWARES) {
      obstacle = 'is in a circular or very long chain';
      pending.length = 0;
    } else if (middleware.keys.join() === 'chain.middlewares') {
      const names = middleware.list('chain.middlewares').slice(0, MAX_MIDDLEWARES + 1);
      pending.unshift(...names.map((each) => ({ name: each, from: middleware.owner })));
    } else {
      obstacle = apply(middleware, { sections, owner, chain });
    }
    if (obstacle === undefined) continue;
    chain.guards.add(name);
    chain.obstacles.push(`the middleware ${name} ${obstacle}`);
  }
  return chain;
}

/** Reads the settings that have an equivalent, so that those of a middleware that no router uses are not reported. */
export function readMiddleware(middleware: Section, sections: Sections): void {
  middleware.text('chain.middlewares');
  apply(middleware, { sections, owner: middleware.owner, chain: emptyChain() });
}

function emptyChain(): Chain {
  return {
    options: {},
    guards: new Set(),
    obstacles: [],
    notes: [],
    prefixes: [],
    redirects: [],
    redirectsToHttps: false,
    replacesErrors: false,
  };
}

/** Adds a middleware's options to the chain. Returns the reason if that is not possible. */
function apply(middleware: Section, context: Context): string | undefined {
  const { chain } = context;
  const [type = '', other] = new Set(middleware.keys.map((key) => key.split('.')[0]));
  if (other !== undefined) return 'has several types';
  if (type === 'errors') chain.replacesErrors = true;
  if (HARMLESS.includes(type)) return undefined;
  const translation = Object.hasOwn(TRANSLATIONS, type) ? TRANSLATIONS[type] : undefined;
  if (translation === undefined) return `has the type ${type}, which has no equivalent`;
  const { convert, dispensable } = translation;
  if (dispensable) chain.guards.add(middleware.name);
  const options = convert(middleware, context);
  if (typeof options === 'string') return options;
  for (const [option, value] of Object.entries(options) as [RouteOption, Value][]) {
    const before = chain.options[option];
    if (option === 'request-headers' || option === 'response-headers') {
      // A response passes through the middlewares in reverse order.
      const layers = option === 'request-headers' ? [before, value] : [value, before];
      chain.options[option] = Object.assign({}, ...layers);
    } else if (before !== undefined && !sameValue(before, value)) {
      return `needs a second ${option}`;
    } else {
      chain.options[option] = value;
    }
  }
  const setting = dispensable && middleware.unread.find((key) => !dispensable.test(key));
  return setting && `sets ${setting}, which has no equivalent`;
}

/** The hashes are not copied, because the output can end up in logs. */
function basicAuth(middleware: Section, { chain }: Context): Options {
  const secret = `${middleware.name.replace(/[^a-zA-Z0-9]+/g, '-').replace(/^-/, '')}-users`;
  const users = middleware.text('basicauth.users');
  const file = middleware.text('basicauth.usersfile');
  const source = file ?? `the label ${middleware.label('basicauth.users').name}`;
  chain.notes.push(
    /\$apr1\$|\{SHA\}/.test(users ?? '')
      ? `Create ${secret}.htpasswd with "htpasswd -B". Shoal does not support the hashes in ${source}.`
      : `Copy the users from ${source} to ${secret}.htpasswd, one on each line and with single dollar signs.`,
  );
  return { 'basic-auth': secret };
}

function forwardAuth(middleware: Section, { sections, owner, chain }: Context): Options | string {
  const address = middleware.text('forwardauth.address') ?? '';
  const [, host, rest = ''] = /^http:\/\/(?:tasks\.)?([\w-]+)((?:[:/?].*)?)$/.exec(address) ?? [];
  if (host === undefined) return 'needs an address of the form http://SERVICE:PORT/PATH';
  if (chain.prefixes.length > 0) return 'sees the path without its prefix';
  const headers = middleware.list('forwardauth.authresponseheaders');
  const changed = takeEarlierHeaders(chain, headers);
  if (changed !== undefined)
    return `sees the header ${changed} after another middleware has changed it`;
  const named = sections.workloads.filter(({ name, key, aliases }) =>
    [name, key, ...aliases].includes(host),
  );
  const target =
    named.find(({ stack }) => stack === middleware.owner.stack) ??
    (named.length === 1 ? named[0] : undefined);
  const service = target?.stack === owner.stack ? target.key : (target?.name ?? host);
  chain.notes.push(
    target === undefined
      ? `Replace ${host} in forward-auth with the full name of its service, which needs a route with that port.`
      : `The service ${service} needs a route with the port in forward-auth.`,
  );
  for (const key of [
    'trustforwardheader',
    'addauthcookiestoresponse',
    'preservelocationheader',
    'maxresponsebodysize',
  ]) {
    middleware.text(`forwardauth.${key}`);
  }
  if (chain.replacesErrors) {
    chain.notes.push(
      'Routes have no error pages, so the target of forward-auth must redirect to its sign-in page.',
    );
  }
  return {
    'forward-auth': `http://${service}${rest}`,
    ...(headers.length > 0 && { 'forward-auth-headers': headers }),
  };
}

/**
 * A route changes request headers after the authentication. Removes the earlier changes that clear an identity header,
 * which would now clear the target's value. Returns a changed header on which the target's decision can depend.
 */
function takeEarlierHeaders({ options }: Chain, identity: readonly string[]): string | undefined {
  const isIdentity = (name: string) =>
    identity.some((each) => each.toLowerCase() === name.toLowerCase());
  const kept = Object.entries(options['request-headers'] ?? {}).filter(
    ([name, value]) => value !== '' || !isIdentity(name),
  );
  if (kept.length > 0) options['request-headers'] = Object.fromEntries(kept);
  else delete options['request-headers'];
  return kept.find(([name]) => !/^x-forwarded-(proto|port|ssl)$/i.test(name))?.[0];
}

/** Traefik's defaults are no limit, a period of one second and a burst of one request. */
function rateLimit(middleware: Section): Options {
  const average = middleware.text('ratelimit.average') ?? '0';
  const period = (middleware.text('ratelimit.period') ?? '1').replace(/^\d+$/, '$&s');
  const burst = Math.max(Number(middleware.text('ratelimit.burst') ?? 1), 1);
  if (average === '0') return {};
  return { 'rate-limit': `${average}/${period.replace(/^1(?=[smh]$)/, '')} burst ${burst}` };
}
