import { zstdCompressSync } from 'node:zlib';
import test from 'ava';
import { linesOf } from '../../../../../agent/api/engine/streams/log-blocks.ts';
import { blockMessages, lineMessages } from '../../../../../agent/cluster/logs/messages.ts';
import { LogMessage } from '../../../../../shared/gen/shoal/v1/logs.ts';
import fc from '../../../../support/properties.ts';

const ORIGIN = { nodeId: 'n', serviceId: 's', taskId: 't' };

const line = fc.record({
  stream: fc.constantFrom('stdout', 'stderr'),
  at: fc.nat(2).map((ns) => `2026-01-01T00:00:00.00000000${ns}Z`),
  flag: fc.constantFrom('F', 'P', 'E'),
  // A long line makes its block large enough to be compressed.
  text: fc.constantFrom('', '\xff\0\r', 'x'.repeat(5_000)),
});

test('a reader gets the wanted lines from any mix of blocks and single lines', (t) => {
  fc.assert(
    fc.property(fc.array(fc.tuple(fc.boolean(), fc.array(line))), (reads) => {
      const isWanted = ({ at }: Readonly<{ at: string }>) => !at.endsWith('1Z');
      const messages = reads.flatMap(([isBlock, lines]) => {
        const texts = lines.map(
          ({ at, stream, flag, text }) => `${at} ${stream} ${flag} ${text}\n`,
        );
        const block = Buffer.from(texts.join(''), 'latin1');
        return (isBlock ? blockMessages : lineMessages)(ORIGIN, block, isWanted);
      });
      const sent = LogMessage.encode(LogMessage.fromPartial({ batch: { messages } })).finish();
      const received = [...linesOf(LogMessage.decode(sent))].flat();
      t.deepEqual(
        received.map((each) => [
          each.taskId,
          each.at,
          each.stream,
          each.partial,
          each.data.toString('latin1'),
        ]),
        reads
          .flatMap(([, lines]) => lines.filter(isWanted))
          .map(({ at, stream, flag, text }) => [
            't',
            at,
            stream === 'stdout' ? 1 : 2,
            flag === 'P',
            text,
          ]),
      );
    }),
  );
});

test('a block that is damaged or expands beyond the limit is an error', (t) => {
  for (const lines of [Buffer.from('not zstd'), zstdCompressSync(Buffer.alloc(2 << 20))]) {
    const message = LogMessage.fromPartial({ block: { lines, isCompressed: true } });
    t.throws(() => [...linesOf(message)]);
  }
});
