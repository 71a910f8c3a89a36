import test from 'ava';
import {
  addedHostNames,
  hostNameWarnings,
} from '../../../../../agent/api/engine/services/host-name-warnings.ts';
import { ServiceSpec } from '../../../../../shared/gen/shoal/v1/objects.ts';
import { nodeFixture } from '../../../../support/objects.ts';

const routed = (hosts: string) => ServiceSpec.fromPartial({ labels: { 'shoal.http.host': hosts } });

test('only new names that DNS can resolve are looked up', (t) => {
  const spec = routed('old.test,new.test,*.any.test,app.localhost,intranet');
  t.deepEqual(addedHostNames(spec, routed('old.test')), ['new.test']);
});

test('a name must resolve to addresses of the nodes, unless the cluster has a load balancer', (t) => {
  const inventory = { addresses: ['192.0.2.1', '2001:db8::1'] };
  const nodes = [nodeFixture({ status: { address: '10.0.0.1' }, description: { inventory } })];
  const warning = (addresses: string[], hasLoadBalancer = false) =>
    hostNameWarnings([{ name: 'a.test', addresses }], nodes, hasLoadBalancer).join();
  t.is(warning(['10.0.0.1', '192.0.2.1', '2001:DB8:0::1']), '');
  t.regex(
    warning(['192.0.2.9']),
    /^host name a.test resolves to 192.0.2.9, which no node has.*CDN/,
  );
  t.regex(warning(['192.0.2.1', '2001:db8::9']), /also resolves to 2001:db8::9, which/);
  t.is(warning(['192.0.2.9'], true), '');
  t.regex(warning([], true), /has no address in DNS/);
});
