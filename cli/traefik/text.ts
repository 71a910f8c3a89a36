import type { Options } from './middlewares.ts';
import type { Translation } from './translate.ts';

const PLAIN_SCALAR = /^(?!(true|false|null|yes|no|on|off|y|n)$)[a-z/][\w./-]*$/i;
const INTRODUCTION = [
  '# These routes are the equivalent of the Traefik labels. Merge them into your Compose file.',
  "# Check Traefik's own configuration too. The routes lack the middlewares of its entry points,",
  '# and they are public even if Traefik listens only on a private address.',
];

/** Formats translations as one YAML document for each stack. Everything that is not a usable route is a comment. */
export function traefikText(translations: readonly Translation[]): string {
  if (translations.length === 0) return '';
  const documents = Array.from(
    Map.groupBy(translations, ({ stack }) => stack),
    ([stack, services]) => documentOf(stack, services).join('\n'),
  );
  return `\n${INTRODUCTION.join('\n')}\n${documents.join('\n---\n')}\n`;
}

function documentOf(stack: string, services: readonly Translation[]): string[] {
  const routes = services.flatMap((each) => each.routes);
  const secrets = [...new Set(routes.flatMap((route) => route['basic-auth'] ?? []))];
  return [
    ...(stack === '' ? [] : [comment(`Stack ${stack}`)]),
    ...(routes.length > 0 ? ['services:'] : []),
    ...indented(services.flatMap(serviceLines)),
    ...(secrets.length > 0 ? ['secrets:'] : []),
    ...secrets.map((name) => `  ${scalar(name)}: {file: ./${name}.htpasswd}`),
  ];
}

function serviceLines({ key, routes, withheld, untranslated, notes }: Translation): string[] {
  return [
    routes.length > 0 ? `${scalar(key)}:` : comment(`${key}:`),
    ...indented([
      ...notes.map(comment),
      ...(routes.length > 0 ? ['x-http:', ...indented(routes.flatMap(routeLines))] : []),
      ...withheld.flatMap(({ router, reasons, routes: parts }) =>
        [
          `No route for the router ${router}: ${reasons.join('; ')}.`,
          ...(parts.length > 0 ? ['Without that, it would be:'] : []),
          ...indented(parts.flatMap(routeLines)),
        ].map(comment),
      ),
      ...untranslated.map((label) => comment(`No equivalent: ${label}`)),
    ]),
  ];
}

function routeLines(route: Options): string[] {
  const lines = Object.entries(route).flatMap(([option, value]) => {
    if (Array.isArray(value)) return `${option}: [${value.map(scalar).join(', ')}]`;
    if (typeof value !== 'object') return `${option}: ${scalar(value)}`;
    const headers = Object.entries(value).map(([name, text]) => `${scalar(name)}: ${scalar(text)}`);
    return [`${option}:`, ...indented(headers)];
  });
  return lines.map((line, index) => `${index === 0 ? '-' : ' '} ${line}`);
}

/** Compose would expand a single dollar sign. */
function scalar(value: unknown): string {
  if (typeof value !== 'string' || PLAIN_SCALAR.test(value)) return String(value);
  return escaped(JSON.stringify(value)).replaceAll('$', '$$$$');
}

function comment(text: string): string {
  return `# ${escaped(text)}`;
}

/** A label must neither end a line nor control the terminal. */
function escaped(text: string): string {
  return text.replace(
    /[\p{Cc}\u2028\u2029]/gu,
    (char) => `\\u${char.charCodeAt(0).toString(16).padStart(4, '0')}`,
  );
}

function indented(lines: readonly string[]): string[] {
  return lines.map((line) => `  ${line}`);
}
