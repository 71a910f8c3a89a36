// The entry file of each bundled program, such as `agent/main.js`. It runs the bundle that is next to it.

import { fstatSync, openSync, readSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { Script } from 'node:vm';
import { isMainThread } from 'node:worker_threads';
import { type BundleIndex, OWN_TARGET, unpackOrigin, WORD_BYTES } from './format.ts';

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
  if (lib === undefined || !isMainThread) return undefined;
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

function compile({ sourceBytes, lineTableBytes, codeCacheBytes, target }: BundleIndex): Script {
  const source = mapSource(sourceBytes) ?? read(0, sourceBytes).toString('latin1');
  // V8 ignores a code cache from another version or for other flags.
  const cache = target === OWN_TARGET && read(sourceBytes + lineTableBytes, codeCacheBytes);
  return new Script(source, { filename: path, ...(cache && { cachedData: cache }) });
}

const index = readIndex();
// Node's formatter writes the first line, which includes the code of Node's own errors.
const formatStack = Error.prepareStackTrace;
Error.prepareStackTrace = (error, frames) =>
  [formatStack(error, []), ...frames.map((frame) => describeFrame(frame, index))].join('\n');
compile(index).runInThisContext()(require, pathToFileURL(__filename).href);
