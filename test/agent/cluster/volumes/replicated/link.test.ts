import test from 'ava';
import {
  drbdSecret,
  tunnelKeys,
} from '../../../../../agent/cluster/volumes/replicated/io/tunnel.ts';
import { drbdAddress, linkOf } from '../../../../../agent/cluster/volumes/replicated/link.ts';
import { Replication } from '../../../../../shared/gen/shoal/v1/replication.ts';
import { DEFAULT_RANGES } from '../../../../../shared/model/network/address-ranges.ts';

const RECORD = Replication.fromPartial({
  minor: 1099,
  port: 8899,
  secret: 'secret',
  copies: ['b', 'a'],
  addresses: { a: '10.0.0.1', b: '10.0.0.2' },
});

test('an encrypted link uses only tunnel addresses, on which both nodes agree', (t) => {
  const record = { ...RECORD, encrypted: true };
  const [first, second] = ['169.254.136.150', '169.254.136.151'];
  t.deepEqual(linkOf(record, 'a', DEFAULT_RANGES.replication), {
    peerId: 'b',
    endpoint: '10.0.0.2:8899',
    localAddress: first,
    remoteAddress: second,
  });
  t.like(linkOf(record, 'b', DEFAULT_RANGES.replication), {
    localAddress: second,
    remoteAddress: first,
  });
  t.like(linkOf(RECORD, 'a', DEFAULT_RANGES.replication), {
    localAddress: '10.0.0.1',
    remoteAddress: '10.0.0.2',
  });
  t.is(drbdAddress('fd00::1', 7900), 'ipv6:[fd00::1]:7900');
});

test('an invalid address is rejected', (t) => {
  const addresses = { a: '10.0.0.1', b: '10.0.0.2\n[Peer]' };
  t.throws(() => linkOf({ ...RECORD, addresses }, 'a', DEFAULT_RANGES.replication), {
    message: /address/,
  });
});

test('the derived secrets differ by node, secret and encryption', (t) => {
  const keys = [tunnelKeys('one', 'a'), tunnelKeys('one', 'b'), tunnelKeys('two', 'a')].flatMap(
    Object.values,
  );
  const secrets = [RECORD, { ...RECORD, encrypted: true }, { ...RECORD, secret: 'other' }].map(
    drbdSecret,
  );
  t.is(new Set([...keys, ...secrets]).size, 9);
  t.true(secrets.every((secret) => secret.length < 64));
});
