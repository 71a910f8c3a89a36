import test from 'ava';
import { linkEnv } from '../../../../../agent/containers/standalone/options/link-env.ts';

test('link environment variables describe the linked container, lowest port first', (t) => {
  const config = { env: ['PATH=/bin', 'USER=joe'], exposedPorts: ['9000/udp', '80'] };
  t.deepEqual(linkEnv('web', [{ alias: 'my-db', address: '172.17.0.2', config }]), [
    'MY_DB_PORT=tcp://172.17.0.2:80',
    'MY_DB_PORT_80_TCP=tcp://172.17.0.2:80',
    'MY_DB_PORT_80_TCP_ADDR=172.17.0.2',
    'MY_DB_PORT_80_TCP_PORT=80',
    'MY_DB_PORT_80_TCP_PROTO=tcp',
    'MY_DB_PORT_9000_UDP=udp://172.17.0.2:9000',
    'MY_DB_PORT_9000_UDP_ADDR=172.17.0.2',
    'MY_DB_PORT_9000_UDP_PORT=9000',
    'MY_DB_PORT_9000_UDP_PROTO=udp',
    'MY_DB_NAME=/web/my-db',
    'MY_DB_ENV_USER=joe',
  ]);
});
