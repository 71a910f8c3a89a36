import test from 'ava';
import {
  parseConnection,
  parseResources,
  stateOf,
} from '../../../../../agent/cluster/volumes/replicated/kernel-state.ts';
import { isShoalError } from '../../../../../shared/errors.ts';
import fc from '../../../../support/properties.ts';

// Recorded with DRBD 8.4.11 and drbd-utils 9.22.
const NO_DEVICE = `exists resource name:shoal-probe role:Secondary suspended:no write-ordering:flush
exists connection name:shoal-probe peer-node-id:0 connection:StandAlone role:Unknown congested:no
exists -
`;
const CONNECTING = `exists resource name:shoal-probe role:Secondary suspended:no write-ordering:flush
exists connection name:shoal-probe peer-node-id:0 conn-name:peer connection:Connecting role:Unknown congested:no
exists device name:shoal-probe volume:0 minor:50 disk:Inconsistent size:32768 read:0 written:0 al-writes:8 bm-writes:0 upper-pending:0 lower-pending:0 al-suspended:no blocked:no
exists peer-device name:shoal-probe peer-node-id:0 conn-name:peer volume:0 replication:Off peer-disk:DUnknown resync-suspended:no received:0 sent:0 out-of-sync:32512 pending:0 unacked:0
exists -
`;
const PRIMARY = `exists resource name:shoal-probe role:Primary suspended:no write-ordering:flush
exists connection name:shoal-probe peer-node-id:0 conn-name:peer connection:Connected role:Secondary congested:no
exists device name:shoal-probe volume:0 minor:50 disk:UpToDate size:32768 read:0 written:0 al-writes:8 bm-writes:0 upper-pending:0 lower-pending:0 al-suspended:no blocked:no
exists peer-device name:shoal-probe peer-node-id:0 conn-name:peer volume:0 replication:Established peer-disk:UpToDate resync-suspended:no received:0 sent:0 out-of-sync:0 pending:0 unacked:0
exists -
`;
const FROZEN = `exists resource name:shoal-probe role:Primary suspended:fencing write-ordering:flush
exists connection name:shoal-probe peer-node-id:0 connection:StandAlone role:Unknown congested:no
exists device name:shoal-probe volume:0 minor:50 disk:UpToDate size:32768 read:128 written:0 al-writes:8 bm-writes:0 upper-pending:0 lower-pending:0 al-suspended:no blocked:upper
exists peer-device name:shoal-probe peer-node-id:0 volume:0 replication:Off peer-disk:DUnknown resync-suspended:no received:0 sent:0 out-of-sync:32768 pending:0 unacked:0
exists -
`;
const SHOW = `resource shoal-probe {
    net {
        cram-hmac-alg   \t"sha256";
        shared-secret   \t"abc";
    }
    _remote_host {
        address\t\t\tipv4 10.88.0.102:7850;
    }
    _this_host {
        address\t\t\tipv4 10.88.0.101:7850;
`;

function parse(output: string) {
  const fields = parseResources(output).get('shoal-probe');
  return fields && stateOf(fields);
}

test('recorded states are parsed', (t) => {
  t.is(parse('exists -\n'), undefined);
  t.like(parse(NO_DEVICE), { disk: 'Diskless', connection: 'StandAlone', minor: undefined });
  t.like(parse(CONNECTING), {
    disk: 'Inconsistent',
    connection: 'Connecting',
    resyncBytes: undefined,
  });
  t.like(parse(FROZEN), {
    role: 'Primary',
    suspended: true,
    peerRole: 'Unknown',
    peerDisk: 'DUnknown',
  });
  t.deepEqual(parse(PRIMARY), {
    role: 'Primary',
    disk: 'UpToDate',
    connection: 'Connected',
    peerRole: 'Secondary',
    peerDisk: 'UpToDate',
    suspended: false,
    minor: 50,
    sizeBytes: 32 * 2 ** 20,
    resyncBytes: undefined,
  });
});

test('transitional states are never reported as settled', (t) => {
  t.is(parse(PRIMARY.replace(' disk:UpToDate', ' disk:Negotiating')), 'changing');
  t.like(parse(PRIMARY.replace(' disk:UpToDate', ' disk:Failed')), { disk: 'Diskless' });
  t.like(parse(PRIMARY.replace('Established', 'Off')), { connection: 'Connecting' });
  const resync = PRIMARY.replace('Established', 'SyncSource').replace(
    'out-of-sync:0',
    'out-of-sync:8',
  );
  t.like(parse(resync), { connection: 'Connected', resyncBytes: 8192 });
  t.throws(() => parse(PRIMARY.replace(' disk:UpToDate', ' disk:New')), {
    message: /unexpected device.disk/,
  });
});

test('truncated output is an error, and never an absent resource', (t) => {
  for (let length = 0; length < PRIMARY.length - 1; length++) {
    t.throws(() => parse(PRIMARY.slice(0, length)), { message: /incomplete/ });
  }
});

test('damaged output gives a valid state or a ShoalError', (t) => {
  const position = fc.nat(FROZEN.length);
  fc.assert(
    fc.property(position, fc.nat(30), fc.string(), (at, removed, inserted) => {
      const damage = (text: string) => text.slice(0, at) + inserted + text.slice(at + removed);
      parseConnection(damage(SHOW));
      try {
        const state = parse(damage(FROZEN));
        return (
          typeof state !== 'object' || (state.suspended && Number.isSafeInteger(state.sizeBytes))
        );
      } catch (error) {
        return isShoalError(error);
      }
    }),
  );
  t.pass();
});

test('the configured connection is parsed', (t) => {
  t.deepEqual(parseConnection(SHOW), {
    local: 'ipv4:10.88.0.101:7850',
    remote: 'ipv4:10.88.0.102:7850',
    secret: 'abc',
  });
  t.is(parseConnection(''), undefined);
});
