import test from 'ava';
import type { Workload } from '../../../cli/traefik/sections.ts';
import { traefikText } from '../../../cli/traefik/text.ts';
import { translateTraefik } from '../../../cli/traefik/translate.ts';
import type { HttpRoute } from '../../../shared/model/http/http-route.ts';
import { routeErrors, routesOf } from '../../../shared/model/http/routes.ts';
import { parseYaml } from '../../../shared/project/compose/io/yaml.ts';
import { plain } from '../../../shared/project/compose/node.ts';
import { stackOf } from '../../support/compose.ts';
import fc from '../../support/properties.ts';

/** Each line is a label without `traefik.http.`, and with `r`, `s` or `m` for its section. */
function workload(name: string, lines: string): Workload {
  const sections: Record<string, string> = { r: 'routers', s: 'services', m: 'middlewares' };
  const labels = lines
    .split('\n')
    .map((line) => line.trim().replace(/^[rsm](?=\.)/, (kind) => `traefik.http.${sections[kind]}`))
    .filter((line) => line !== '')
    .map((line) => line.split(/=(.*)/, 2));
  const [stack = '', key = ''] = name.split('_');
  return { name, stack, key, labels: Object.fromEntries(labels), aliases: [] };
}

/** Loads the printed YAML as a Compose file, and returns the routes of all its services. */
function deployed(workloads: readonly Workload[]): HttpRoute[] {
  const text = traefikText(translateTraefik(workloads).filter(({ stack }) => stack === 'shop'));
  const file = plain(parseYaml(text)) as { services?: Record<string, object> } | null;
  if (!file?.services) return [];
  const services = workloads
    .filter(({ stack }) => stack === 'shop')
    .map(({ key }) => [key, { image: 'x', ...file.services?.[key] }]);
  return stackOf({ ...file, services: Object.fromEntries(services) }).services.flatMap(
    ({ Labels }) => {
      const [error] = routeErrors(Labels ?? {});
      if (error !== undefined) throw new Error(error);
      return routesOf(Labels ?? {});
    },
  );
}

const WEB = 'r.web.rule=Host(`a.test`)\ns.web.loadbalancer.server.port=8080\n';
const web = (lines: string) => workload('shop_web', WEB + lines);
const using = (settings: string) =>
  `r.web.middlewares=x\n${settings.replace(/(^|\n)\s*/g, '$1m.x.')}`;
const addresses = (routes: readonly HttpRoute[]) =>
  routes.flatMap(({ hosts, path }) => hosts.map((host) => host + path)).sort();

test('common labels become routes that a deployment accepts', (t) => {
  const cases: [string, object][] = [
    [
      'traefik.enable=true\nr.web.entrypoints=websecure\nr.web.tls.certresolver=le',
      { hosts: ['a.test'], port: 8080, redirect: true },
    ],
    ['r.web.entryPoints=web', { redirect: false }],
    [
      'r.old.rule=Host(`a.test`)\nr.old.entrypoints=http\nr.old.middlewares=tls@file\nr.web.tls=true',
      { redirect: true },
    ],
    [
      's.web.loadbalancer.server.scheme=h2c\ns.web.loadBalancer.sticky.cookie=true',
      { protocol: 'h2c', sticky: true },
    ],
    [
      using('ipwhitelist.sourcerange=10.0.0.0/8, 192.0.2.1'),
      { allow: ['10.0.0.0/8', '192.0.2.1/32'] },
    ],
    [using('basicauth.users=ann:$2y$05$hash'), { basicAuth: { secret: 'shop_x-users' } }],
    [using('compress=true'), { compress: true }],
    [using('buffering.maxRequestBodyBytes=2000000'), { maxBodyBytes: 2_000_000 }],
    [
      using('ratelimit.average=6\nratelimit.period=1m\nratelimit.burst=3'),
      { rateLimit: { requests: 6, periodMs: 60_000, burst: 3 } },
    ],
    [using('ratelimit.average=100'), { rateLimit: { requests: 100, periodMs: 1000, burst: 1 } }],
    [
      `r.web.rule=Host(\`a.test\`) && PathPrefix(\`/api/\`)\n${using('stripprefix.prefixes=/v1,/api')}`,
      { path: '/api', stripPrefix: '/api' },
    ],
    [
      using(
        'headers.customRequestHeaders.X-Price=$5 "a": #b\nheaders.customresponseheaders.Server=\nheaders.framedeny=true',
      ),
      {
        requestHeaders: [{ name: 'x-price', value: '$5 "a": #b' }],
        responseHeaders: [
          { name: 'server', value: '' },
          { name: 'x-frame-options', value: 'DENY' },
        ],
      },
    ],
    [
      using('headers.stsSeconds=31536000\nheaders.stsPreload=true'),
      { hsts: 'max-age=31536000; preload' },
    ],
    [
      using(
        'headers.accesscontrolalloworiginlist=*\nheaders.accesscontrolallowmethods=GET,PUT\nheaders.accesscontrolmaxage=100',
      ),
      { corsOrigins: ['*'], corsMethods: ['GET', 'PUT'], corsMaxAgeMs: 100_000 },
    ],
    [
      using(
        'redirectregex.regex=^https?://a\\.test/(.*)\nredirectregex.replacement=https://b.test/$1',
      ),
      { redirectTo: { url: 'https://b.test', temporary: true } },
    ],
  ];
  for (const [lines, expected] of cases) {
    const routes = deployed([web(lines)]);
    t.is(routes.length, 1, lines);
    t.like(routes[0], expected, lines);
    t.like(translateTraefik([web(lines)])[0], { withheld: [], untranslated: [] }, lines);
  }
});

test('a redirect applies only to the host names that it matches', (t) => {
  for (const [regex, replacement] of [
    ['^https://www\\.(.*)', 'https://$1'],
    ['^https?://(?:www\\.)?(.+)$', `https://\${1}`],
    ['^https://www.a.test/(.*)', 'https://a.test/$1'],
  ]) {
    const settings = `redirectregex.regex=${regex}\nredirectregex.replacement=${replacement}\nredirectregex.permanent=true`;
    const routes = deployed([
      web(`r.web.rule=Host(\`a.test\`,\`www.a.test\`)\n${using(settings)}`),
    ]);
    t.deepEqual(
      routes.map(({ hosts, redirectTo }) => [hosts, redirectTo]).sort(),
      [
        [['a.test'], undefined],
        [['www.a.test'], { url: 'https://a.test', temporary: false }],
      ],
      regex,
    );
  }
});

test('chains and middlewares of other services are resolved', (t) => {
  const definitions = `m.sso.chain.middlewares=auth,zip
    m.zip.compress=true
    m.auth.forwardAuth.address=http://authelia:9091/api/verify?rd=https://login.test/
    m.auth.forwardAuth.trustForwardHeader=true
    m.auth.forwardAuth.authResponseHeaders=Remote-User, Remote-Groups`;
  for (const service of ['sso_authelia', 'shop_authelia']) {
    t.like(deployed([web('r.web.middlewares=sso@swarm'), workload(service, definitions)]), [
      {
        compress: true,
        forwardAuth: { service, port: 9091, path: '/api/verify?rd=https://login.test/' },
        forwardAuthHeaders: ['remote-user', 'remote-groups'],
      },
    ]);
  }
  const disabled = workload('sso_authelia', `${definitions}\ntraefik.enable=false`);
  t.deepEqual(deployed([web('r.web.middlewares=sso'), disabled]), []);
});

test('a guard without an equivalent yields no route', (t) => {
  for (const lines of [
    'r.web.middlewares=auth@file',
    'r.web.middlewares=missing',
    'r.web.entrypoints=internal',
    'r.web.tls.options=mtls@file',
    'r.web.service=noop@internal',
    'r.web.rule=Host(`a.test`) && ClientIP(`10.0.0.0/8`)',
    's.web.middlewares=auth',
    using('digestauth.users=a:b:c'),
    using('plugin.crowdsec.enabled=true'),
    using('chain.middlewares=x'),
    using('addprefix.prefix=/public'),
    using('ipallowlist.sourcerange='),
    using('ipallowlist.sourcerange=10.0.0.0/33'),
    using('ipallowlist.sourcerange=10.0.0.0/8\nipallowlist.ipstrategy.depth=1'),
    using('basicauth.users=a:b\nbasicauth.headerfield=X-User'),
    using('forwardauth.address=https://auth.example.com/verify'),
    using('forwardauth.address=http://auth\nforwardauth.authresponseheadersregex=^X-'),
    using('ratelimit.average=5\nratelimit.sourcecriterion.requesthost=true'),
    using('redirectregex.regex=^https://a.test/admin\nredirectregex.replacement=https://a.test/'),
    'r.web.middlewares=a,b\nm.a.ipallowlist.sourcerange=10.0.0.0/8\nm.b.ipallowlist.sourcerange=10.1.0.0/16',
  ]) {
    t.deepEqual(deployed([web(lines)]), [], lines);
    t.regex(traefikText(translateTraefik([web(lines)])), /# No route for the router web: /, lines);
  }
});

test('a route that would receive the requests of a guarded router is withheld', (t) => {
  const admin = (rule: string, middleware: string) =>
    `r.admin.rule=${rule}\nr.admin.middlewares=${middleware}\nm.lan.ipallowlist.sourcerange=10.0.0.0/8
    r.other.rule=Host(\`b.test\`)\n`;
  const prefix = 'Host(`a.test`) && PathPrefix(`/admin`)';
  for (const [lines, expected] of [
    [admin(prefix, 'lan'), ['a.test/', 'a.test/admin', 'b.test/']],
    [admin(prefix, 'auth@file'), ['b.test/']],
    [admin('Host(`a.test`) && Method(`POST`)', 'lan'), ['b.test/']],
    [admin('PathPrefix(`/admin`)', 'lan'), []],
    [admin('Host(`a.test`) && Method(`POST`)', ''), ['a.test/', 'b.test/']],
    [
      `${admin('Host(`a.test`)', 'lan')}r.web.rule=${prefix}`,
      ['a.test/', 'a.test/admin', 'b.test/'],
    ],
    [
      `${admin('Host(`a.test`)', 'lan')}r.web.rule=${prefix}\nr.admin.priority=99`,
      ['a.test/', 'b.test/'],
    ],
  ] as const) {
    t.deepEqual(addresses(deployed([web(lines)])), [...expected], lines);
  }
});

test('no request loses a guard, for any routers', (t) => {
  const hosts = ['a.test', 'b.test'];
  const paths = ['/', '/x', '/x/y', '/z'];
  const router = fc.record({
    host: fc.constantFrom(...hosts, undefined),
    path: fc.constantFrom(...paths),
    isPostOnly: fc.constantFrom(false, false, false, true),
    guard: fc.constantFrom('', '', 'lan', 'login', 'unknown@file'),
    priority: fc.integer({ min: 1, max: 4 }),
  });
  fc.assert(
    fc.property(fc.array(router, { maxLength: 5 }), (routers) => {
      const lines = routers.map(({ host, path, isPostOnly, guard, priority }, at) => {
        const rule = [
          host && `Host("${host}")`,
          `PathPrefix("${path}")`,
          isPostOnly && 'Method("POST")',
        ];
        return `r.${at}.rule=${rule.filter(Boolean).join('&&')}\nr.${at}.middlewares=${guard}\nr.${at}.priority=${priority}\n`;
      });
      const definitions = 'm.lan.ipallowlist.sourcerange=10.0.0.0/8\nm.login.basicauth.users=a:b';
      const routes = deployed([workload('shop_web', lines.join('') + definitions)]);
      return hosts.every((host) =>
        paths.every((path) => {
          const [route] = routes
            .filter((each) => each.hosts.includes(host) && path.startsWith(each.path))
            .sort((a, b) => b.path.length - a.path.length);
          const matching = routers.filter(
            (each) => (each.host ?? host) === host && path.startsWith(each.path),
          );
          const top = Math.max(...matching.map(({ priority }) => priority));
          const kept = ['', route?.allow.length && 'lan', route?.basicAuth && 'login'];
          return (
            !route ||
            matching.every(({ priority, guard }) => priority < top || kept.includes(guard))
          );
        }),
      );
    }),
  );
  t.pass();
});

test('the text names the remaining labels and has no password hashes', (t) => {
  const lines = `${using('basicauth.users=ann:$apr1$salt$hash\nbasicauth.realm=Staff')}
    s.web.loadbalancer.healthcheck.path=/up
    traefik.tcp.routers.db.rule=HostSNI(\`*\`)
    r.api.rule=Host(\`api.test\`)
    r.api.middlewares=auth@file`;
  const { labels, ...rest } = web(lines);
  const text = traefikText(
    translateTraefik([{ ...rest, labels: { ...labels, 'traefik.a\nb: 1': '' } }]),
  );
  t.is(
    text.slice(text.indexOf('services:')),
    `services:
  web:
    # Create x-users.htpasswd with "htpasswd -B". Shoal does not support the hashes in the label traefik.http.middlewares.x.basicauth.users.
    x-http:
      - host: a.test
        port: 8080
        basic-auth: x-users
    # No route for the router api: the middleware auth@file has no single definition in the labels.
    # Without that, it would be:
    #   - host: api.test
    #     port: 8080
    # No equivalent: traefik.a\\u000ab: 1
    # No equivalent: traefik.http.middlewares.x.basicauth.realm
    # No equivalent: traefik.http.services.web.loadbalancer.healthcheck.path
    # No equivalent: traefik.tcp.routers.db.rule
secrets:
  x-users: {file: ./x-users.htpasswd}
`,
  );
  t.is(traefikText(translateTraefik([web('shoal.http.host=a.test'), workload('shop_db', '')])), '');
});

test('middlewares before forwardauth keep their effect or are reported', (t) => {
  const chained = (order: string, setting: string) => [
    web(`r.web.middlewares=${order}
      m.auth.forwardauth.address=http://sso:4180/auth
      m.auth.forwardauth.authresponseheaders=X-User
      m.x.${setting}`),
  ];
  const header = (change: string) => `headers.customrequestheaders.${change}`;
  t.deepEqual(deployed(chained('x,auth', header('X-Required-Group=admins'))), []);
  t.is(deployed(chained('auth,x', header('X-Required-Group=admins'))).length, 1);
  t.is(deployed(chained('x,auth', header('X-Forwarded-Proto=https'))).length, 1);
  t.deepEqual(deployed(chained('x,auth', header('x-user=')))[0]?.requestHeaders, []);
  t.regex(traefikText(translateTraefik(chained('x,auth', 'errors.status=401'))), /sign-in page/);
});
