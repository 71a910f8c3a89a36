import type { Clock } from '../../../shared/clock.ts';
import { messageOf } from '../../../shared/errors.ts';
import { stallAwareClock } from '../../../shared/stall-aware-clock.ts';
import type { Runtime } from '../runtime/types.ts';

export type ExecResult =
  | Readonly<{ kind: 'ended'; exitCode: number; output: string }>
  | Readonly<{ kind: 'late' }>
  /** The command could not be run, or the caller's AbortSignal cancelled it. */
  | Readonly<{ kind: 'failed'; message: string }>;

/**
 * Runs a command in a container as the container's user, for at most `timeoutMs`. Returns the beginning of its output.
 */
export async function execInContainer(
  { runtime, clock }: Readonly<{ runtime: Pick<Runtime, 'exec'>; clock: Clock }>,
  containerId: string,
  cmd: readonly string[],
  {
    timeoutMs,
    outputBytes,
    input,
  }: Readonly<{ timeoutMs: number; outputBytes: number; input?: string }>,
  signal: AbortSignal,
): Promise<ExecResult> {
  const late = new AbortController();
  // The command may finish while shoald's event loop is stalled. stallAwareClock() lets the command's result be read
  // before the timeout fires.
  const timer = stallAwareClock(clock).after(timeoutMs, () => late.abort());
  try {
    const process = await runtime.exec(
      containerId,
      {
        cmd,
        env: [],
        workingDir: '',
        user: '',
        tty: false,
        attachStdin: input !== undefined,
        attachStdout: true,
        attachStderr: true,
        privileged: false,
      },
      AbortSignal.any([signal, late.signal]),
    );
    late.signal.addEventListener(
      'abort',
      () => void process.kill(9, 'session').catch(() => undefined),
      {
        once: true,
      },
    );
    // A command that fails can exit without reading its input. Its exit code then reports that.
    if (input !== undefined)
      void process
        .writeStdin(new TextEncoder().encode(input))
        .then(() => process.closeStdin())
        .catch(() => undefined);
    let output = '';
    for await (const { data } of process.output()) {
      if (output.length < outputBytes) output += new TextDecoder().decode(data);
    }
    const exitCode = await process.wait();
    if (late.signal.aborted) return { kind: 'late' };
    return { kind: 'ended', exitCode, output: output.slice(0, outputBytes) };
  } catch (error) {
    return late.signal.aborted ? { kind: 'late' } : { kind: 'failed', message: messageOf(error) };
  } finally {
    timer.cancel();
  }
}
