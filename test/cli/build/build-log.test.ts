import test from 'ava';
import { BuildProgress, withBuildLog } from '../../../cli/build/io/build-log.ts';

async function stderrOf(work: () => Promise<unknown>): Promise<string> {
  const { write } = process.stderr;
  let text = '';
  process.stderr.write = (chunk) => {
    text += chunk;
    return true;
  };
  try {
    await work();
  } finally {
    process.stderr.write = write;
  }
  return text.replace(/in [\d.]+ s/, 'in N s');
}

test.serial('a short build prints only its warnings, unless it is verbose', async (t) => {
  const textOf = (isVerbose: boolean) =>
    stderrOf(() =>
      withBuildLog(
        'web, worker',
        async (log) => {
          log.uploaded(2000);
          log.write('Step 1/1 : FROM busybox\n');
          log.write('[Warning] unused argument\n');
        },
        { isVerbose },
      ),
    );
  t.is(await textOf(false), 'web, worker: [Warning] unused argument\n');
  t.regex(
    await textOf(true),
    /^Uploaded 2kB .*\nStep 1.*\n.*argument\nBuilt web, worker in N s\n$/,
  );
});

test('a step that lasts shows the end of its output, and a silent RUN step its likely cause', (t) => {
  const started = (isLive: boolean) => {
    const progress = new BuildProgress('web', isLive);
    const texts = ['Step 1/2 : RUN make\n', 'done\n', 'Step 2/2 : RUN npm start\n'];
    for (const text of [...texts, ' ---> Running in 1\n', '\x1b[91mListening', ' on 3000\n'])
      progress.write(text);
    return progress;
  };
  const heading = (seconds: number) => `Building web (${seconds} s): Step 2/2 : RUN npm start`;
  t.deepEqual(started(true).tick(1), { status: [heading(1), '  Listening on 3000'], lines: [] });
  const progress = started(false);
  const lines = Array.from({ length: 60 }, (_, at) => progress.tick(at + 1).lines).flat();
  t.deepEqual(lines.slice(0, -1), [heading(10), '  Listening on 3000', heading(40), heading(60)]);
  t.regex(lines.at(-1) ?? '', /move its command to CMD/);
});

test.serial('a failed build prints its whole log, unless it was cancelled', async (t) => {
  const fail = (signal?: AbortSignal) => () =>
    t.throwsAsync(
      withBuildLog(
        'web',
        async (log) => {
          log.write('Step 1/2 : FROM busybox\n');
          log.write('\x1b[91mmake: not found\n\x1b[0m');
          throw new Error('exit code 127');
        },
        { signal },
      ),
      { message: 'exit code 127' },
    );
  t.is(
    await stderrOf(fail()),
    'The build of web has failed:\nStep 1/2 : FROM busybox\nmake: not found\n',
  );
  t.is(await stderrOf(fail(AbortSignal.abort())), '');
});
