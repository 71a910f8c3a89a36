import { type Clock, sleep } from '../../../shared/clock.ts';
import { isOutOfSpace } from '../../../shared/reasons/disk-errors.ts';
import type { DiskMonitor } from '../../containers/disk/monitor.ts';
import type { Call, Handler, Reply } from '../http/http.ts';
import type { Route } from '../http/router.ts';

type Deps = Readonly<{ disk: Pick<DiskMonitor, 'ensureHeadroom' | 'explained'>; clock: Clock }>;

/** Requests that stop workloads or free space. They are allowed to use the disk reserve. */
const FREES_SPACE =
  /^DELETE |^POST .*\/(prune|stop|kill)$|^POST \/(services|nodes)\/\{id\}\/update$/;
/** Requests that are safe to retry, because a manager with a full disk rejects them without any effect. */
const REPEATABLE = /^(DELETE|POST) \/(services|nodes)\/\{id\}(\/update)?$/;
/** Delay between retries. The manager's Raft node notices freed disk space within about a second. */
const RETRY_MS = 1_000;
const MAX_RETRIES = 3;

/**
 * Ensures disk headroom for requests that free space. If the state disk caused an error, adds the disk's name and a
 * remedy to the message.
 */
export function withDiskGuard(routes: readonly Route[], deps: Deps): Route[] {
  return routes.map(([pattern, handler]) => {
    const retries = REPEATABLE.test(pattern) ? MAX_RETRIES : 0;
    const run = FREES_SPACE.test(pattern) ? withHeadroom(handler, retries, deps) : handler;
    return [pattern, (call) => withDiskErrorHint(run, call, deps)];
  });
}

function withHeadroom(handler: Handler, retries: number, { disk, clock }: Deps): Handler {
  return async (call) => {
    let body: Promise<unknown> | undefined;
    const json = () => {
      body ??= call.json();
      return body;
    };
    for (let attempt = 0; ; attempt++) {
      disk.ensureHeadroom();
      try {
        return await handler({ ...call, json });
      } catch (error) {
        if (attempt === retries || !isOutOfSpace(error)) throw error;
      }
      await sleep(clock, RETRY_MS, call.signal);
    }
  };
}

async function withDiskErrorHint(handler: Handler, call: Call, { disk }: Deps): Promise<Reply> {
  try {
    return await handler(call);
  } catch (error) {
    throw disk.explained(error);
  }
}
