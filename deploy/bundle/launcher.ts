// The entry file of each bundled program, such as `agent/main.js`. It runs the bundle that is next to it.

import { fstatSync, openSync, readSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { Script } from 'node:vm';
import { type BundleIndex, OWN_TARGET, PART_PREFIX, unpackOrigin, WORD_BYTES } from './format.ts';

type Exports = Readonly<Record<string, unknown>>;

const programUrl = pathToFileURL(__filename).href;
const modules = new Map<string, { exports: Exports }>();
const path = __filename.replace(/js$/, 'bundle');
// The file stays open, so that stack traces remain correct after an upgrade has replaced it.
const fd = openSync(path, 'r');

function read(position: number, length: number): Buffer {
  const bytes = Buffer.allocUnsafeSlow(length);
  if (readSync(fd, bytes, 0, length, position) < length) throw new Error(`${path} is truncated`);
  return bytes;
}

function readIndex(): BundleIndex {
  const end = fstatSync(fd).size - WORD_BYTES;
  const length = read(end, WORD_BYTES).readUInt32LE();
  return JSON.parse(read(end - length, length).toString());
}

/**
 * Maps the source into memory. V8 keeps a script's source in order to compile functions on their first call, and the
 * kernel can reclaim a mapping, unlike a copy. Returns undefined without the addon, which `shoald --help` does not need.
 */
function mapSource(length: number): string | undefined {
  const lib = process.env.SHOAL_LIB;
  if (lib === undefined || !process.getBuiltinModule('node:worker_threads').isMainThread)
    return undefined;
  const addon: { exports: { mapSource?(fd: number, length: number): string | undefined } } = {
    exports: {},
  };
  try {
    process.dlopen(addon, join(lib, 'shoal-native.node'));
  } catch {
    return undefined;
  }
  return addon.exports.mapSource?.(fd, length);
}

/** Formats a stack frame. A position in the bundle is replaced by the original file and line. */
function describeFrame(frame: NodeJS.CallSite, { sourceBytes, files }: BundleIndex): string {
  const text = `    at ${frame}`;
  const line = frame.getLineNumber();
  if (line === null || frame.getFileName() !== path) return text;
  const word = read(sourceBytes + (line - 1) * WORD_BYTES, WORD_BYTES).readUInt32LE();
  const origin = unpackOrigin(word);
  const file = files[origin.fileIndex];
  if (file === undefined) return text;
  return text.replace(`${path}:${line}:${frame.getColumnNumber()}`, () => `${file}:${origin.line}`);
}

function compile(
  name: string,
  { sourceBytes, lineTableBytes, target, parts }: BundleIndex,
): Script {
  const extent = parts[name];
  if (extent === undefined) throw new Error(`${path} does not contain ${name}`);
  const [start, length, lineOffset, cacheStart, cacheBytes] = extent;
  const mapped = length === sourceBytes ? mapSource(length) : undefined;
  const source = mapped ?? read(start, length).toString('latin1');
  // V8 ignores a code cache from another version or for other flags.
  const cache =
    target === OWN_TARGET && read(sourceBytes + lineTableBytes + cacheStart, cacheBytes);
  return new Script(source, { filename: path, lineOffset, ...(cache && { cachedData: cache }) });
}

/** Returns a placeholder for a module's exports, which loads the module when one of them is first read. */
function lazily(load: () => Exports): Exports {
  let loaded: Exports | undefined;
  const get = (_: unknown, name: string) => {
    loaded ??= load();
    return loaded[name];
  };
  return new Proxy<Exports>({}, { get });
}

/** Runs a part once, and returns its exports. */
function loadPart(name: string): Exports {
  const known = modules.get(name);
  if (known !== undefined) return known.exports;
  const module = { exports: {} };
  modules.set(name, module);
  try {
    compile(name, index).runInThisContext()(requireAny, programUrl, lazily, module, module.exports);
  } catch (error) {
    // A later import must fail too, instead of getting incomplete exports.
    modules.delete(name);
    throw error;
  }
  return module.exports;
}

function requireAny(specifier: string): Exports {
  const isPart = specifier.startsWith(PART_PREFIX);
  return isPart ? loadPart(specifier.slice(PART_PREFIX.length)) : require(specifier);
}

const index = readIndex();
// Node's formatter writes the first line, which includes the code of Node's own errors.
const formatStack = Error.prepareStackTrace;
Error.prepareStackTrace = (error, frames) =>
  [formatStack(error, []), ...frames.map((frame) => describeFrame(frame, index))].join('\n');
loadPart(index.main);
