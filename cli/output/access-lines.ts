import type { AccessEntryJson } from '../../shared/docker/api/access-log.ts';
import { printable } from '../../shared/text/text.ts';

/** Returns a request as one line of text. A dash stands for an unknown value. */
export function accessLine(entry: AccessEntryJson): string {
  const { Time, Scheme, Host = '', Path = '', Query, SentBytes, DurationMs } = entry;
  const url = `${Scheme}://${Host}${Path}${Query === undefined ? '' : `?${Query}`}`;
  const fields = [
    `${Time.slice(0, 23)}Z`,
    entry.Node,
    entry.Service ?? entry.ServiceID,
    entry.Client,
    entry.Method,
    Host + Path === '' ? undefined : url,
    entry.Status,
    SentBytes === undefined ? undefined : `${SentBytes}B`,
    DurationMs === undefined ? undefined : `${DurationMs}ms`,
    ...(entry.Error === undefined ? [] : [`"${entry.Error}"`]),
  ];
  return printable(fields.map((field) => field ?? '-').join(' '));
}
