import type { Handler } from './http.ts';

/**
 * A pattern such as `GET /services/{id}/logs` and its handler. `{name*}` also matches slashes, which image names
 * contain.
 */
export type Route = readonly [pattern: string, handler: Handler];

export type Match = Readonly<{
  /** The pattern that the route was registered with. */
  pattern: string;
  handler: Handler;
  params: Readonly<Record<string, string>>;
}>;

type Compiled = Readonly<{
  pattern: string;
  expression: RegExp;
  names: readonly string[];
  handler: Handler;
}>;

/**
 * Finds the handler for a request. Routes are indexed by method and first path segment, and are tried in registration
 * order. The first match wins, so register routes with longer suffixes first.
 */
export class Router {
  readonly #routes = new Map<string, Compiled[]>();

  constructor(routes: readonly Route[]) {
    for (const [pattern, handler] of routes) {
      const [method = '', path = ''] = pattern.split(' ');
      const key = keyOf(method, path);
      const compiled = this.#routes.get(key) ?? [];
      compiled.push({ ...compile(path), pattern, handler });
      this.#routes.set(key, compiled);
    }
  }

  find(method: string, path: string): Match | undefined {
    for (const { pattern, expression, names, handler } of this.#routes.get(keyOf(method, path)) ??
      []) {
      const match = expression.exec(path);
      if (match === null) continue;
      const params: Record<string, string> = {};
      names.forEach((name, index) => {
        params[name] = decodeSegment(match[index + 1] ?? '');
      });
      return { pattern, handler, params };
    }
    return undefined;
  }
}

function keyOf(method: string, path: string): string {
  return `${method} ${path.split('/', 2)[1] ?? ''}`;
}

function compile(path: string): { expression: RegExp; names: string[] } {
  const names: string[] = [];
  const source = path
    .replace(/[.]/g, '\\.')
    .replace(/\{(\w+)(\*?)\}/g, (_, name: string, greedy: string) => {
      names.push(name);
      return greedy === '*' ? '(.+)' : '([^/]+)';
    });
  return { expression: new RegExp(`^${source}$`), names };
}

function decodeSegment(part: string): string {
  try {
    return decodeURIComponent(part);
  } catch {
    return part; // Treat a stray % as part of the name, which then matches no object.
  }
}
