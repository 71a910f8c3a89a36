// Extracts numbers from the kernel's text files. Each file is read once per second for every container, so these
// functions scan for the requested value instead of parsing the whole file.

const ZERO = 48;

/** Parses a file that contains a single number. Returns undefined if there is none. */
export function wholeNumber(text: string): number | undefined {
  return numberAt(text, 0);
}

/** Returns the number on the line that starts with `name `, as in cpu.stat and memory.stat. */
export function keyedNumber(text: string, name: string): number | undefined {
  const key = `${name} `;
  let at = text.startsWith(key) ? 0 : text.indexOf(`\n${key}`);
  if (at < 0) return undefined;
  if (at > 0) at += 1;
  return numberAt(text, at + key.length);
}

/**
 * Returns the total bytes received and sent in /proc/PID/net/dev, excluding `lo`. Returns undefined if the text is
 * malformed.
 */
export function interfaceBytes(text: string): number | undefined {
  // Two header lines are followed by one line per interface, of the form `name: bytes packets ... (8 columns) bytes
  // ...`.
  let line = text.indexOf('\n', text.indexOf('\n') + 1) + 1;
  if (line <= 1) return undefined;
  let sum = 0;
  while (line < text.length) {
    const end = text.indexOf('\n', line);
    const next = end < 0 ? text.length : end;
    const colon = text.indexOf(':', line);
    if (colon > 0 && colon < next && text.slice(line, colon).trim() !== 'lo') {
      const columns = text
        .slice(colon + 1, next)
        .trim()
        .split(/\s+/);
      sum += Number(columns[0] ?? 0) + Number(columns[8] ?? 0);
    }
    line = next + 1;
  }
  return Number.isFinite(sum) ? sum : undefined;
}

/**
 * Returns the established TCP connections in /proc/PID/net/snmp, or undefined if the text is malformed. The kernel's
 * counter includes outbound connections, so the result is limited to the number of connections that were ever accepted.
 * A worker that only waits for its queue then has none. The socket table is exact, but each read takes about 5 ms.
 */
export function openConnections(text: string): number | undefined {
  const [, names = '', values = ''] = /^Tcp: (.*)\nTcp: (.*)$/m.exec(text) ?? [];
  const [keys, numbers] = [names.split(' '), values.split(' ')];
  const counter = (name: string) => Number(numbers[keys.indexOf(name)]);
  const open = Math.min(counter('CurrEstab'), counter('PassiveOpens'));
  return open >= 0 ? open : undefined;
}

function numberAt(text: string, from: number): number | undefined {
  let value = 0;
  let at = from;
  for (; at < text.length; at++) {
    const digit = text.charCodeAt(at) - ZERO;
    if (digit < 0 || digit > 9) break;
    value = value * 10 + digit;
  }
  return at === from ? undefined : value;
}
