import assert from 'node:assert/strict';
import test from 'ava';
import { TopicDecoder } from '../../../../agent/cluster/session/topic-decoder.ts';
import { isShoalError } from '../../../../shared/errors.ts';
import {
  Assignments,
  Endpoint,
  TopicFrame_Kind as FrameKind,
  Host,
  ServiceVip,
  type TopicFrame,
} from '../../../../shared/gen/shoal/v1/dispatcher.ts';
import { HOSTS_TOPIC, keyOf } from '../../../../shared/topics/keys.ts';
import { RecordWriter } from '../../../../shared/topics/record-writer.ts';
import { RecordType } from '../../../../shared/topics/records.ts';
import { ShortIds } from '../../../../shared/topics/short-ids.ts';
import { networkFixture } from '../../../support/objects.ts';
import fc from '../../../support/properties.ts';

const [nodeId, serviceId, taskId] = ['n'.repeat(25), 's'.repeat(25), 't'.repeat(25)];
const NETWORK_TOPIC = keyOf.network('net');
const host = Host.fromPartial({ nodeId, dataPathAddress: '192.0.2.1', overlayMtu: 1450 });

function records(write: (writer: RecordWriter) => void): Buffer {
  const writer = new RecordWriter();
  write(writer);
  return writer.finish();
}

function abbreviationOf(id: string): number {
  const ids = new ShortIds();
  ids.add(id);
  return ids.abbreviate(id) ?? 0;
}

const hostRecords = records((writer) => writer.host(host));
const networkRecords = records((writer) => {
  const endpoint = Endpoint.fromPartial({
    taskId,
    serviceId,
    nodeId,
    address: '10.0.0.3',
    name: `web.1.${taskId}`,
    hostNames: ['box'],
  });
  writer.network(networkFixture({ id: 'net' }));
  writer.vip(ServiceVip.fromPartial({ serviceId, address: '10.0.0.2', aliases: ['web'] }));
  writer.endpoint(endpoint, abbreviationOf(nodeId), true);
  writer.removal(keyOf.vip('net', 'gone'));
  writer.removal(keyOf.endpoint('net', 'gone'));
  writer.endpointState({ ...endpoint, ready: true }, abbreviationOf(taskId));
});

function snapshot(topic: string, bytes: Iterable<number>): TopicFrame {
  return { topic, kind: FrameKind.SNAPSHOT, records: Buffer.from([...bytes]) };
}

const VALID = [snapshot(HOSTS_TOPIC, hostRecords), snapshot(NETWORK_TOPIC, networkRecords)];

function update(frames: readonly TopicFrame[], complete = true): Assignments {
  return Assignments.fromPartial({
    complete,
    topics: { frames: [...frames], resumeToken: 'token' },
  });
}

const hostFrame = (changed: Partial<Host>) =>
  snapshot(
    HOSTS_TOPIC,
    records((writer) => writer.host({ ...host, ...changed })),
  );
const removedId = (...id: number[]) =>
  snapshot(HOSTS_TOPIC, [RecordType.REMOVED_ID, ...id, ...Buffer.alloc(17 - id.length)]);
const rawHost = (...address: number[]) =>
  snapshot(HOSTS_TOPIC, [RecordType.HOST, ...Buffer.alloc(17), ...address, 0, 0, 0]);

const MALFORMED: Record<string, TopicFrame> = {
  'an unknown kind': { ...snapshot(HOSTS_TOPIC, []), kind: 7 as FrameKind },
  'an unknown topic': snapshot('secret/x', []),
  'an oversized topic name': snapshot(keyOf.network('x'.repeat(1_000)), []),
  'an oversized id': hostFrame({ nodeId: 'x'.repeat(1_000) }),
  'an invalid first digit of an id': removedId(36),
  'an invalid later digit of an id': removedId(0, 0xff, 0xff),
  'a negative address': rawHost(1),
  'an address of more than 32 bits': rawHost(0x80, 0x80, 0x80, 0x80, 0x20),
  'an MTU of more than 32 bits': hostFrame({ overlayMtu: 2 ** 32 }),
  'a host in the topic of a network': snapshot(NETWORK_TOPIC, hostRecords),
  'a network in the hosts topic': snapshot(HOSTS_TOPIC, [RecordType.NETWORK, 0]),
  'a truncated protobuf message': snapshot(NETWORK_TOPIC, [RecordType.NETWORK, 2, 0x0a, 0x05]),
};

for (const [name, frame] of Object.entries(MALFORMED)) {
  test(`a frame with ${name} is rejected`, (t) => {
    const error = t.throws(() => new TopicDecoder().decode(update([frame])));
    t.true(isShoalError(error, 'internal'));
  });
}

test('a corrupt frame is rejected or yields items that can be saved, and snapshots repair the decoder', (t) => {
  const expected = new TopicDecoder().decode(update(VALID));
  t.is(expected.changes.length, 4);
  const edit = fc.tuple(fc.nat(), fc.nat(2), fc.array(fc.nat(255), { maxLength: 3 }));
  const corrupted = fc
    .tuple(fc.constantFrom(...VALID), fc.array(edit, { minLength: 1, maxLength: 3 }))
    .map(([frame, edits]) => {
      const bytes = [...frame.records];
      for (const [at, count, inserted] of edits)
        bytes.splice(at % bytes.length, count, ...inserted);
      return snapshot(frame.topic, bytes);
    });
  const kinds = fc.constantFrom(FrameKind.SNAPSHOT, FrameKind.DELTA);
  fc.assert(
    fc.property(fc.array(fc.tuple(corrupted, kinds), { minLength: 10 }), (frames) => {
      const decoder = new TopicDecoder();
      decoder.decode(update(VALID));
      for (const [frame, kind] of frames) {
        try {
          Assignments.encode(decoder.decode(update([{ ...frame, kind }], false))).finish();
        } catch (error) {
          if (!isShoalError(error, 'internal')) throw error;
          assert.equal(decoder.hello().resumeToken, '');
        }
        const byKey = ({ changes }: Assignments) => new Map(changes.map((c) => [c.key, c.item]));
        assert.deepEqual(byKey(decoder.decode(update(VALID))), byKey(expected));
      }
    }),
  );
});
