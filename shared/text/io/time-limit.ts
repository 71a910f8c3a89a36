import { createContext, Script } from 'node:vm';

const LIMIT_MS = 250;
const MAX_ATTEMPTS = 10;

let runner: Readonly<{ script: Script; context: { work?: unknown } }> | undefined;

/**
 * Runs synchronous `work` and interrupts it after about 250 ms of CPU time. Returns undefined if it was interrupted.
 * V8's timeout measures wall time, so on a busy host `work` is restarted until it has used that CPU time. It must
 * therefore have no side effects.
 */
export function withinTimeLimit<T extends object>(work: () => T): T | undefined {
  runner ??= { script: new Script('work()'), context: createContext({}) };
  const { script, context } = runner;
  const startMs = cpuMs();
  try {
    context.work = work;
    for (let attempt = 0; attempt < MAX_ATTEMPTS && cpuMs() - startMs < LIMIT_MS * 0.8; attempt++) {
      try {
        return script.runInContext(context, { timeout: LIMIT_MS, displayErrors: false });
      } catch (error) {
        if ((error as NodeJS.ErrnoException).code !== 'ERR_SCRIPT_EXECUTION_TIMEOUT') throw error;
      }
    }
    return undefined;
  } finally {
    context.work = undefined;
  }
}

function cpuMs(): number {
  const { user, system } = process.threadCpuUsage();
  return (user + system) / 1_000;
}
