// The esbuild settings that both kinds of bundles share.
import { readFile } from 'node:fs/promises';
import { dirname, join, relative } from 'node:path';
import type { BuildOptions, Plugin } from 'esbuild';

/** A function expression, which the launcher compiles as one script. */
export type Compiled = Readonly<{ source: string; sourceMap: string }>;

/** Packages that only optional features load. They stay in `node_modules`, so that they cost nothing until then. */
const EXTERNAL = [
  '@grpc/proto-loader',
  '@nats-io/*',
  'ioredis',
  'nodemailer',
  'openid-client',
  'ws',
];

/** Matches the reference to a worker's or a child process's entry file. */
const PROGRAM_URL = /'([^'\n]+)\.ts', import\.meta\.url/g;

export const COMMON = {
  bundle: true,
  platform: 'node',
  target: 'node24',
  // Node loads CommonJS faster. Importing a built-in module also evaluates all its lazy exports, and `require` does not.
  format: 'cjs',
  logLevel: 'error',
  write: false,
} satisfies BuildOptions;

/** Returns the options for a script that is a function with these parameters. */
export function scriptOptions(root: string, parameters: string) {
  return {
    ...COMMON,
    absWorkingDir: root,
    external: EXTERNAL,
    supported: { 'dynamic-import': false },
    sourcemap: 'external',
    sourcesContent: false,
    legalComments: 'none',
    banner: { js: `(function (${parameters}) {'use strict';` },
    footer: { js: '})' },
  } satisfies BuildOptions;
}

export function isExternal(specifier: string): boolean {
  return EXTERNAL.some((name) => `${specifier}/`.startsWith(name.replace(/(\/\*)?$/, '/')));
}

/** Keeps `import.meta` pointing to where each module would be in the output directory if it were not bundled. */
export function moduleUrls(
  root: string,
  program: string,
  onProgram: (program: string) => void,
): Plugin {
  return {
    name: 'module-urls',
    setup(bundler) {
      bundler.onLoad({ filter: /\.ts$/, namespace: 'file' }, async ({ path }) => {
        const fromProgram = JSON.stringify(relative(join(root, dirname(program)), path));
        const contents = (await readFile(path, 'utf8'))
          .replace(PROGRAM_URL, (_, name: string) => {
            onProgram(relative(root, join(dirname(path), `${name}.ts`)));
            return `'${name}.js', import.meta.url`;
          })
          .replaceAll('import.meta.url', `new URL(${fromProgram}, __programUrl).href`);
        if (contents.includes('import.meta'))
          throw new Error(`${path}: only import.meta.url can be bundled`);
        return { contents, loader: 'ts' };
      });
    },
  };
}

/** Escapes the characters that esbuild leaves in comments and regular expressions. */
export function toAscii(source: string): string {
  return source.replace(
    /[\u0080-\uffff]/g,
    (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`,
  );
}
