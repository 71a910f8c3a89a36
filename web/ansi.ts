/** A piece of a log line with its CSS classes. Only the classes that this file names can occur. */
export type Span = Readonly<{ text: string; classes: string }>;

type Style = Readonly<{ color: string; weight: string; slant: string; line: string }>;
const PLAIN: Style = { color: '', weight: '', slant: '', line: '' };

/** The colors by their number, in which the bits stand for red, green and blue. Black and white follow the theme. */
const COLORS = ['', 'red', 'green', 'yellow', 'blue', 'magenta', 'cyan', ''];

/** Backgrounds, inversion and concealment are ignored, because they could make text unreadable. */
const STYLES: Readonly<Record<number, Partial<Style>>> = {
  0: PLAIN,
  1: { weight: 'bold' },
  2: { weight: 'faint' },
  3: { slant: 'italic' },
  4: { line: 'underline' },
  22: { weight: '' },
  23: { slant: '' },
  24: { line: '' },
  39: { color: '' },
  90: { color: 'gray' },
};

const ESC = '\\x1b';
const BEL = '\\x07';
/** Matches a control sequence, an operating system command such as a hyperlink, or a character set selection. */
const SEQUENCE = new RegExp(
  `${ESC}(?:\\[([0-?]*)[ -/]*([@-~])|\\][^${BEL}${ESC}]*(?:${BEL}|${ESC}\\\\)|[()][0-B])`,
  'g',
);
const CONTROL_CHARACTER = /[^\t -\u{10ffff}]/gu;
const CONTROL_PICTURES = 0x2400;

/** Splits a line at its color codes. Other escape sequences are removed, and control characters become visible. */
export function spansOf(line: string): Span[] {
  const spans: Span[] = [];
  let style = PLAIN;
  let start = 0;
  const addUntil = (end: number) => {
    if (end === start) return;
    const text = line
      .slice(start, end)
      .replace(CONTROL_CHARACTER, (it) => String.fromCharCode(CONTROL_PICTURES + it.charCodeAt(0)));
    const names = Object.values(style).filter((name) => name !== '');
    spans.push({ text, classes: names.map((name) => `ansi-${name}`).join(' ') });
  };
  for (const { 0: sequence, 1: parameters = '', 2: command, index } of line.matchAll(SEQUENCE)) {
    addUntil(index);
    start = index + sequence.length;
    if (command === 'm') style = restyled(style, parameters.split(';').map(Number));
  }
  addUntil(line.length);
  return spans;
}

export function plainText(line: string): string {
  return spansOf(line)
    .map(({ text }) => text)
    .join('');
}

const [FOREGROUND, BACKGROUND, PALETTE] = [38, 48, 5];

function restyled(before: Style, codes: readonly number[]): Style {
  let style = before;
  for (let at = 0; at < codes.length; at++) {
    const code = codes[at] ?? 0;
    if (code === FOREGROUND || code === BACKGROUND) {
      const isPalette = codes[at + 1] === PALETTE;
      const values = codes.slice(at + 2, at + (isPalette ? 3 : 5));
      const color = isPalette ? paletteColor(values[0] ?? 0) : nearestColor(values);
      if (code === FOREGROUND) style = { ...style, color };
      at += 1 + values.length;
    } else if ((code >= 30 && code <= 37) || (code >= 91 && code <= 97)) {
      style = { ...style, color: COLORS[code % 10] ?? '' };
    } else style = { ...style, ...STYLES[code] };
  }
  return style;
}

/** Maps the 256-color palette, which has 16 basic colors, a 6 by 6 by 6 cube, and shades of gray. */
function paletteColor(index: number): string {
  if (index === 8 || index >= 232) return 'gray';
  if (index < 16) return COLORS[index % 8] ?? '';
  return nearestColor([36, 6, 1].map((step) => Math.floor((index - 16) / step) % 6));
}

/** Returns the basic color of the same hue, because only those have enough contrast in both themes. */
function nearestColor(rgb: readonly number[]): string {
  const middle = (Math.max(...rgb) + Math.min(...rgb)) / 2;
  return COLORS[rgb.reduce((bits, value, at) => bits | (Number(value > middle) << at), 0)] ?? '';
}
