import { templateError } from './error.ts';
import { lex, type Piece, type Token } from './lex.ts';

export type Operand = Readonly<{
  base:
    | Readonly<{ kind: 'dot' }>
    | Readonly<{ kind: 'nil' }>
    | Readonly<{ kind: 'value'; value: string | number | boolean }>
    | Readonly<{ kind: 'variable'; name: string }>
    | Readonly<{ kind: 'function'; name: string }>
    | Readonly<{ kind: 'pipe'; pipe: Pipe }>;
  /** The field names that follow the operand's base value, such as `A` and `B` in `$x.A.B`. */
  fields: readonly string[];
}>;
export type Pipe = Readonly<{
  /** The variables that the pipeline assigns. If `declares` is false, they must already exist. */
  variables: readonly string[];
  declares: boolean;
  /** Each command receives the result of the previous one as its last argument. */
  commands: readonly (readonly Operand[])[];
}>;
export type Branch = Readonly<{
  line: number;
  pipe: Pipe;
  body: readonly Node[];
  otherwise: readonly Node[];
}>;
export type Node =
  | Readonly<{ kind: 'text'; text: string }>
  | Readonly<{ kind: 'output'; line: number; pipe: Pipe }>
  | (Readonly<{ kind: 'if' | 'with' | 'range' }> & Branch)
  | Readonly<{ kind: 'template'; line: number; name: string; pipe: Pipe | undefined }>
  | Readonly<{ kind: 'break' }>
  | Readonly<{ kind: 'continue' }>;
export type Template = Readonly<{
  nodes: readonly Node[];
  definitions: ReadonlyMap<string, readonly Node[]>;
}>;

/** Maximum nesting depth of blocks and parentheses. Real templates stay far below it. */
const MAX_DEPTH = 100;
const BRANCHES = ['if', 'with', 'range'] as const;

/** Parses a template in Go's text/template language. Throws ShoalError `invalid-argument` with a line number. */
export function parseTemplate(text: string): Template {
  const reader = new Reader(lex(text));
  const { nodes, end } = reader.list();
  if (end !== undefined) throw templateError(`unexpected {{${end.word}}}`, end.line);
  return { nodes, definitions: reader.definitions };
}

type End = { word: 'end' | 'else'; line: number; rest: Tokens };

class Reader {
  readonly definitions = new Map<string, readonly Node[]>();
  readonly #pieces: readonly Piece[];
  #at = 0;
  #nested = 0;

  constructor(pieces: readonly Piece[]) {
    this.#pieces = pieces;
  }

  /** Parses nodes up to `{{end}}`, `{{else ...}}` or the end of the text. */
  list(): { nodes: Node[]; end: End | undefined } {
    const nodes: Node[] = [];
    for (;;) {
      const piece = this.#pieces[this.#at++];
      if (piece === undefined) return { nodes, end: undefined };
      if (piece.kind === 'text') {
        nodes.push(piece);
        continue;
      }
      const { line } = piece;
      const tokens = new Tokens(piece.tokens, line);
      const word = tokens.keyword();
      if (word === 'end' || word === 'else') return { nodes, end: { word, line, rest: tokens } };
      const node = this.#node(word, tokens, line);
      if (node !== undefined) nodes.push(node);
    }
  }

  #node(word: string | undefined, tokens: Tokens, line: number): Node | undefined {
    const branch = BRANCHES.find((kind) => kind === word);
    if (branch !== undefined) return this.#branch(branch, tokens, line);
    switch (word) {
      case 'break':
      case 'continue':
        tokens.done();
        return { kind: word };
      case 'template':
        return { kind: 'template', line, name: tokens.string(), pipe: tokens.rest() };
      case 'define':
      case 'block': {
        const name = tokens.string();
        const pipe = tokens.rest();
        this.definitions.set(name, this.#body(word, line).nodes);
        return word === 'define' ? undefined : { kind: 'template', line, name, pipe };
      }
      default:
        return { kind: 'output', line, pipe: tokens.pipe() };
    }
  }

  #branch(kind: (typeof BRANCHES)[number], tokens: Tokens, line: number): Node {
    const pipe = tokens.pipe();
    const { nodes: body, end } = this.#body(kind, line, true);
    if (end.word === 'end') return { kind, line, pipe, body, otherwise: [] };
    const next = end.rest.keyword();
    if (next === 'if' || next === 'with') {
      // `else if` shares the `end` of the first `if`.
      return {
        kind,
        line,
        pipe,
        body,
        otherwise: [this.#deeper(line, () => this.#branch(next, end.rest, end.line))],
      };
    }
    end.rest.done();
    return { kind, line, pipe, body, otherwise: this.#body('else', end.line).nodes };
  }

  #body(of: string, line: number, allowsElse = false): { nodes: Node[]; end: End } {
    const { nodes, end } = this.#deeper(line, () => this.list());
    if (end === undefined) throw templateError(`{{${of}}} has no {{end}}`, line);
    if (end.word === 'else' && !allowsElse) throw templateError('unexpected {{else}}', end.line);
    if (end.word === 'end') end.rest.done();
    return { nodes, end };
  }

  #deeper<T>(line: number, read: () => T): T {
    if (++this.#nested > MAX_DEPTH)
      throw templateError(`more than ${MAX_DEPTH} nested blocks`, line);
    const result = read();
    this.#nested -= 1;
    return result;
  }
}

const KEYWORDS = new Set([
  ...BRANCHES,
  'end',
  'else',
  'break',
  'continue',
  'template',
  'define',
  'block',
]);

/** A parser for the tokens of one action. */
class Tokens {
  readonly #tokens: readonly Token[];
  readonly #line: number;
  #at = 0;
  #nested = 0;

  constructor(tokens: readonly Token[], line: number) {
    this.#tokens = tokens;
    this.#line = line;
  }

  keyword(): string | undefined {
    const token = this.#tokens[this.#at];
    if (token?.kind !== 'word' || !KEYWORDS.has(token.text)) return undefined;
    this.#at += 1;
    return token.text;
  }

  string(): string {
    const token = this.#tokens[this.#at++];
    if (token?.kind !== 'string') throw this.#syntaxError('expected a quoted template name');
    return token.text;
  }

  /** Parses the remaining tokens as a pipeline, or returns undefined if there are none. */
  rest(): Pipe | undefined {
    return this.#at === this.#tokens.length ? undefined : this.pipe();
  }

  done(): void {
    const token = this.#tokens[this.#at];
    if (token !== undefined) throw this.#syntaxError(`unexpected ${JSON.stringify(token.text)}`);
  }

  pipe(): Pipe {
    const pipe = this.#pipe();
    this.done();
    return pipe;
  }

  #pipe(): Pipe {
    const { variables, declares } = this.#variables();
    const commands: Operand[][] = [];
    do {
      const operands: Operand[] = [];
      for (let next = this.#operand(); next !== undefined; next = this.#operand())
        operands.push(next);
      if (operands.length === 0) throw this.#syntaxError('missing value for command');
      commands.push(operands);
    } while (this.#accept('|'));
    return { variables, declares, commands };
  }

  /** Parses an optional assignment prefix such as `$x :=`, `$x =` or `$key, $value :=`. */
  #variables(): Pick<Pipe, 'variables' | 'declares'> {
    const start = this.#at;
    const variables: string[] = [];
    do {
      const token = this.#tokens[this.#at];
      if (token?.kind !== 'variable') break;
      variables.push(token.text);
      this.#at += 1;
    } while (variables.length < 2 && this.#accept(','));
    if (variables.length > 0) {
      if (this.#accept(':=')) return { variables, declares: true };
      if (this.#accept('=')) return { variables, declares: false };
    }
    this.#at = start;
    return { variables: [], declares: false };
  }

  #operand(): Operand | undefined {
    const token = this.#tokens[this.#at];
    const base = token && this.#base(token);
    if (base === undefined) return undefined;
    const fields: string[] = [];
    for (let next = this.#tokens[this.#at]; next?.kind === 'field'; next = this.#tokens[this.#at]) {
      // Whitespace before a field starts a new operand. The exception is the leading `.A` in `.A.B`, which is itself
      // the start of this operand.
      if (next.apart && next !== token) break;
      fields.push(next.text);
      this.#at += 1;
    }
    return { base, fields };
  }

  #base({ kind, text }: Token): Operand['base'] | undefined {
    if (kind === 'field') return { kind: 'dot' };
    if (kind === 'symbol' && text !== '.' && text !== '(') return undefined;
    this.#at += 1;
    switch (kind) {
      case 'string':
        return { kind: 'value', value: text };
      case 'number':
        return { kind: 'value', value: Number(text) };
      case 'variable':
        return { kind: 'variable', name: text };
      case 'word':
        if (text === 'nil') return { kind: 'nil' };
        if (text === 'true' || text === 'false') return { kind: 'value', value: text === 'true' };
        return { kind: 'function', name: text };
      case 'symbol':
        return text === '.' ? { kind: 'dot' } : this.#parenthesis();
    }
  }

  #parenthesis(): Operand['base'] {
    if (++this.#nested > MAX_DEPTH)
      throw this.#syntaxError(`more than ${MAX_DEPTH} nested parentheses`);
    const pipe = this.#pipe();
    if (!this.#accept(')')) throw this.#syntaxError('unclosed left parenthesis');
    this.#nested -= 1;
    return { kind: 'pipe', pipe };
  }

  #accept(symbol: string): boolean {
    const token = this.#tokens[this.#at];
    if (token?.kind !== 'symbol' || token.text !== symbol) return false;
    this.#at += 1;
    return true;
  }

  #syntaxError(problem: string) {
    return templateError(problem, this.#line);
  }
}
