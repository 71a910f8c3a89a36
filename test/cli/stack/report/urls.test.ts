import test from 'ava';
import { readyAddress, serviceUrls } from '../../../../cli/stack/report/urls.ts';
import type { PortJson } from '../../../../shared/docker/api/service-spec.ts';
import type { NodeJson, ServiceJson } from '../../../../shared/docker/api/swarm.ts';

const BASE = { httpsPort: 443, nodeAddress: '203.0.113.1' };

const service = (Name: string, Labels: object, Ports: readonly PortJson[] = []) =>
  ({ Spec: { Name, Labels }, Endpoint: { Ports } }) as ServiceJson;

test('serviceUrls() lists routes, then redirects, then published ports', (t) => {
  const services = [
    service('web', { 'shoal.http.host': 'shop.test,www.shop.test' }, [{ PublishedPort: 8080 }]),
    service('api', { 'shoal.http.host': 'shop.test', 'shoal.http.path': '/v1' }),
    service('alias', { 'shoal.http.host': 'old.test', 'shoal.http.redirect-to': 'https://a.test' }),
    service('db', {}),
  ];
  t.deepEqual(serviceUrls(services, BASE), [
    'https://shop.test/v1',
    'https://shop.test',
    'https://www.shop.test',
    'https://old.test',
    '203.0.113.1:8080',
  ]);
  t.is(serviceUrls(services, { ...BASE, httpsPort: 8443 })[0], 'https://shop.test:8443/v1');
  t.is(serviceUrls(services, { ...BASE, nodeAddress: undefined }).at(-1), 'NODE:8080');
});

test('serviceUrls() does not name a node that may not serve a port', (t) => {
  const ports = [
    { PublishedPort: 53, Protocol: 'udp' },
    { PublishedPort: 25, PublishMode: 'host' },
    { PublishedPort: 5432, Name: 'shoal:host-ip=127.0.0.1,::1' },
    { TargetPort: 80, PublishMode: 'host' },
  ];
  t.deepEqual(serviceUrls([service('mail', {}, ports)], BASE), [
    '203.0.113.1:53/udp',
    'NODE:25',
    '127.0.0.1:5432',
    '[::1]:5432',
  ]);
});

test('readyAddress() skips nodes that are down, and prefers a manager', (t) => {
  const node = (Hostname: string, Role: string, State: string) =>
    ({ Spec: { Role }, Description: { Hostname }, Status: { State, Addr: Hostname } }) as NodeJson;
  const [down, worker] = [node('a', 'manager', 'down'), node('b', 'worker', 'ready')];
  t.is(readyAddress([down, worker, node('c', 'manager', 'ready')]), 'c');
  t.is(readyAddress([down, worker]), 'b');
  t.is(readyAddress([down]), undefined);
});
