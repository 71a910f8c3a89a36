/**
 * Checks that the log recovers from damage that a crash can cause and rejects all other damage, so that an acknowledged
 * entry is never lost silently. Each test corrupts one place in a log.
 */
import test from 'ava';
import { classifyDamage } from '../../../../manager/raft/io/wal/damage.ts';
import { recordBytes } from '../../../../manager/raft/io/wal/record.ts';
import { SEGMENT_HEADER_BYTES } from '../../../../manager/raft/io/wal/segment.ts';
import {
  begin,
  bytes,
  endOf,
  entry,
  hard,
  load,
  meta,
  places,
  range,
  refusal,
  segments,
} from './log-fixtures.ts';
import { errno, SimDisk } from './sim-disk.ts';

const none = () => false;
const WAY_OUT = /move the directory aside \(do not delete it\), and rejoin the node/;

/** Returns a log whose last batch (entry 4) spans several sectors, and the byte range of that batch. */
function logWithLastBatch(text = 'x'.repeat(1_700)) {
  const disk = new SimDisk();
  const log = begin(disk);
  log.append({ hardState: hard(1, 0), entries: range(1, 3) });
  const [name = ''] = segments(disk);
  const from = endOf(disk.bytesOf(name));
  log.append({ hardState: hard(1, 3), entries: [entry(4, 1, text)] });
  const to = endOf(disk.bytesOf(name));
  return { disk: disk.crash(none), name, from, to };
}

function changed(disk: SimDisk, name: string, change: (content: Uint8Array) => void): SimDisk {
  const copy = disk.crash(none);
  copy.tamper(name, (content) => {
    change(content);
    return content;
  });
  return copy;
}

test('a last record torn at any byte is truncated, and the log remains usable', (t) => {
  const { disk, name, from, to } = logWithLastBatch('short');
  for (let at = from; at < to; at++) {
    const torn = changed(disk, name, (content) => content.fill(0, at, to));
    const log = begin(torn);
    log.append({ hardState: hard(2, 3), entries: [entry(4, 2), entry(5, 2)] });
    const after = load(torn.crash(none));
    t.deepEqual(
      places(after).map(([, term]) => term),
      [1, 1, 1, 2, 2],
      `torn at ${at - from} of ${to - from}`,
    );
  }
});

test('a last record with missing sectors is truncated', (t) => {
  const { disk, name, from, to } = logWithLastBatch();
  const first = Math.floor(from / 512);
  const count = Math.floor((to - 1) / 512) - first + 1;
  t.true(count >= 4);
  for (let missing = 1; missing < 2 ** count; missing++) {
    const torn = changed(disk, name, (content) => {
      for (let sector = 0; sector < count; sector++) {
        if ((missing & (1 << sector)) === 0) continue;
        const start = Math.max(from, (first + sector) * 512);
        content.fill(0, start, Math.min(to, (first + sector + 1) * 512));
      }
    });
    t.is(load(torn).entries.length, 3, `sectors ${missing.toString(2)}`);
  }
});

test('a flipped bit is rejected in any record, including the last, which may be acknowledged', (t) => {
  const { disk, name, to } = logWithLastBatch('short');
  for (let at = 0; at < to; at++) {
    const rotten = changed(disk, name, (content) => {
      content[at] = (content[at] ?? 0) ^ (1 << (at % 8));
    });
    const said = refusal(rotten);
    t.regex(said, WAY_OUT, `byte ${at}`);
    t.true(said.includes(name), said);
    if (at >= SEGMENT_HEADER_BYTES) t.regex(said, /at byte \d+: /);
  }
});

test('a record that is wholly or partly missing from the middle of the log is rejected', (t) => {
  const { disk, name, from } = logWithLastBatch('short');
  for (const start of [from - 8, from - 40, from - recordBytes(80), SEGMENT_HEADER_BYTES]) {
    const holed = changed(disk, name, (content) => content.fill(0, start, from));
    t.regex(refusal(holed), WAY_OUT, `from ${start}`);
  }
});

test('a torn record that is followed by other records is rejected', (t) => {
  const { disk, name, from, to } = logWithLastBatch('short');
  const log = begin(disk.crash(none));
  t.truthy(log);
  const copy = changed(disk, name, (content) => {
    // Leave half of the fourth entry's record, followed by the start of another record.
    content.fill(0, from + 40, to);
    content.set(content.slice(from, from + 20), to);
  });
  t.regex(refusal(copy), /more data follows the record/);
});

test('records that are swapped or come from another log are rejected', (t) => {
  const { disk, name, from, to } = logWithLastBatch('short');
  const replayed = changed(disk, name, (content) => content.set(content.slice(from, to), to));
  t.regex(refusal(replayed), /does not chain to the previous record/);
  const other = logWithLastBatch('other');
  const foreign = disk.crash(none);
  foreign.tamper(name, () => other.disk.bytesOf(other.name).slice());
  t.regex(refusal(foreign), /another log/);
});

test('a file truncated at any position is rejected', (t) => {
  const { disk, name, from, to } = logWithLastBatch();
  for (const size of [0, 50, SEGMENT_HEADER_BYTES, from - 4, from, to - 1, to, to + 100]) {
    const cut = disk.crash(none);
    cut.tamper(name, (content) => content.slice(0, size));
    t.regex(refusal(cut), WAY_OUT, `${size} bytes`);
  }
});

test('a missing segment is detected', (t) => {
  let disk = new SimDisk();
  for (let i = 1; i <= 3; i++) {
    const log = begin(disk);
    log.append({ hardState: hard(1, i - 1), entries: [entry(i)] });
    log.close();
    disk = disk.kill();
  }
  const said = segments(disk).map((name) => {
    const copy = disk.crash(none);
    copy.lose(name);
    return refusal(copy);
  });
  t.regex(said[0] ?? '', /entry 1 is missing: its segment does not exist/);
  t.regex(said[1] ?? '', /entry 1 is missing: its segment does not exist/);
  t.regex(said[2] ?? '', /the next segment is missing/);
  const all = disk.crash(none);
  for (const name of segments(disk)) all.lose(name);
  t.regex(refusal(all), /all segments are missing/);
  const keyless = disk.crash(none);
  keyless.lose('keys');
  t.regex(refusal(keyless), /another log/);
});

test('damage at the end of an older segment is rejected, except in its end record', (t) => {
  const disk = new SimDisk();
  const first = begin(disk);
  first.append({ hardState: hard(1, 0), entries: range(1, 3) });
  const second = begin(disk.kill());
  second.append({ entries: [entry(4)] });
  const after = disk.kill();
  begin(after).append({ entries: [entry(4)] });
  const [name = ''] = segments(after);
  const end = endOf(after.bytesOf(name));
  const endRecord = recordBytes(0);
  t.is(
    load(changed(after, name, (content) => content.fill(0, end - endRecord + 8, end))).entries
      .length,
    4,
  );
  const torn = changed(after, name, (content) => content.fill(0, end - endRecord - 8, end));
  t.regex(refusal(torn), /the segment is truncated/);
});

test('a hard state whose commit index is beyond the log is rejected', (t) => {
  const disk = new SimDisk();
  const log = begin(disk);
  log.append({ hardState: hard(1, 0), entries: range(1, 3) });
  log.append({ hardState: hard(1, 7), entries: [] });
  t.regex(refusal(disk.crash(none)), /ends at entry 3, but is committed up to 7/);
});

test('an unreadable segment is rejected, not treated as empty', (t) => {
  const { disk, name } = logWithLastBatch();
  disk.fails = (what, file) => (what === 'read' && file === name ? errno('EIO') : undefined);
  t.regex(refusal(disk), /cannot be read: EIO/);
});

test('after a torn write, no file offset is encrypted twice', (t) => {
  const { disk, name, from, to } = logWithLastBatch();
  const torn = changed(disk, name, (content) => content.fill(0, to - 600, to));
  begin(torn).append({ entries: [entry(4, 2)] });
  t.is(segments(torn).length, 2);
  const left = torn.bytesOf(name).subarray(from);
  t.is(endOf(left), recordBytes(0), 'only the end, which nothing is sealed in');
});

test('a snapshot with a flipped bit or a truncation is never restored', (t) => {
  const disk = new SimDisk();
  const log = begin(disk);
  log.append({ hardState: hard(1, 3), entries: range(1, 3) });
  log.saveSnapshot(meta(3), [bytes('one'), bytes('two')]);
  log.compact(3);
  const [name = ''] = disk.list().filter((file) => file.startsWith('snap-'));
  const { length } = disk.bytesOf(name);
  for (let at = 0; at < length; at++) {
    const flipped = changed(disk, name, (content) => {
      content[at] = (content[at] ?? 0) ^ 1;
    });
    t.regex(refusal(flipped), /snapshot 3/, `byte ${at}`);
    const cut = disk.crash(none);
    cut.tamper(name, (content) => content.slice(0, at));
    t.regex(refusal(cut), /snapshot 3/, `cut at ${at}`);
  }
});

test('zeros and a stray bit after the end of the log are not treated as damage', (t) => {
  const zeros = new Uint8Array(4_096);
  t.deepEqual(classifyDamage(zeros, 96), { kind: 'none' });
  zeros[2_000] = 1;
  t.is(classifyDamage(zeros, 96).kind, 'torn');
});
