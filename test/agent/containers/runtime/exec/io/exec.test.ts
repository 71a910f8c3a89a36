import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { startExec } from '../../../../../../agent/containers/runtime/exec/io/exec.ts';
import { Fifos } from '../../../../../../agent/containers/runtime/exec/io/fifos.ts';
import { ContainerdClient } from '../../../../../../agent/host/containerd/io/containerd.ts';
import { ShimExecRequest } from '../../../../../../shared/gen/containerd/shim.ts';
import { type Call, FakeShim, response } from '../../../../../support/fake-shim.ts';
import { specOf } from '../../../../../support/spec.ts';

async function begin(t: ExecutionContext, stdout: boolean) {
  const shim = new FakeShim();
  await shim.listen();
  const client = new ContainerdClient({ address: '/none', namespace: 'shoal' });
  const fifos = new Fifos(join(shim.folder, 'fifos'));
  t.teardown(() => {
    client.close();
    shim.close();
  });
  const container = { id: 'a', shim: { kind: 'socket', path: shim.path, version: 2 } } as const;
  const streams = { stdin: false, stdout, stderr: false };
  const leaving = new AbortController();
  const process = specOf().process;
  const started = startExec(client, fifos, container, process, streams, leaving.signal);
  started.catch(() => undefined);
  const answer = async (index: number, refusal = '') => {
    await shim.called(index + 1);
    const call = shim.calls[index] as Call;
    const status = refusal === '' ? undefined : { code: 13, message: refusal };
    call.socket.write(response(call.stream, '', status));
    return call;
  };
  return { shim, started, answer, leave: () => leaving.abort(new Error('gone')) };
}

test('an exec whose start fails is killed and removed, and reports the original error', async (t) => {
  const { shim, started, answer } = await begin(t, false);
  await answer(0);
  await answer(1, 'too slow');
  await answer(2, 'no such process');
  await answer(3, 'it runs');
  await t.throwsAsync(started, { message: 'too slow' });
  t.deepEqual(
    shim.calls.map(({ method }) => method),
    ['Exec', 'Start', 'Kill', 'Delete'],
  );
});

test('an exec is not blocked by its output when its client disconnects during the start', async (t) => {
  const { started, answer, leave } = await begin(t, true);
  const { stdout } = ShimExecRequest.decode((await answer(0)).payload);
  leave();
  await answer(1);
  const exec = await started;
  await writeFile(stdout, Buffer.alloc(1 << 20));
  await answer(2);
  await answer(3);
  t.is(await exec.wait(), 0);
});
