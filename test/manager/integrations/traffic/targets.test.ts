import test from 'ava';
import { isProbedByName, targetsOf } from '../../../../manager/integrations/traffic/targets.ts';
import { serviceFixture } from '../../../support/objects.ts';

function publishing(mapping: string, labels: Record<string, string>) {
  const [published, target, protocol = 'tcp'] = mapping.split(/[:/]/);
  const ports = [{ publishedPort: Number(published), targetPort: Number(target), protocol }];
  return serviceFixture({ spec: { name: 'web', labels }, endpoint: { ports } });
}

function keys(mapping: string, labels: Record<string, string> = {}): string[] {
  return targetsOf(publishing(mapping, labels)).map(({ key }) => key);
}

test('targetsOf() selects a published port only with evidence of plain HTTP', (t) => {
  t.deepEqual(keys('1234:3000'), [':1234 /']);
  t.deepEqual(keys('80:1234'), [':80 /']);
  for (const other of ['5432:5432', '3000:3306', '8080:443', '9000:9000', '80:80/udp', '0:80'])
    t.deepEqual(keys(other), [], other);
});

test('targetsOf() applies the label, and the rules of a route that has the same port', (t) => {
  t.deepEqual(keys('80:80', { 'shoal.port-probe': 'false' }), []);
  t.deepEqual(keys('80:80', { 'shoal.port-probe': '/up' }), [':80 /up']);
  const route = { 'shoal.http.host': 'shop.test', 'shoal.http.port': '1234' };
  t.deepEqual(keys('99:1234', { ...route, 'shoal.http.probe': '/up' }), [
    'shop.test/ /up',
    ':99 /up',
  ]);
  t.deepEqual(keys('80:1234', { ...route, 'shoal.http.probe': 'false' }), []);
  t.deepEqual(keys('80:1234', { ...route, 'shoal.http.protocol': 'grpc' }), []);
});

test('isProbedByName() holds only for a port whose page a public route requests too', (t) => {
  const probed = (mapping: string, labels: Record<string, string>) => {
    const service = publishing(mapping, labels);
    return targetsOf(service).map((target) => isProbedByName(service, target));
  };
  const route = { 'shoal.http.host': 'shop.test' };
  t.deepEqual(probed('8000:80', route), [false, true]);
  t.deepEqual(probed('8000:80', {}), [false]);
  t.deepEqual(probed('8000:3000', route), [false, false]);
  t.deepEqual(probed('8000:80', { ...route, 'shoal.port-probe': '/up' }), [false, false]);
  t.deepEqual(probed('8000:80', { 'shoal.http.internal': 'true' }), [false, false]);
});
