import test from 'ava';
import { withBriefLog } from '../../../cli/build/io/build-log.ts';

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

test.serial('a successful build prints its warnings and one line', async (t) => {
  const text = await stderrOf(() =>
    withBriefLog('web, worker', async (log) => {
      log.uploaded(2000);
      log.write('Step 1/1 : FROM busybox\n');
      log.write('[Warning] unused argument\n');
    }),
  );
  t.is(text, 'web, worker: [Warning] unused argument\nBuilt web, worker in N s, uploading 2kB\n');
});

test.serial('a failed build prints its whole log, unless it was cancelled', async (t) => {
  const fail = (signal?: AbortSignal) => () =>
    t.throwsAsync(
      withBriefLog(
        'web',
        async (log) => {
          log.write('Step 1/2 : FROM busybox\n');
          log.write('\x1b[91mmake: not found\n\x1b[0m');
          throw new Error('exit code 127');
        },
        signal,
      ),
      { message: 'exit code 127' },
    );
  t.is(
    await stderrOf(fail()),
    'The build of web has failed:\nStep 1/2 : FROM busybox\nmake: not found\n',
  );
  t.is(await stderrOf(fail(AbortSignal.abort())), '');
});
