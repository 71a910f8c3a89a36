import test from 'ava';
import { clearStatus, showStatus } from '../../../cli/output/io/output.ts';
import { progressLines, releaseProgress } from '../../../cli/service/progress-lines.ts';
import type { ReleaseJson } from '../../../shared/docker/api/release.ts';

/** Returns the lines of a release that updates `db` and then creates `web`, of which `applied` changes are done. */
function linesOf(applied: number, fields: Partial<ReleaseJson>): string[] {
  const Services = [
    { Name: 'shop_web', Action: 'create', Applied: applied >= 2 ? 2 : 0 },
    { Name: 'shop_db', Action: 'update', Applied: applied >= 1 ? 1 : 0 },
    { Name: 'shop_cache', Action: 'keep', Applied: 0 },
  ] as const;
  const release = { Stack: 'shop', State: 'deploying', Services, Waiting: [], ...fields };
  return progressLines(releaseProgress(release as unknown as ReleaseJson));
}

const waitingFor = (Name: string) => ({
  Waiting: [{ Name, Text: '0/1 tasks running', Notice: '' }],
});

test('a release has one line for each service, and calls only an observed service ready', (t) => {
  const lines = (db: string, web: string) => [
    '  cache  unchanged',
    `  db     ${db}`,
    `  web    ${web}`,
  ];
  t.deepEqual(linesOf(1, waitingFor('shop_db')), lines('0/1 tasks running', 'waiting'));
  t.deepEqual(linesOf(1, {}), lines('updated', 'waiting'));
  t.deepEqual(linesOf(2, waitingFor('shop_web')), lines('updated, ready', '0/1 tasks running'));
  t.deepEqual(linesOf(2, { State: 'deployed' }), lines('updated, ready', 'created, ready'));
  t.deepEqual(
    linesOf(1, { State: 'failed', FailedService: 'shop_db' }),
    lines('failed', 'skipped'),
  );
});

test('a small terminal shows the awaited services, with shortened names', (t) => {
  const services = ['a', 'b', 'c', 'background-worker'].map((name) => ({
    name,
    text: 'x',
    isAwaited: name.length > 1,
  }));
  t.deepEqual(progressLines(services, { maxLines: 3, columns: 24 }), [
    '  a         x',
    '  ~-worker  x',
    '  ... and 2 more',
  ]);
  t.deepEqual(progressLines(services, { maxLines: 1 }), ['  background-worker  x']);
});

test.serial(
  'showStatus() fits its lines to the terminal, and clearStatus() erases all of them',
  (t) => {
    const written: string[] = [];
    const terminal = {
      isTTY: true,
      rows: 3,
      columns: 5,
      write: (text: string) => written.push(text),
    };
    const original = Object.getOwnPropertyDescriptor(process, 'stderr') ?? {};
    Object.defineProperty(process, 'stderr', { value: terminal, configurable: true });
    const { TERM = '' } = process.env;
    try {
      process.env.TERM = 'xterm';
      showStatus('first\nsecond\nthird');
      clearStatus();
      process.env.TERM = 'dumb';
      showStatus('a\nb');
      clearStatus();
    } finally {
      Object.defineProperty(process, 'stderr', original);
      process.env.TERM = TERM;
    }
    t.deepEqual(written, [
      '\rfirs\x1b[K\r\nseco\x1b[J\r\x1b[1A',
      '\r\x1b[J',
      '\ra\x1b[K',
      '\r\x1b[K',
    ]);
  },
);
