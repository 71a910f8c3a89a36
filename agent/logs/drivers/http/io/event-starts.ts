import { createContext, Script } from 'node:vm';
import { messageOf } from '../../../../../shared/errors.ts';
import type { Log } from '../../../../../shared/log.ts';
import { textOf } from '../../encoder.ts';
import type { EventStarts } from '../../line-joiner.ts';

const MATCH_MS = 250;
/** One late match may be a busy host. */
const TRIES = 3;
const context = createContext({});
const script = new Script('match()');

/** Matches under a time limit: a pattern that is linear in Go may backtrack for hours here, and would stop the daemon. */
export function eventStarts(pattern: RegExp, log: Log): EventStarts {
  let failures = 0;
  return (lines) => {
    while (failures < TRIES) {
      try {
        context.match = () => lines.map(({ data }) => pattern.test(textOf(data)));
        const starts: boolean[] = script.runInContext(context, { timeout: MATCH_MS });
        failures = 0;
        return starts;
      } catch (error) {
        failures += 1;
        if (failures < TRIES) continue;
        log.warn('each line is an event from now on: simplify the multiline pattern', {
          error: messageOf(error),
        });
      }
    }
    return lines.map(() => true);
  };
}
