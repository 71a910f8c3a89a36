import type { Log } from '../../../../shared/log.ts';
import type { Pattern } from '../../../../shared/text/pattern.ts';
import { decodeUtf8 } from '../encoder.ts';
import type { EventStarts } from '../line-joiner.ts';

/**
 * Returns a function that finds the log lines that start a multiline event. Once matching `pattern` has exceeded its
 * time limit, every line becomes a separate event.
 */
export function eventStarts(pattern: Pattern, log: Log): EventStarts {
  let isTooSlow = false;
  return (lines) => {
    if (!isTooSlow) {
      const starts = pattern(lines.map(({ data }) => decodeUtf8(data)));
      if (starts !== undefined) return starts;
      isTooSlow = true;
      log.warn(
        'multiline pattern is too slow, sending each line as a separate event: simplify the pattern',
      );
    }
    return lines.map(() => true);
  };
}
