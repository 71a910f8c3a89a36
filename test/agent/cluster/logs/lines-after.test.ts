import test from 'ava';
import { linesAfter } from '../../../../agent/cluster/logs/lines-after.ts';
import {
  blockMessages,
  type LineFilter,
  lineMessages,
} from '../../../../agent/cluster/logs/messages.ts';
import { Positions } from '../../../../manager/api/logs/positions.ts';
import { LogMessage } from '../../../../shared/gen/shoal/v1/logs.ts';
import fc from '../../../support/properties.ts';

test('linesAfter() accepts all lines without a position, and all lines after it despite clock steps', (t) => {
  t.true(linesAfter(undefined)({ at: '1' }));
  const isUnseen = linesAfter({ taskId: 't', at: '3', messages: 1 });
  t.deepEqual(
    ['1', '3', '3', '2', '4'].map((at) => isUnseen({ at })),
    [false, false, true, true, true],
  );
});

test('a log stream that resumes at any point delivers every line exactly once', (t) => {
  fc.assert(
    fc.property(fc.array(fc.nat(3), { maxLength: 30 }), fc.nat(30), (steps, cut) => {
      let time = 0;
      const lines = steps.map((step, n) => {
        time += step;
        return { ...LogMessage.fromPartial({ taskId: 't' }), at: String(time).padStart(3, '0'), n };
      });
      const positions = new Positions();
      positions.note(lines.slice(0, cut));
      const [seen] = positions.all();
      t.deepEqual(lines.filter(linesAfter(seen)), lines.slice(cut));
    }),
  );
});

test('blocks leave the same position as their single lines, even if the clock steps back', (t) => {
  const origin = { nodeId: 'n', serviceId: 's', taskId: 't' };
  const line = fc
    .tuple(fc.nat(1), fc.constantFrom('stdout', 'stderr', 'damage'))
    .map(([second, stream]) => `2026-01-01T00:00:0${second}.000000000Z ${stream} F text\n`);
  const isWanted: LineFilter = ({ stream }) => stream === 1;
  fc.assert(
    fc.property(fc.array(fc.array(line)), (reads) => {
      const [ofBlocks, ofLines] = [new Positions(), new Positions()];
      for (const lines of reads) {
        const block = Buffer.from(lines.join(''));
        ofBlocks.note(blockMessages(origin, block, isWanted));
        ofLines.note(lineMessages(origin, block, isWanted));
        t.deepEqual(ofBlocks.all(), ofLines.all());
      }
    }),
  );
});
