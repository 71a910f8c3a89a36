import type { FailureLogJson } from '../../../../shared/docker/api/advice.ts';
import { messageOf } from '../../../../shared/errors.ts';
import { logExcerpt, SEARCHED_LINES } from '../../../../shared/model/replica/log-excerpt.ts';
import { LogTail } from '../../../../shared/model/replica/log-tail.ts';
import { type Call, HttpError, json, type Reply } from '../../http/http.ts';
import type { Route } from '../../http/router.ts';
import type { EngineDeps } from '../deps.ts';
import { failuresJson } from '../json/failures.ts';
import { withDeadline } from './common.ts';

type Deps = Pick<EngineDeps, 'access' | 'clock'>;

const DEFAULT_TAIL = 10;
const MAX_TAIL = 100;
/** The log is an optional part of the response, so a node that does not respond must not delay the rest for long. */
const LOG_TIMEOUT_MS = 3_000;

export function failureRoutes(deps: Deps): Route[] {
  return [['GET /services/{id}/failures', (call) => failures(deps, call)]];
}

async function failures(deps: Deps, call: Call): Promise<Reply> {
  const tail = tailOf(call);
  const control = deps.access.control(call.caller);
  const found = await control.serviceFailures(call.params.id ?? '', call.signal);
  const shown = failuresJson(found, deps.clock.now());
  const [first] = shown.Slots;
  // A rejected task has never run.
  if (first === undefined || first.Cause === 'rejected' || tail === 0) return json(shown);
  if (call.query.has('tail'))
    return json({ ...shown, Log: await lastLines(deps, call, first.TaskID, tail) });
  const log = await lastLines(deps, call, first.TaskID, SEARCHED_LINES);
  return json({ ...shown, Log: { ...log, Lines: logExcerpt(log.Lines, tail) } });
}

function tailOf({ query }: Call): number {
  const raw = query.get('tail') ?? String(DEFAULT_TAIL);
  if (/^\d{1,3}$/.test(raw) && Number(raw) <= MAX_TAIL) return Number(raw);
  throw new HttpError(400, `invalid tail "${raw}": expected 0 to ${MAX_TAIL} lines`);
}

/** Reads the end of a task's log with the caller's permissions. A failure to read it becomes a note. */
async function lastLines(
  { access, clock }: Deps,
  call: Call,
  taskId: string,
  tail: number,
): Promise<FailureLogJson> {
  const collected = new LogTail(tail);
  const subscription = {
    id: '',
    selector: { serviceIds: [], taskIds: [taskId] },
    options: { stdout: true, stderr: true, follow: false, tail, sinceNs: 0 },
    resume: undefined,
    batched: true,
  };
  try {
    await withDeadline(clock, LOG_TIMEOUT_MS, call.signal, async (signal) => {
      for await (const batch of access.control(call.caller).serviceLogs(subscription, signal)) {
        for (const message of batch) collected.push(message);
      }
    });
    return { TaskID: taskId, Lines: collected.lines };
  } catch (error) {
    call.signal.throwIfAborted();
    const note = `cannot read the log: ${messageOf(error)}`;
    return { TaskID: taskId, Lines: collected.lines, Note: note };
  }
}
