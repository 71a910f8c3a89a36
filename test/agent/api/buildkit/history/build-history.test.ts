import {
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { BuildHistory } from '../../../../../agent/api/buildkit/history/build-history.ts';
import { HistoryDirectory } from '../../../../../agent/api/buildkit/history/io/history-directory.ts';
import { recordOf, secretsIn } from '../../../../../agent/api/buildkit/history/record.ts';
import { SecretRedactor } from '../../../../../agent/api/buildkit/history/secret-redactor.ts';
import { sha256 } from '../../../../../agent/image/io/digest.ts';
import {
  type BuildHistoryEvent,
  BuildHistoryEventType,
  BuildHistoryRequest,
  SolveRequest,
  StatusResponse,
  UpdateBuildHistoryRequest,
} from '../../../../../shared/gen/buildkit/control.ts';
import { silentLog } from '../../../../../shared/log.ts';
import { ManualClock } from '../../../../support/manual-clock.ts';

const DAY_MS = 24 * 3_600_000;
const NEVER = new AbortController().signal;

class Parts {
  readonly clock = new ManualClock();
  readonly folder: string;
  history: BuildHistory;

  constructor(t: ExecutionContext) {
    this.folder = mkdtempSync(join(tmpdir(), 'shoal-history-'));
    t.teardown(() => rmSync(this.folder, { recursive: true }));
    this.history = this.open();
  }

  /** Reopens the history, as after a restart. */
  open(): BuildHistory {
    const files = new HistoryDirectory(join(this.folder, 'history'));
    this.history = new BuildHistory({
      files,
      maxBytes: () => 128 << 20,
      digest: sha256,
      clock: this.clock,
      log: silentLog,
    });
    return this.history;
  }

  build(
    ref: string,
    { attrs = {}, said = '', secrets = new SecretRedactor(), error = '' } = {},
  ): void {
    const request = SolveRequest.fromPartial({ ref, frontendAttrs: attrs });
    secretsIn(request, secrets);
    const record = recordOf(request, secrets, this.clock.now());
    this.history.begin(record);
    const vertex = { digest: 'sha256:1', name: 'RUN make', error };
    const parts = [said.slice(0, 5), said.slice(5)];
    const logs = parts.map((msg) => ({ vertex: 'sha256:1', stream: 1, msg: Buffer.from(msg) }));
    const progress = async function* () {
      yield StatusResponse.fromPartial({ vertexes: [vertex], logs });
    };
    this.history.finish({
      record,
      secrets,
      progress: progress(),
      error: error === '' ? undefined : { code: 2, message: error, details: [] },
      response: {},
      origins: [
        { platform: 'linux/amd64', type: 'https://slsa.dev/provenance/v0.2', predicate: {} },
      ],
    });
  }

  async refs(request: Partial<BuildHistoryRequest> = {}): Promise<readonly (string | undefined)[]> {
    return (await this.list(request)).map(({ record }) => record?.ref);
  }

  list(request: Partial<BuildHistoryRequest> = {}): Promise<BuildHistoryEvent[]> {
    const whole = BuildHistoryRequest.fromPartial({ earlyExit: true, ...request });
    return Array.fromAsync(this.history.listen(whole, NEVER));
  }

  /** Returns the concatenated content of all files on disk. */
  text(): string {
    const names = readdirSync(this.folder, { recursive: true, encoding: 'utf8' });
    const paths = names.map((name) => join(this.folder, name));
    return paths
      .map((path) => (statSync(path).isFile() ? readFileSync(path, 'latin1') : ''))
      .join();
  }
}

test('the build history keeps builds and their logs across a restart', async (t) => {
  const parts = new Parts(t);
  parts.build('a', { said: 'hello world' });
  await parts.clock.advance(1_000);
  parts.build('b', { error: 'no make' });
  t.deepEqual(await parts.refs(), ['b', 'a']);
  const history = parts.open();
  t.deepEqual(await parts.refs(), ['b', 'a']);
  t.deepEqual(await parts.refs({ limit: 1 }), ['b']);
  t.deepEqual(await parts.refs({ ref: 'a' }), ['a']);
  const [told] = [...((await history.progress('a')) ?? [])];
  t.is(told?.logs.map(({ msg }) => msg.toString()).join(''), 'hello world');
  t.is(await history.progress('c'), undefined);
  const [failed] = await parts.list({ ref: 'b' });
  t.like(failed, {
    type: BuildHistoryEventType.COMPLETE,
    record: { error: { message: 'no make' } },
  });
  const { digest = '' } = failed?.record?.externalError ?? {};
  t.regex(Buffer.from((await history.blob(digest)).bytes).toString(), /errdefs\.Vertex\+json/);
  await t.throwsAsync(history.blob(sha256(Buffer.from('x'))), { message: /not found/ });
});

test('a pinned build keeps its log, and a file truncated by a crash is removed', async (t) => {
  const parts = new Parts(t);
  parts.build('a', { said: 'hello world' });
  await parts.history.update(UpdateBuildHistoryRequest.fromPartial({ ref: 'a', pinned: true }));
  t.is([...((await parts.open().progress('a')) ?? [])][0]?.logs.length, 2);
  const folder = join(parts.folder, 'history');
  const file = join(folder, readdirSync(folder)[0] ?? '');
  const whole = readFileSync(file);
  for (let length = whole.length - 1; length >= 0; length -= 23) {
    writeFileSync(file, whole.subarray(0, length));
    parts.open();
    t.deepEqual(await parts.refs(), []);
    t.deepEqual(readdirSync(folder), []);
  }
});

test('a directory among the history records does not block builds', async (t) => {
  const parts = new Parts(t);
  mkdirSync(join(parts.folder, 'history/earlier/build'), { recursive: true });
  parts.open();
  t.deepEqual(await parts.refs(), []);
});

test('the build history does not store secrets', async (t) => {
  const parts = new Parts(t);
  const secrets = new SecretRedactor();
  secrets.add(Buffer.from('first-line-é\nsecond-line\n'));
  const attrs = {
    'build-arg:API_TOKEN': 'argument',
    'build-arg:COLOUR': 'blue',
    'build-arg:http_proxy': 'http://joe:hunter2@proxy:3128',
    context: 'https://key-of-joe@git.example/a.git#main',
    'cache-imports': '[{"Type":"gha","Attrs":{"scope":"x","token":"of-the-cache"}}]',
  };
  const said = 'xx first-line-é argument> second-line hunter2 blue key-of-joe';
  parts.build('a', { secrets, attrs, said, error: 'bad argument' });
  const [event] = await parts.list();
  t.like(event?.record?.frontendAttrs, {
    'build-arg:API_TOKEN': '***',
    'build-arg:COLOUR': 'blue',
    'build-arg:http_proxy': 'http://***@proxy:3128',
    context: 'https://***@git.example/a.git#main',
    'cache-imports': '[{"Type":"gha","Attrs":{"scope":"x"}}]',
  });
  const [told] = [...((await parts.history.progress('a')) ?? [])];
  t.regex(
    told?.logs.map(({ msg }) => msg.toString()).join('') ?? '',
    /^xx \*+ \*+> \*+ \*+ blue \*+$/,
  );
  t.notRegex(parts.text(), /first-line|second-line|argument|hunter2|key-of-joe|of-the-cache/);
});

test('the build history drops unpinned builds by age and by count', async (t) => {
  const parts = new Parts(t);
  parts.build('pinned');
  parts.build('old');
  await parts.history.update(
    UpdateBuildHistoryRequest.fromPartial({ ref: 'pinned', pinned: true }),
  );
  await parts.clock.advance(31 * DAY_MS);
  t.deepEqual(await parts.refs(), ['pinned']);
  for (let i = 0; i < 101; i++) {
    parts.build(`b${i}`);
    await parts.clock.advance(1);
  }
  const refs = await parts.refs();
  t.is(refs.length, 100);
  t.is(refs[0], 'b100');
  t.is(refs.at(-1), 'pinned');
  t.false(refs.includes('b1'));
  t.is(readdirSync(join(parts.folder, 'history')).length, 100);
});

test('removing a build from the history notifies listeners', async (t) => {
  const parts = new Parts(t);
  const gone = new AbortController();
  const events = parts.history.listen(BuildHistoryRequest.fromPartial({}), gone.signal);
  parts.build('a');
  const first = await events.next();
  t.is(first.value?.record?.ref, 'a');
  await parts.history.update(UpdateBuildHistoryRequest.fromPartial({ ref: 'a', delete: true }));
  t.deepEqual(await parts.refs(), []);
  let last = first.value;
  while (last?.type !== BuildHistoryEventType.DELETED) last = (await events.next()).value;
  t.is(last.record?.ref, 'a');
  gone.abort();
  await events.return(undefined);
  const again = UpdateBuildHistoryRequest.fromPartial({ ref: 'a', delete: true });
  await t.throwsAsync(parts.history.update(again), { message: /no history record for build a/ });
});

test('history filters select builds by state, name, repository and time', async (t) => {
  const parts = new Parts(t);
  parts.build('a', { attrs: { 'vcs:source': 'https://git.example/shop.git' } });
  await parts.clock.advance(2 * 3_600_000);
  parts.build('b', { error: 'x' });
  for (const [filter, refs] of [
    [['status==error'], ['b']],
    [
      ['status==completed', 'status==error'],
      ['b', 'a'],
    ],
    [['status==error,ref~=a'], []],
    [['"repository~=git.example/shop"'], ['a']],
    [['startedAt>1h'], ['b']],
    [['startedAt<1h'], ['a']],
    [['duration>=1h'], []],
  ] as const) {
    t.deepEqual(await parts.refs({ filter: [...filter] }), refs, filter.join());
  }
  await t.throwsAsync(parts.refs({ filter: ['colour==red'] }), { message: /use ref, repository/ });
  await t.throwsAsync(parts.refs({ filter: ['startedAt>soon'] }), { message: /invalid filter/ });
});
