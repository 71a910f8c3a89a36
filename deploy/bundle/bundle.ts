import { once } from 'node:events';
import { readFile } from 'node:fs/promises';
import { SourceMap } from 'node:module';
import { dirname, join, relative } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { setFlagsFromString } from 'node:v8';
import { Script } from 'node:vm';
import { Worker } from 'node:worker_threads';
import { type BuildOptions, build, type Plugin } from 'esbuild';
import { writeOutput } from '../output.ts';
import { type BundleIndex, OWN_TARGET, packOrigin, WORD_BYTES } from './format.ts';
import type { WarmUp } from './warm-up.ts';

/** Packages that only optional features load. They stay in `node_modules`, so that they cost nothing until then. */
const EXTERNAL = ['@grpc/proto-loader', '@nats-io/*', 'ioredis', 'nodemailer', 'openid-client'];

/** A cache with all functions lets the first task compile nothing. The manager would hold more memory without a measurable gain. */
const COMPILED_AHEAD = 'agent/main.ts';

const WARM_UP_TIMEOUT_MS = 600_000;

const COMMON = {
  bundle: true,
  platform: 'node',
  target: 'node24',
  // Node loads CommonJS faster. Importing a built-in module also evaluates all its lazy exports, and `require` does not.
  format: 'cjs',
  logLevel: 'error',
  write: false,
} satisfies BuildOptions;

/** Matches the reference to a worker's or a child process's entry file. */
const PROGRAM_URL = /'([^'\n]+)\.ts', import\.meta\.url/g;

/** The generated code imports gRPC for its clients. A program that uses only the messages does not need that package. */
const OMIT_UNUSED_GRPC: Plugin = {
  name: 'omit-unused-grpc',
  setup(bundler) {
    bundler.onResolve({ filter: /^@grpc\/grpc-js$/ }, ({ path }) => ({
      path: fileURLToPath(import.meta.resolve(path)),
      sideEffects: false,
    }));
  },
};

/**
 * Bundles a program and every program that it starts. For `agent/main.ts`, it writes `agent/main.bundle` and the
 * launcher `agent/main.js` to `directory`. The code caches are valid only for the V8 flags of the calling process.
 *
 * The build runs `first` with each of the command lines in `warmUp`, and adds the functions that have run to its code cache.
 */
export async function bundlePrograms(
  root: string,
  first: string,
  directory: string,
  warmUp: WarmUp['commandLines'] = [],
): Promise<void> {
  const { outputFiles } = await build({
    ...COMMON,
    entryPoints: [fileURLToPath(new URL('launcher.ts', import.meta.url))],
  });
  const programs = new Set([first]);
  for (const program of programs) {
    const { source, sourceMap } = await bundleProgram(root, program, (other) =>
      programs.add(other),
    );
    const programUrl = pathToFileURL(join(root, program)).href;
    const codeCache =
      program === first && warmUp.length > 0
        ? await warmCodeCacheOf({ source, programUrl, commandLines: warmUp })
        : codeCacheOf(source, program === COMPILED_AHEAD);
    const target = join(directory, program.replace(/\.ts$/, ''));
    writeOutput(join(dirname(target), 'package.json'), '{"type":"commonjs"}\n');
    writeOutput(`${target}.bundle`, bundleFile(source, sourceMap, codeCache));
    writeOutput(`${target}.js`, outputFiles[0]?.text ?? '');
  }
}

async function bundleProgram(
  root: string,
  program: string,
  onProgram: (program: string) => void,
): Promise<{ source: string; sourceMap: string }> {
  const { outputFiles } = await build({
    ...COMMON,
    absWorkingDir: root,
    // The client package runs on the user's Node.
    ...(program.startsWith('cli/') && { target: 'node22' }),
    entryPoints: [program],
    outfile: 'bundle.js',
    external: EXTERNAL,
    supported: { 'dynamic-import': false },
    sourcemap: 'external',
    sourcesContent: false,
    legalComments: 'none',
    banner: { js: "(function (require, __programUrl) {'use strict';" },
    footer: { js: '})' },
    plugins: [moduleUrls(root, program, onProgram), OMIT_UNUSED_GRPC],
  });
  const output = (suffix: string) =>
    outputFiles.find(({ path }) => path.endsWith(suffix))?.text ?? '';
  return { source: toAscii(output('.js')), sourceMap: output('.map') };
}

/** Keeps `import.meta` pointing to where each module would be in the output directory if it were not bundled. */
function moduleUrls(root: string, program: string, onProgram: (program: string) => void): Plugin {
  return {
    name: 'module-urls',
    setup(bundler) {
      bundler.onLoad({ filter: /\.ts$/ }, async ({ path }) => {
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
function toAscii(source: string): string {
  return source.replace(
    /[\u0080-\uffff]/g,
    (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`,
  );
}

function bundleFile(source: string, sourceMap: string, codeCache: Uint8Array): Buffer {
  const map = new SourceMap(JSON.parse(sourceMap));
  const files = map.payload.sources;
  const fileIndexes = new Map(files.map((file, index) => [file, index]));
  const lines = source.split('\n');
  const lineTable = Buffer.alloc(lines.length * WORD_BYTES);
  for (const [number, line] of lines.entries()) {
    const entry = map.findEntry(number, line.length - line.trimStart().length);
    if (!('originalSource' in entry) || entry.generatedLine !== number) continue;
    const fileIndex = fileIndexes.get(entry.originalSource) ?? -1;
    lineTable.writeUInt32LE(packOrigin(fileIndex, entry.originalLine + 1), number * WORD_BYTES);
  }
  const index: BundleIndex = {
    sourceBytes: source.length,
    lineTableBytes: lineTable.length,
    codeCacheBytes: codeCache.length,
    target: OWN_TARGET,
    files,
  };
  const indexBytes = Buffer.from(JSON.stringify(index));
  const indexLength = Buffer.alloc(WORD_BYTES);
  indexLength.writeUInt32LE(indexBytes.length);
  return Buffer.concat([Buffer.from(source), lineTable, codeCache, indexBytes, indexLength]);
}

function codeCacheOf(source: string, isComplete: boolean): Buffer {
  if (isComplete) setFlagsFromString('--no-lazy');
  const script = new Script(source);
  // The cache records the flags, which have to be those of the daemon.
  setFlagsFromString('--lazy');
  return script.createCachedData();
}

async function warmCodeCacheOf(workerData: WarmUp): Promise<Uint8Array> {
  const worker = new Worker(new URL('warm-up.ts', import.meta.url), {
    workerData,
    // The commands must not depend on the builder's settings, and their output is discarded.
    env: { DOCKER_CONFIG: '/nonexistent' },
    stdout: true,
    stderr: true,
  });
  worker.stdout.resume();
  worker.stderr.resume();
  try {
    const signal = AbortSignal.timeout(WARM_UP_TIMEOUT_MS);
    return (await once(worker, 'message', { signal }))[0];
  } finally {
    await worker.terminate();
  }
}
