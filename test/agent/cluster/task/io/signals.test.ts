import { spawn } from 'node:child_process';
import { once } from 'node:events';
import test from 'ava';
import { ignoresSignal } from '../../../../../agent/cluster/task/io/signals.ts';
import { SIGTERM } from '../../../../../shared/model/container/signal.ts';

for (const [trap, isIgnored] of [
  ['trap : TERM', false],
  ['trap : QUIT', true],
  ['trap "" TERM', true],
] as const) {
  test(`a shell with ${trap} ${isIgnored ? 'ignores' : 'handles'} SIGTERM`, async (t) => {
    const child = spawn('sh', ['-c', `${trap}; echo; read line`]);
    await once(child.stdout, 'data');
    const pid = Number(child.pid);
    t.is(ignoresSignal(pid, SIGTERM), isIgnored);
    child.stdin.end();
    await once(child, 'exit');
    t.false(ignoresSignal(pid, SIGTERM), 'nothing is known about a process that has exited');
  });
}
