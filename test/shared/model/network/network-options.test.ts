import test from 'ava';
import { networkWarning } from '../../../../shared/model/network/network-options.ts';

test('networkWarning() lists only the options that have no effect on an overlay network', (t) => {
  t.is(networkWarning({ 'com.docker.network.driver.mtu': '1400' }), '');
  t.is(
    networkWarning({ 'com.docker.network.bridge.name': 'br0' }),
    'option com.docker.network.bridge.name has no effect on an overlay network',
  );
  t.is(
    networkWarning({ 'com.docker.network.bridge.name': 'br0', parent: 'eth0' }),
    'options com.docker.network.bridge.name, parent have no effect on an overlay network',
  );
});
