import test from 'ava';
import { targetsOf } from '../../../../manager/integrations/traffic/targets.ts';
import { serviceFixture } from '../../../support/objects.ts';

function keys(mapping: string, labels: Record<string, string> = {}): string[] {
  const [published, target, protocol = 'tcp'] = mapping.split(/[:/]/);
  const ports = [{ publishedPort: Number(published), targetPort: Number(target), protocol }];
  const service = serviceFixture({ spec: { name: 'web', labels }, endpoint: { ports } });
  return targetsOf(service).map(({ key }) => key);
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
