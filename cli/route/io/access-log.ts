import type { AccessEntryJson } from '../../../shared/docker/api/access-log.ts';
import { printable } from '../../../shared/text/text.ts';
import type { Engine } from '../../engine/io/engine.ts';
import { Delivered } from '../../follow/delivered.ts';
import { type MergedLog, printMergedLog, type RangeOptions } from '../../logs/io/merged-log.ts';
import { accessLine } from '../../output/access-lines.ts';

export type AccessLogOptions = RangeOptions &
  Readonly<{
    /** The encoded value of the query parameter. */
    filters: string;
    format: 'table' | 'json';
  }>;

/** Prints the requests to HTTP routes. With `follow`, resumes after an outage. */
export function printAccessLog(engine: Engine, options: AccessLogOptions): Promise<void> {
  const delivered = new Delivered();
  const log: MergedLog<AccessEntryJson> = {
    subject: 'the access log',
    path: `/routes/logs?filters=${options.filters}`,
    seen: {
      rewind: () => delivered.rewind(''),
      isNew: ({ Node, Time }) => delivered.skip(Node, Time, 1) === 0,
    },
    format: (entry, json) => (options.format === 'json' ? printable(json) : accessLine(entry)),
  };
  return printMergedLog(engine, log, options);
}
