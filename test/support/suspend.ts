import { readdirSync, readFileSync } from 'node:fs';
import { until } from './until.ts';

/** Sends SIGSTOP and waits until every thread has stopped. Until then, the other threads of the process keep running. */
export async function suspend(pid: number | undefined): Promise<void> {
  if (pid === undefined || !(pid > 1)) throw new Error(`cannot suspend the process ${pid}`);
  process.kill(pid, 'SIGSTOP');
  const threads = `/proc/${pid}/task`;
  await until(`the process ${pid} to stop`, async () =>
    readdirSync(threads).every((id) =>
      /^State:\s+T/m.test(readFileSync(`${threads}/${id}/status`, 'utf8')),
    ),
  );
}
