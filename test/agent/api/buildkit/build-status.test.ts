import test from 'ava';
import { buildStatus } from '../../../../agent/api/buildkit/build-status.ts';
import { parseUsageFilters, pruneRequestOf } from '../../../../agent/api/buildkit/usage-filters.ts';
import { BuildError } from '../../../../agent/builder/errors.ts';
import type { CacheRecord } from '../../../../agent/builder/types.ts';
import { ShoalError } from '../../../../shared/errors.ts';
import { PruneRequest } from '../../../../shared/gen/buildkit/control.ts';

test("buildStatus() reports a failed command with BuildKit's message and its source lines", (t) => {
  const lines = Array.from({ length: 5_000 }, (_, i) => `RUN step ${i + 1}`);
  const error = new BuildError('invalid-argument', 'The command returned a non-zero code: 3', {
    source: { name: 'Dockerfile', content: lines.join('\n'), firstLine: 2_000, lastLine: 2_001 },
    command: '/bin/sh -c exit 3',
    exitCode: 3,
  });
  const { code, message, details } = buildStatus(error);
  t.is(code, 2);
  t.is(message, 'process "/bin/sh -c exit 3" did not complete successfully: exit code: 3');
  t.is(details[0]?.typeUrl, 'github.com/moby/buildkit/errdefs.Source+json');
  const source = JSON.parse(details[0]?.value.toString() ?? '');
  t.deepEqual(source.ranges, [{ start: { line: 2_000 }, end: { line: 2_001 } }]);
  const sent = Buffer.from(source.info.data, 'base64').toString().split('\n');
  t.deepEqual(sent.slice(1_990, 1_992), ['', 'RUN step 1992']);
  t.is(sent[1_999], 'RUN step 2000');
  t.is(sent[2_009], '');
});

test('buildStatus() maps a cancelled build to CANCELLED and other errors to UNKNOWN', (t) => {
  t.like(buildStatus(new ShoalError('unimplemented', 'no')), { code: 2, message: 'no' });
  t.like(buildStatus(new Error('bug')), { code: 2, message: 'bug' });
  t.like(buildStatus(new ShoalError('cancelled', 'enough')), { code: 1, message: 'enough' });
});

const record = (kind: CacheRecord['kind'], isShared: boolean): CacheRecord => ({
  id: `${kind}1`,
  parents: [],
  kind,
  description: 'RUN make',
  isInUse: false,
  isShared,
  sizeBytes: 1,
  createdMs: 0,
  lastUsedMs: undefined,
  useCount: 1,
});

test('the build cache is filtered by the filters that buildx sends', (t) => {
  const records = [
    record('regular', true),
    record('regular', false),
    record('exec.cachemount', false),
  ];
  const kept = (...filters: string[]) =>
    records.filter(parseUsageFilters(filters)).map((each) => records.indexOf(each));
  t.deepEqual(kept(), [0, 1, 2]);
  t.deepEqual(kept('type==regular,shared'), [0]);
  t.deepEqual(kept('type==exec.cachemount', 'shared'), [0, 2]);
  t.deepEqual(kept('type!=regular'), [2]);
  t.deepEqual(kept('shared==true'), [0]);
  t.deepEqual(kept('shared==false'), [1, 2]);
  t.deepEqual(kept('description~=make,private'), [1, 2]);
  t.throws(() => kept('size==3'), { message: /invalid filter "size==3": use one of id/ });
});

test('pruneRequestOf() converts the retention limits of a prune request', (t) => {
  const request = PruneRequest.fromPartial({
    filter: ['type==regular'],
    all: true,
    keepDuration: '3600000000000',
    reservedSpace: 5,
  });
  const { matches, ...limits } = pruneRequestOf(request, 10_000_000);
  t.truthy(matches);
  t.deepEqual(limits, { all: true, keepBytes: 5, unusedSinceMs: 6_400_000, filters: {} });
});
