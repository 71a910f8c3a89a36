import { decodeText } from '../../../shared/text/decode.ts';
import { type Directives, readDirectives } from './directives.ts';
import { type Heredoc, type HeredocMark, heredocsOf } from './heredocs.ts';
import {
  atLines,
  dockerfileError,
  type Lines,
  parseErrorAt,
  type SourceText,
  TOP,
} from './source.ts';

/** The unparsed text of an instruction, with continuation lines joined. */
export type InstructionText = Lines &
  Readonly<{
    text: string;
    heredocs: readonly Heredoc[];
    /** The comments since the previous instruction, without the `#`. */
    comments: readonly string[];
    /** Whether the instruction contains an empty continuation line, which Docker has deprecated. */
    hasEmptyLine: boolean;
  }>;

export type FileText = Readonly<{
  source: SourceText;
  directives: Directives;
  instructions: readonly InstructionText[];
}>;

/** Splits a Dockerfile into instructions. Throws BuildError. */
export function readLines(source: SourceText): FileText {
  const lines = source.content.split('\n');
  if (lines.at(-1) === '') lines.pop();
  const directives = readDirectives(source, lines);
  const instructions: InstructionText[] = [];
  let comments: string[] = [];
  let at = directives.lineCount;
  while (at < lines.length) {
    const line = lines[at] ?? '';
    const comment = commentOf(line);
    if (comment !== undefined) comments.push(comment);
    if (comment !== undefined || line.trim() === '') {
      at++;
      continue;
    }
    const joined = join(lines, at, directives.escapeChar);
    const location = { firstLine: at + 1, lastLine: joined.end };
    const marks = atLines(
      source,
      location,
      () => heredocsOf(joined.text, directives.escapeChar),
      parseErrorAt(at + 1),
    );
    const { heredocs, end } = readHeredocs(source, lines, joined.end, marks, at + 1);
    const { text, hasEmptyLine } = joined;
    // The text is empty if a lone continuation character has nothing after it.
    if (text !== '') {
      instructions.push({
        text,
        heredocs,
        comments,
        hasEmptyLine,
        firstLine: at + 1,
        lastLine: end,
      });
    }
    comments = [];
    at = end;
  }
  return { source, directives, instructions };
}

/** Decodes a Dockerfile. Throws BuildError if that fails. */
export function readSource(file: Readonly<{ name: string; content: Uint8Array }>): SourceText {
  const source = { name: file.name, content: '' };
  return atLines(
    source,
    TOP,
    () => ({ name: file.name, content: decodeText(file.content) }),
    `cannot read ${file.name}: `,
  );
}

function commentOf(line: string): string | undefined {
  const text = line.trimStart();
  return text.startsWith('#') ? text.slice(1).trim() : undefined;
}

/** Joins a line with its continuation lines, dropping comments and empty lines between them. */
function join(
  lines: readonly string[],
  from: number,
  escapeChar: string,
): { text: string; end: number; hasEmptyLine: boolean } {
  const parts: string[] = [];
  let hasEmptyLine = false;
  let at = from;
  for (; at < lines.length; at++) {
    const line = lines[at] ?? '';
    if (at > from && commentOf(line) !== undefined) continue;
    if (at > from && line.trim() === '') {
      hasEmptyLine = true;
      continue;
    }
    const continued = beforeContinuation(line, escapeChar);
    parts.push(continued ?? line);
    if (continued === undefined) break;
  }
  const end = Math.min(at + 1, lines.length);
  return { text: parts.join('').trim(), end, hasEmptyLine };
}

/**
 * Returns the line without its trailing continuation character, or undefined if it has none. A doubled escape character
 * is not a continuation.
 */
function beforeContinuation(line: string, escapeChar: string): string | undefined {
  let end = line.length;
  while (end > 0 && (line[end - 1] === ' ' || line[end - 1] === '\t')) end--;
  if (line[end - 1] !== escapeChar || line[end - 2] === escapeChar) return undefined;
  return line.slice(0, end - 1);
}

function readHeredocs(
  source: SourceText,
  lines: readonly string[],
  from: number,
  marks: readonly HeredocMark[],
  firstLine: number,
): { heredocs: Heredoc[]; end: number } {
  let end = from;
  const heredocs = marks.map((mark) => {
    const start = end;
    const isLast = (line: string) =>
      (mark.stripsTabs ? line.replace(/^\t+/, '') : line) === mark.name;
    while (end < lines.length && !isLast(lines[end] ?? '')) end++;
    const location = { firstLine, lastLine: Math.min(end + 1, lines.length) };
    atLines(
      source,
      location,
      () => {
        if (end >= lines.length)
          throw dockerfileError(`unterminated heredoc: missing closing delimiter "${mark.name}"`);
      },
      parseErrorAt(firstLine),
    );
    const text = lines.slice(start, end);
    end++;
    return { ...mark, content: text.map((line) => `${line}\n`).join('') };
  });
  return { heredocs, end };
}
