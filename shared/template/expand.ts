import { TemplateError, templateError } from './error.ts';
import { checkLength, FUNCTIONS, type Functions } from './functions.ts';
import {
  type Branch,
  type Node,
  type Operand,
  type Pipe,
  parseTemplate,
  type Template,
} from './parse.ts';
import { defaultFormat, Fields, fieldOf, isTrue, sortedEntries, type Value } from './values.ts';

// Templates run in the daemon, so these limits keep them from exhausting its CPU or memory.
const MAX_STEPS = 200_000;
const MAX_DEPTH = 200;
/**
 * Work budget for all template expansions that share one data object, in processed characters. It limits their total
 * CPU time.
 */
const MAX_WORK = 16 * 1024 * 1024;
const STEP_WORK = 32;

type Budget = { work: number };
const budgets = new WeakMap<object, Budget>();

/**
 * Evaluates a template in Go's text/template language, with `functions` in addition to the built-in ones. Throws
 * ShoalError `invalid-argument` with a line number if parsing or evaluation fails. Calls with the same `data` object
 * share one work budget, so a service spec cannot get around the limits by containing many templates.
 */
export function expand(text: string, data: Value, functions: Functions = {}): string {
  if (!text.includes('{{')) return text;
  const evaluation = new Evaluation(
    parseTemplate(text),
    { ...FUNCTIONS, ...functions },
    budgetOf(data),
  );
  evaluation.charge(text.length);
  return evaluation.run(data);
}

function budgetOf(data: Value): Budget {
  if (typeof data !== 'object') return { work: 0 };
  const budget = budgets.get(data) ?? { work: 0 };
  budgets.set(data, budget);
  return budget;
}

/** A linked list of variables, innermost first. */
type Scope = { name: string; value: Value; outer: Scope } | undefined;
type Flow = 'on' | 'break' | 'continue';

class Evaluation {
  readonly #template: Template;
  readonly #functions: Functions;
  readonly #budget: Budget;
  readonly #parts: string[] = [];
  #characters = 0;
  #steps = 0;
  #nested = 0;
  #scope: Scope;

  constructor(template: Template, functions: Functions, budget: Budget) {
    this.#template = template;
    this.#functions = functions;
    this.#budget = budget;
  }

  charge(work: number): void {
    this.#budget.work += work;
    if (this.#budget.work > MAX_WORK)
      throw templateError('template evaluation takes too long: simplify the templates');
  }

  run(data: Value): string {
    this.#scope = { name: '', value: data, outer: undefined };
    this.#list(this.#template.nodes, data);
    return this.#parts.join('');
  }

  /** Evaluates a list of nodes in a new variable scope. */
  #list(nodes: readonly Node[], dot: Value): Flow {
    if (++this.#nested > MAX_DEPTH) throw templateError('templates are nested too deeply');
    const outer = this.#scope;
    let flow: Flow = 'on';
    for (const node of nodes) {
      this.#step();
      if (node.kind === 'text') flow = this.#write(node.text);
      else if (node.kind === 'break' || node.kind === 'continue') flow = node.kind;
      else flow = this.#action(node, dot);
      if (flow !== 'on') break;
    }
    this.#scope = outer;
    this.#nested -= 1;
    return flow;
  }

  #action(node: Exclude<Node, { kind: 'text' | 'break' | 'continue' }>, dot: Value): Flow {
    try {
      switch (node.kind) {
        case 'output': {
          const value = this.#pipe(node.pipe, dot);
          return node.pipe.variables.length > 0 ? 'on' : this.#write(defaultFormat(value));
        }
        case 'template':
          return this.#include(node.name, node.pipe && this.#pipe(node.pipe, dot));
        default:
          return this.#branch(node.kind, node, dot);
      }
    } catch (error) {
      throw withLine(error, node.line);
    }
  }

  #branch(kind: 'if' | 'with' | 'range', { pipe, body, otherwise }: Branch, dot: Value): Flow {
    const outer = this.#scope;
    const value = this.#pipe(pipe, dot, kind === 'range');
    let flow: Flow;
    if (kind === 'range') {
      flow = this.#range(value, pipe, body) ?? this.#list(otherwise, dot);
    } else {
      const isMet = isTrue(value);
      flow = this.#list(isMet ? body : otherwise, isMet && kind === 'with' ? value : dot);
    }
    this.#scope = outer;
    return flow;
  }

  /** Evaluates a range loop. Returns undefined if there were no elements. */
  #range(value: Value, { variables, declares }: Pipe, body: readonly Node[]): Flow | undefined {
    if (value instanceof Map) this.charge(value.size * STEP_WORK);
    const entries = entriesOf(value);
    const outer = this.#scope;
    let isEmpty = true;
    for (const [key, item] of entries) {
      isEmpty = false;
      this.#step();
      const [first, second] = variables;
      if (second !== undefined) this.#set(second, item, declares);
      if (first !== undefined) this.#set(first, second === undefined ? item : key, declares);
      const flow = this.#list(body, item);
      this.#scope = outer;
      if (flow === 'break') break;
    }
    return isEmpty ? undefined : 'on';
  }

  #include(name: string, dot: Value): Flow {
    const nodes = this.#template.definitions.get(name);
    if (nodes === undefined) throw templateError(`template ${JSON.stringify(name)} not defined`);
    const outer = this.#scope;
    this.#scope = { name: '', value: dot, outer: undefined };
    this.#list(nodes, dot);
    this.#scope = outer;
    return 'on';
  }

  /**
   * Evaluates a pipeline. With `skipAssignment`, its variables are not assigned, because a range loop assigns them for
   * each element.
   */
  #pipe(pipe: Pipe, dot: Value, skipAssignment = false): Value {
    let last: { value: Value } | undefined;
    for (const command of pipe.commands) last = { value: this.#command(command, dot, last) };
    const value = last?.value;
    if (!skipAssignment) for (const name of pipe.variables) this.#set(name, value, pipe.declares);
    return value;
  }

  #command(operands: readonly Operand[], dot: Value, last: { value: Value } | undefined): Value {
    this.#step();
    const [first, ...rest] = operands;
    if (first?.base.kind !== 'function') {
      if (rest.length > 0 || last !== undefined)
        throw templateError("can't give argument to non-function");
      return first && this.#operand(first, dot);
    }
    const value = this.#call(first.base.name, rest, dot, last);
    return this.#checkLimit(first.fields.reduce(fieldOf, value));
  }

  #call(
    name: string,
    operands: readonly Operand[],
    dot: Value,
    last: { value: Value } | undefined,
  ) {
    if (name === 'and' || name === 'or') {
      // Short-circuit at the first operand that determines the result.
      let value: Value;
      for (const operand of operands) {
        value = this.#operand(operand, dot);
        if (isTrue(value) === (name === 'or')) return value;
      }
      return last === undefined ? value : last.value;
    }
    if (!Object.hasOwn(this.#functions, name)) {
      throw templateError(`function ${JSON.stringify(name)} not defined`);
    }
    const args = operands.map((operand) => this.#operand(operand, dot));
    if (last !== undefined) args.push(last.value);
    this.#checkLimit(
      undefined,
      args.reduce<number>((sum, each) => sum + lengthOf(each), 0),
    );
    return this.#functions[name]?.(...args);
  }

  #operand({ base, fields }: Operand, dot: Value): Value {
    this.charge(STEP_WORK / 4);
    return fields.reduce(fieldOf, this.#base(base, dot));
  }

  #base(base: Operand['base'], dot: Value): Value {
    switch (base.kind) {
      case 'dot':
        return dot;
      case 'nil':
        return undefined;
      case 'value':
        return base.value;
      case 'variable':
        return this.#variable(base.name).value;
      case 'function':
        return this.#command([{ base, fields: [] }], dot, undefined);
      case 'pipe':
        return this.#pipe(base.pipe, dot);
    }
  }

  #variable(name: string): NonNullable<Scope> {
    for (let scope = this.#scope; scope !== undefined; scope = scope.outer) {
      this.#step();
      if (scope.name === name) return scope;
    }
    throw templateError(`undefined variable "$${name}"`);
  }

  #set(name: string, value: Value, declares: boolean): void {
    if (declares) this.#scope = { name, value, outer: this.#scope };
    else this.#variable(name).value = value;
  }

  #write(text: string): Flow {
    this.#characters += text.length;
    checkLength(this.#characters);
    this.charge(text.length);
    this.#parts.push(text);
    return 'on';
  }

  #checkLimit(value: Value, characters = lengthOf(value)): Value {
    checkLength(characters);
    this.charge(characters);
    return value;
  }

  #step(): void {
    if (++this.#steps > MAX_STEPS)
      throw templateError(`template evaluation exceeds the limit of ${MAX_STEPS} steps`);
    this.charge(STEP_WORK);
  }
}

function lengthOf(value: Value): number {
  if (Array.isArray(value)) return value.reduce((sum, item) => sum + item.length + 1, 0);
  return typeof value === 'string' ? value.length : 0;
}

function* entriesOf(value: Value): Iterable<[Value, Value]> {
  if (value instanceof Map) yield* sortedEntries(value);
  else if (Array.isArray(value)) yield* value.entries();
  else if (typeof value === 'number') for (let i = 0; i < value; i++) yield [i, i];
  else if (value !== undefined) {
    throw templateError(
      `range can't iterate over ${value instanceof Fields ? 'a struct' : defaultFormat(value)}`,
    );
  }
}

/** Adds a line number to a template error, unless a nested action has already added one. */
function withLine(error: unknown, line: number): unknown {
  const needsLine = error instanceof TemplateError && error.line === undefined;
  return needsLine ? templateError(error.problem, line) : error;
}
