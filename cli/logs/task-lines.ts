// Formats the lines of tasks. Their text is untrusted, so it must not be able to control the terminal.
import type { TaskLogEntryJson } from '../../shared/docker/api/task-logs.ts';
import { printable } from '../../shared/text/text.ts';

export type LineStyle = Readonly<{
  /** Returns the name to show for a service. */
  nameOf(service: string): string;
  hasPrefix: boolean;
  hasTimestamps: boolean;
  hasColors: boolean;
}>;

const ESC = '\x1b';
const RESET = `${ESC}[0m`;
/** A control sequence, a terminated command such as a window title, or any other control character except a tab. */
const CONTROL = new RegExp(
  `${ESC}\\[[0-?]*[ -/]*[@-~]|${ESC}\\]\\P{Cc}*(?:\x07|${ESC}\\\\)|(?!\t)\\p{Cc}`,
  'gu',
);
const COLOR = new RegExp(`^${ESC}\\[[\\d;:]*m$`);
const PREFIX_COLORS = [36, 33, 32, 35, 34, 96, 93, 92, 95, 94];

/** Returns a function that formats a line. The column of the prefixes grows to the longest one so far. */
export function taskLineFormatter(style: LineStyle): (entry: TaskLogEntryJson) => string {
  const colors = new Map<string, number | undefined>();
  let width = 0;
  const prefixOf = ({ Service, Slot, TaskID, Node }: TaskLogEntryJson) => {
    const task = [style.nameOf(Service), Slot ?? [], TaskID.slice(0, 6)].flat().join('.');
    const name = printable(`${task}@${Node}`);
    width = Math.max(width, name.length);
    if (!style.hasColors) return `${name.padEnd(width)} | `;
    if (!colors.has(Service))
      colors.set(Service, PREFIX_COLORS[colors.size % PREFIX_COLORS.length]);
    return `${ESC}[${colors.get(Service)}m${name.padEnd(width)} |${RESET} `;
  };
  return (entry) => {
    const time = style.hasTimestamps ? `${printable(entry.Time)} ` : '';
    return time + (style.hasPrefix ? prefixOf(entry) : '') + safeText(entry.Text, style.hasColors);
  };
}

/** Escapes the control characters that JSON allows in strings, without changing the value. */
export function safeJson(json: string): string {
  return json.replace(
    /\p{Cc}/gu,
    (control) => `\\u${control.charCodeAt(0).toString(16).padStart(4, '0')}`,
  );
}

function safeText(text: string, keepsColors: boolean): string {
  const safe = text.replace(CONTROL, (control) => {
    if (control.length === 1) return '?';
    return keepsColors && COLOR.test(control) ? control : '';
  });
  return safe.includes(ESC) ? safe + RESET : safe;
}
