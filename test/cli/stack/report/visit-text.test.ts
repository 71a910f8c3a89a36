import test from 'ava';
import { addressLine } from '../../../../cli/stack/report/visit-text.ts';
import type { VisitJson } from '../../../../shared/docker/api/routes.ts';

const ROUTE = { url: 'https://shop.test', serviceId: 'web', route: 'default' };
const PORT = { url: '10.0.0.1:8080', serviceId: 'web', publishedPort: 8080 };

function lines(fields: Partial<VisitJson>): string[] {
  const visit = { ServiceID: 'web', ServiceName: 'web', TaskID: 't', Time: '', ...fields };
  const routes = { Routes: [], Proxies: 1, ProxyProblems: [], Visits: [visit] };
  return [ROUTE, PORT].map((address) => addressLine(address, routes));
}

test('addressLine() adds the result of a visit to its own address only', (t) => {
  t.deepEqual(lines({ Route: 'default', Status: 200, Title: 'Log in', Path: '/login' }), [
    'https://shop.test  200 "Log in" (/login)',
    '10.0.0.1:8080',
  ]);
  t.deepEqual(lines({ PublishedPort: 8080, Status: 302, Location: 'https://id.test/' }), [
    'https://shop.test',
    'http://10.0.0.1:8080  302 to https://id.test/',
  ]);
  t.is(lines({ PublishedPort: 8080 })[1], '10.0.0.1:8080  no HTTP response within 2 s');
});
