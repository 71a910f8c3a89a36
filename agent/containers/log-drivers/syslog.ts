import { syslogFacility } from '../../../shared/model/logging/log-options.ts';
import { bytesOf, type Encoder, severityOf } from './encoder.ts';
import type { Origin } from './origin.ts';

export type SyslogOptions = Readonly<{
  facility: string;
  /** The `syslog-format` option. If empty, the format of local syslog daemons is used. */
  format: string;
  /** How the receiver finds the end of a message. */
  framing: 'packet' | 'line' | 'length';
  pid: number;
}>;

const MONTHS = 'Jan Feb Mar Apr May Jun Jul Aug Sep Oct Nov Dec'.split(' ');
const NEWLINE = bytesOf('\n');

export function syslogEncoder(origin: Origin, options: SyslogOptions): Encoder {
  const facility = syslogFacility(options.facility) ?? 0;
  const { format, framing, pid } = options;
  return (line) => {
    // Docker sends neither empty lines nor the empty last part of a long line.
    if (line.data.length === 0) return [];
    const priority = facility * 8 + severityOf(line);
    const message = Buffer.concat([
      bytesOf(headOf(format, origin, priority, line.at, pid)),
      line.data,
    ]);
    if (framing === 'packet') return [message];
    if (framing === 'line') return [Buffer.concat([message, NEWLINE])];
    return [Buffer.concat([bytesOf(`${message.length + 1} `), message, NEWLINE])];
  };
}

function headOf(
  format: string,
  { hostname, tag }: Origin,
  priority: number,
  at: string,
  pid: number,
): string {
  switch (format) {
    case 'rfc5424':
      return `<${priority}>1 ${at.slice(0, 19)}Z ${hostname} ${tag} ${pid} ${tag} - `;
    case 'rfc5424micro':
      return `<${priority}>1 ${at.slice(0, 26)}Z ${hostname} ${tag} ${pid} ${tag} - `;
    case 'rfc3164':
      return `<${priority}>${localTime(at)} ${hostname} ${tag}[${pid}]: `;
    default:
      return `<${priority}>${localTime(at)} ${tag}[${pid}]: `;
  }
}

/** Formats a time as `Jan  2 15:04:05`. The format has no time zone, so receivers assume the host's local time. */
function localTime(at: string): string {
  const time = new Date(`${at.slice(0, 19)}Z`);
  const two = (value: number) => String(value).padStart(2, '0');
  const day = String(time.getDate()).padStart(2, ' ');
  return `${MONTHS[time.getMonth()]} ${day} ${two(time.getHours())}:${two(time.getMinutes())}:${two(time.getSeconds())}`;
}
