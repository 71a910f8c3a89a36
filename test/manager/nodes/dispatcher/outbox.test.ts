import test, { type ExecutionContext } from 'ava';
import {
  type ItemSource,
  Outbox,
  type TopicSource,
} from '../../../../manager/nodes/dispatcher/outbox.ts';
import {
  changesPart,
  encodeAssignments,
  encodeMessage,
} from '../../../../manager/nodes/dispatcher/wire.ts';
import {
  AssignmentChange,
  type AssignmentItem,
  type Assignments,
  ManagerMessage,
} from '../../../../shared/gen/shoal/v1/dispatcher.ts';
import { partialFake } from '../../../support/partial-fake.ts';
import fc from '../../../support/properties.ts';

/** An item source that tests can modify. Each item is a host whose MTU field holds its version. */
class Items implements ItemSource {
  readonly versions = new Map<string, number>();
  index = 1;

  keys() {
    return this.versions.keys();
  }

  encodedChange(key: string) {
    const version = this.versions.get(key);
    return version === undefined
      ? undefined
      : AssignmentChange.encode({ key, item: host(key, version) }).finish();
  }

  revision() {
    return this.index;
  }

  followedTopics = () => [];
  resumeToken = () => '';
  isTokenAging = () => false;
  drainRevision = () => 0;
}

const NO_TOPICS = partialFake<TopicSource>({});

function host(key: string, overlayMtu: number): AssignmentItem {
  const value = { nodeId: key, hostname: 'h'.repeat(50), dataPathAddress: '', overlayMtu };
  return { item: { $case: 'host', value } };
}

/** Applies messages as an agent would. Throws on a gap in the sequence. */
class Reader {
  readonly versions = new Map<string, number>();
  revision = 0;
  #sequence = 0;
  #isInside = false;

  take(t: ExecutionContext, bytes: Uint8Array): Assignments {
    const { message } = ManagerMessage.decode(bytes);
    if (message?.$case !== 'assignments') throw new Error('not assignments');
    const { value } = message;
    t.is(value.appliesTo, this.#sequence);
    t.is(value.resultsIn, this.#sequence + 1);
    this.#sequence = value.resultsIn;
    t.false(
      this.#isInside && !value.complete,
      'nothing comes between the chunks of a complete set',
    );
    if (value.complete && !this.#isInside) this.versions.clear();
    this.#isInside = value.complete && value.more;
    for (const { key, item } of value.changes) {
      if (item?.item?.$case === 'host') this.versions.set(key, item.item.value.overlayMtu);
      else this.versions.delete(key);
    }
    t.true(value.revision >= this.revision);
    this.revision = value.revision;
    return value;
  }
}

test('encodeAssignments() produces the same bytes as the generated code', (t) => {
  fc.assert(
    fc.property(fc.array(fc.string({ maxLength: 300 }), { maxLength: 80 }), (keys) => {
      const changes = keys.map((key) => AssignmentChange.fromPartial({ key, item: host(key, 1) }));
      const head = { complete: true, more: false, appliesTo: 0, resultsIn: 1, revision: 7 };
      const topics = { frames: [], resumeToken: 'token', reportApplied: true };
      const parts = [
        changesPart(changes.map((change) => AssignmentChange.encode(change).finish())),
      ];
      const encoded = encodeAssignments(head, parts, topics);
      const value = { ...head, changes, topics };
      t.deepEqual(ManagerMessage.decode(encoded), {
        message: { $case: 'assignments', value },
      });
      t.is(encoded.length, encodeMessage({ $case: 'assignments', value }).length);
    }),
    { numRuns: 60 },
  );
});

test('a reader converges to the current items regardless of when it reads', (t) => {
  const key = fc.integer({ min: 0, max: 30 }).map((n) => `host/${n}`);
  const step = fc.oneof(
    fc.record({ kind: fc.constant('put' as const), key }),
    fc.record({ kind: fc.constant('drop' as const), key }),
    fc.record({ kind: fc.constant('read' as const), count: fc.integer({ min: 1, max: 4 }) }),
  );
  fc.assert(
    fc.property(
      fc.array(step, { maxLength: 80 }),
      fc.integer({ min: 1, max: 12 }),
      fc.integer({ min: 0, max: 20 }),
      (steps, dirtyMaxKeys, atFirst) => {
        const items = new Items();
        for (let i = 0; i < atFirst; i++) items.versions.set(`host/${i}`, 1);
        const outbox = new Outbox(items, NO_TOPICS, {
          chunkMaxBytes: 250,
          dirtyMaxKeys,
        });
        const reader = new Reader();
        for (const action of steps) {
          if (action.kind === 'read') {
            for (let i = 0; i < action.count; i++) {
              const bytes = outbox.next();
              if (bytes !== undefined) reader.take(t, bytes);
            }
            continue;
          }
          items.index += 1;
          if (action.kind === 'put') items.versions.set(action.key, items.index);
          else items.versions.delete(action.key);
          outbox.touch(action.key);
        }
        for (let bytes = outbox.next(); bytes !== undefined; bytes = outbox.next()) {
          t.true(bytes.length < 400, 'a message has about the size that was asked for');
          reader.take(t, bytes);
        }
        t.false(outbox.pending);
        t.deepEqual([...reader.versions].sort(), [...items.versions].sort());
        t.is(reader.revision, outbox.sentRevision);
      },
    ),
    { numRuns: 300 },
  );
});

test('an empty assignment set is also sent', (t) => {
  const outbox = new Outbox(new Items(), NO_TOPICS, { chunkMaxBytes: 1000 });
  const value = new Reader().take(t, outbox.next() ?? new Uint8Array());
  t.like(value, { complete: true, more: false, changes: { length: 0 }, revision: 1 });
});

test('a revision is reported only after everything up to it was sent', (t) => {
  const items = new Items();
  const outbox = new Outbox(items, NO_TOPICS, { chunkMaxBytes: 150 });
  const reader = new Reader();
  reader.take(t, outbox.next() ?? new Uint8Array());
  items.index = 9;
  for (const key of ['host/a', 'host/b', 'host/c']) {
    items.versions.set(key, 9);
    outbox.touch(key);
  }
  const revisions: number[] = [];
  for (let bytes = outbox.next(); bytes !== undefined; bytes = outbox.next()) {
    revisions.push(reader.take(t, bytes).revision);
  }
  t.deepEqual(revisions, [1, 1, 9]);
});

test('an item that exceeds the message size is sent in its own message', (t) => {
  const items = new Items();
  items.versions.set('host/a', 1);
  items.versions.set('host/b', 1);
  const outbox = new Outbox(items, NO_TOPICS, { chunkMaxBytes: 1 });
  const reader = new Reader();
  t.is(reader.take(t, outbox.next() ?? new Uint8Array()).changes.length, 1);
  t.is(reader.take(t, outbox.next() ?? new Uint8Array()).changes.length, 1);
  t.is(outbox.next(), undefined);
});
