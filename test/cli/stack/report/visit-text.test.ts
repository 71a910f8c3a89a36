import test from 'ava';
import { addressLine } from '../../../../cli/stack/report/visit-text.ts';
import type { RoutesJson, VisitJson } from '../../../../shared/docker/api/routes.ts';

const ROUTE = {
  url: 'https://shop.test',
  serviceId: 'web',
  serviceName: 'web',
  host: 'shop.test',
  route: 'default',
};
const PORT = { url: '10.0.0.1:8080', serviceId: 'web', serviceName: 'web', publishedPort: 8080 };

function lines(fields: Partial<VisitJson>): string[] {
  const visit = { ServiceID: 'web', ServiceName: 'web', TaskID: 't', Time: '', ...fields };
  const routes = { Routes: [], Proxies: 1, ProxyProblems: [], Visits: [visit] };
  return [ROUTE, PORT].map((address) => addressLine(address, routes));
}

test('addressLine() adds the result of a visit to its own address only', (t) => {
  t.deepEqual(lines({ Route: 'default', Status: 200, Title: 'Log in', Path: '/login' }), [
    'https://shop.test  200 "Log in" (/login)',
    '10.0.0.1:8080  not checked',
  ]);
  t.deepEqual(lines({ PublishedPort: 8080, Status: 302, Location: 'https://id.test/' }), [
    'https://shop.test  not checked',
    'http://10.0.0.1:8080  302 to https://id.test/',
  ]);
  t.is(lines({ PublishedPort: 8080 })[1], '10.0.0.1:8080  no HTTP response within 2 s');
});

test('addressLine() has the reason of an address without a visit', (t) => {
  const result = { Service: 'web', Address: '', Result: 'unchecked', Severity: 'none' } as const;
  const Addresses = [{ ...result, PublishedPort: 8080, Reason: 'its probe is turned off' }];
  t.is(
    addressLine(PORT, undefined, { Inputs: [], Addresses }),
    '10.0.0.1:8080  not checked, because its probe is turned off',
  );
});

for (const [host, caveats] of [
  [{ Dns: 'found', Certificate: { Source: 'acme' } }, ''],
  [
    { Dns: 'missing', Certificate: { Source: 'cluster' } },
    '  [no DNS record, no public certificate]',
  ],
  [{ Dns: 'unknown', CertificatePending: true }, '  [DNS not checked, no public certificate yet]'],
] as const) {
  test(`addressLine() names what a visit of a route has skipped: ${JSON.stringify(host)}`, (t) => {
    const routes = {
      Routes: [{ ServiceID: 'web', Hosts: [{ Host: 'shop.test', ...host }] }],
      Visits: [{ ServiceID: 'web', Route: 'default', Status: 200 }],
    };
    t.is(addressLine(ROUTE, routes as unknown as RoutesJson), `https://shop.test  200${caveats}`);
  });
}
