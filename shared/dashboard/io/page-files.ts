import { randomBytes } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { findPackageJSON, stripTypeScriptTypes } from 'node:module';
import { extname } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { contentPolicy } from '../headers.ts';
import type { PageFile } from '../page-file.ts';

/**
 * The directory that contains `web/` and `shared/`, in both a checkout and the package. The package has compiled
 * sources.
 */
const ROOT = new URL('../../../', import.meta.url);

/** The package and file of each of the page's libraries, by its path in the import map. */
const LIBRARIES: Readonly<Record<string, readonly [string, string]>> = {
  'lib/preact.js': ['preact', 'dist/preact.mjs'],
  'lib/preact-hooks.js': ['preact', 'hooks/dist/hooks.mjs'],
  'lib/uplot.js': ['uplot', 'dist/uPlot.esm.js'],
  'lib/uplot.css': ['uplot', 'dist/uPlot.min.css'],
  'lib/xterm.js': ['@xterm/xterm', 'lib/xterm.mjs'],
  'lib/xterm.css': ['@xterm/xterm', 'css/xterm.css'],
  'lib/xterm-fit.js': ['@xterm/addon-fit', 'lib/addon-fit.mjs'],
  // The package's build for browsers has the exports of `encoding-lite.js`, in two small modules.
  'lib/bytes/encoding.js': ['@exodus/bytes', 'encoding-browser.browser.js'],
  'lib/bytes/fallback/encoding.api.js': ['@exodus/bytes', 'fallback/encoding.api.js'],
  'lib/yaml.js': ['js-yaml', 'dist/browser/js-yaml.esm.min.mjs'],
};
/** The path prefix of jsdiff, which consists of several modules. */
const DIFF = 'lib/diff/';

const TYPES: Readonly<Record<string, string>> = {
  '.html': 'text/html; charset=utf-8',
  '.css': 'text/css; charset=utf-8',
  '.js': 'text/javascript; charset=utf-8',
  '.svg': 'image/svg+xml',
};

/**
 * Returns the file for a name from `routeOf`, or undefined if it does not exist. Each HTML response gets a new nonce.
 * `others` lists the other managers that the page is allowed to probe.
 */
export async function pageFile(
  name: string,
  others: readonly string[] = [],
): Promise<PageFile | undefined> {
  const type = TYPES[extname(name)] ?? 'text/plain';
  const isPage = name.endsWith('.html');
  const text = isPage
    ? await readIfPresent(new URL(`web/${name}`, ROOT))
    : ((await readIfPresent(urlOf(name))) ?? (await sourceOf(name)));
  if (text === undefined) return undefined;
  if (!isPage) return { type, text, headers: {} };
  const nonce = randomBytes(16).toString('base64');
  const [start = ''] = /web\/[\w-]+\.js/.exec(text) ?? [];
  const ahead = (await importsOf(start)).map(
    (path) => `<link rel="modulepreload" href="./${path}" />`,
  );
  return {
    type,
    text: text
      .replaceAll('<script', `<script nonce="${nonce}"`)
      .replace('</head>', `${ahead.join('')}</head>`),
    headers: { 'content-security-policy': contentPolicy(nonce, others) },
  };
}

const IMPORT = /\bfrom\s*['"](\.[^'"\n]+)['"]/g;

/**
 * Returns the transitive imports of a module. Preloading them saves the browser from discovering them one level at a
 * time.
 */
function importsOf(start: string): Promise<readonly string[]> {
  const known = imports.get(start) ?? findImports(start);
  imports.set(start, known);
  return known;
}

const imports = new Map<string, Promise<readonly string[]>>();

async function findImports(start: string): Promise<readonly string[]> {
  const found = new Set([start]);
  for (const name of found) {
    const text = (await readIfPresent(urlOf(name))) ?? (await sourceOf(name)) ?? '';
    for (const [, path = ''] of text.matchAll(IMPORT)) {
      found.add(new URL(path, `file:///${name}`).pathname.slice(1));
    }
  }
  return [...found];
}

function urlOf(name: string): URL {
  const library = LIBRARIES[name];
  if (library !== undefined) return fileInPackage(...library);
  if (name.startsWith(DIFF)) return fileInPackage('diff', `libesm/${name.slice(DIFF.length)}`);
  return new URL(name, ROOT);
}

function fileInPackage(packageName: string, file: string): URL {
  const manifest = findPackageJSON(packageName, import.meta.url);
  if (manifest === undefined) throw new Error(`the npm package ${packageName} is not installed`);
  return new URL(file, pathToFileURL(manifest));
}

/** Matches relative `.ts` import paths, which are rewritten to `.js` for the browser. */
const SOURCE_PATH = /(['"])(\.\.?\/[^'"\n]*)\.ts\1/g;
const compiled = new Map<string, Readonly<{ source: string; text: string }>>();

/** Compiles a TypeScript source and caches the result. A checkout has no precompiled files. */
async function sourceOf(name: string): Promise<string | undefined> {
  const source = await readIfPresent(new URL(name.replace(/js$/, 'ts'), ROOT));
  if (source === undefined) return undefined;
  const known = compiled.get(name);
  if (known?.source === source) return known.text;
  const text = stripTypeScriptTypes(source).replace(SOURCE_PATH, '$1$2.js$1');
  compiled.set(name, { source, text });
  return text;
}

async function readIfPresent(url: URL): Promise<string | undefined> {
  try {
    return await readFile(fileURLToPath(url), 'utf8');
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return undefined;
    throw error;
  }
}
