import { SourceMap } from 'node:module';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { setFlagsFromString } from 'node:v8';
import { Script } from 'node:vm';
import { build, type Plugin } from 'esbuild';
import { writeOutput } from '../output.ts';
import { COMMON, type Compiled, moduleUrls, scriptOptions, toAscii } from './compile.ts';
import { type BundleIndex, type Extent, OWN_TARGET, packOrigin, WORD_BYTES } from './format.ts';
import { compileModules, GENERATED } from './modules.ts';

/** A cache with all functions lets the first task compile nothing. The manager would hold more memory without a measurable gain. */
const COMPILED_AHEAD = 'agent/main.ts';

/** Matches the indentation, and the text with which esbuild starts the call of an imported function. */
const UNMAPPED_START = /^\s*(\(0, )?/;

type Part = Compiled & Readonly<{ name: string; codeCache: Uint8Array }>;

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
 */
export async function bundlePrograms(
  root: string,
  first: string,
  directory: string,
): Promise<void> {
  const { outputFiles } = await build({
    ...COMMON,
    entryPoints: [fileURLToPath(new URL('launcher.ts', import.meta.url))],
  });
  const programs = new Set([first]);
  for (const program of programs) {
    const urls = moduleUrls(root, program, (other) => programs.add(other));
    // A daemon uses most of its code, and a command only a small part.
    const parts = await (program.startsWith('cli/') ? partPerModule : onePart)(root, program, urls);
    const target = join(directory, program.replace(/\.ts$/, ''));
    writeOutput(join(dirname(target), 'package.json'), '{"type":"commonjs"}\n');
    writeOutput(`${target}.bundle`, bundleFile(parts));
    writeOutput(`${target}.js`, outputFiles[0]?.text ?? '');
  }
}

async function onePart(root: string, program: string, urls: Plugin): Promise<Part[]> {
  const { outputFiles } = await build({
    ...scriptOptions(root, 'require, __programUrl'),
    entryPoints: [program],
    outfile: 'bundle.js',
    plugins: [urls, OMIT_UNUSED_GRPC],
  });
  const output = (suffix: string) =>
    outputFiles.find(({ path }) => path.endsWith(suffix))?.text ?? '';
  const source = toAscii(output('.js'));
  const codeCache = codeCacheOf(source, program === COMPILED_AHEAD);
  return [{ name: program, source, sourceMap: output('.map'), codeCache }];
}

async function partPerModule(root: string, program: string, urls: Plugin): Promise<Part[]> {
  return [...(await compileModules(root, program, urls))].map(([name, compiled]) => ({
    ...compiled,
    name,
    // A command runs few functions of the generated code, so loading all of them would take longer than compiling those.
    codeCache: codeCacheOf(compiled.source, !name.startsWith(GENERATED)),
  }));
}

function bundleFile(parts: readonly Part[]): Buffer {
  const files = new Map<string, number>();
  const extents: Record<string, Extent> = {};
  const lineTables: Buffer[] = [];
  let [sourceBytes, lines, codeCacheBytes] = [0, 0, 0];
  for (const part of parts) {
    const { name, source, codeCache } = part;
    const lineTable = lineTableOf(part, files);
    lineTables.push(lineTable);
    extents[name] = [sourceBytes, source.length, lines, codeCacheBytes, codeCache.length];
    sourceBytes += source.length;
    lines += lineTable.length / WORD_BYTES;
    codeCacheBytes += codeCache.length;
  }
  const index: BundleIndex = {
    sourceBytes,
    lineTableBytes: lines * WORD_BYTES,
    target: OWN_TARGET,
    files: [...files.keys()],
    main: parts[0]?.name ?? '',
    parts: extents,
  };
  const indexBytes = Buffer.from(JSON.stringify(index));
  const indexLength = Buffer.alloc(WORD_BYTES);
  indexLength.writeUInt32LE(indexBytes.length);
  return Buffer.concat([
    ...parts.map(({ source }) => Buffer.from(source)),
    ...lineTables,
    ...parts.map(({ codeCache }) => codeCache),
    indexBytes,
    indexLength,
  ]);
}

/** Returns the line table of a script, and adds its original files to `fileIndexes`. */
function lineTableOf({ source, sourceMap }: Compiled, fileIndexes: Map<string, number>): Buffer {
  const map = new SourceMap(JSON.parse(sourceMap));
  for (const file of map.payload.sources)
    if (!fileIndexes.has(file)) fileIndexes.set(file, fileIndexes.size);
  const lines = source.split('\n');
  const lineTable = Buffer.alloc(lines.length * WORD_BYTES);
  for (const [number, line] of lines.entries()) {
    const entry = map.findEntry(number, UNMAPPED_START.exec(line)?.[0].length ?? 0);
    if (!('originalSource' in entry) || entry.generatedLine !== number) continue;
    const fileIndex = fileIndexes.get(entry.originalSource) ?? -1;
    lineTable.writeUInt32LE(packOrigin(fileIndex, entry.originalLine + 1), number * WORD_BYTES);
  }
  return lineTable;
}

function codeCacheOf(source: string, isComplete: boolean): Buffer {
  if (isComplete) setFlagsFromString('--no-lazy');
  const script = new Script(source);
  // The cache records the flags, which have to be those of the daemon.
  setFlagsFromString('--lazy');
  return script.createCachedData();
}
