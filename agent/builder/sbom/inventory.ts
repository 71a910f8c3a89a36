import { messageOf } from '../../../shared/errors.ts';
import { decodeText } from '../../../shared/text/decode.ts';
import { goBuildInfo } from './go.ts';
import { OS_RELEASE, readerOf } from './readers.ts';
import { distributionOf } from './system-packages.ts';
import type { Distribution, FoundFile, Inventory, Package } from './types.ts';

/** Maximum size of a text file. Parsing is synchronous and blocks the event loop. */
const MAX_TEXT_BYTES = 16 << 20;
const MAX_PACKAGES = 100_000;
const MAX_TOTAL_BYTES = 512 << 20;
const MAX_GAPS = 100;
const MAX_PATHS = 5;
const MAX_WORD_CHARS = 500;

type Entry = Package & { paths: string[] };

/** Returns all packages listed in the files. An unreadable file is recorded in `gaps` and never causes an error. */
export async function inventoryOf(files: AsyncIterable<FoundFile>): Promise<Inventory> {
  const found = new Map<string, Entry>();
  const gaps: string[] = [];
  const releases = new Map<string, Distribution>();
  let totalBytes = 0;
  for await (const file of files) {
    totalBytes += file.content?.length ?? 0;
    if (totalBytes > MAX_TOTAL_BYTES || found.size >= MAX_PACKAGES) {
      gaps.unshift(`/${file.path} and all later files were skipped: the scan limit was reached`);
      break;
    }
    try {
      if (OS_RELEASE.includes(file.path)) {
        const release = distributionOf(decodeTextFile(contentOf(file)));
        if (release !== undefined) releases.set(file.path, release);
      } else for (const one of packagesIn(file)) add(found, one, file.path);
    } catch (error) {
      gaps.push(`/${file.path}: ${messageOf(error).slice(0, MAX_WORD_CHARS)}`);
    }
  }
  const packages = [...found.values()].sort(
    (a, b) =>
      order(a.type, b.type) ||
      order(a.name, b.name) ||
      order(a.version, b.version) ||
      order(a.arch ?? '', b.arch ?? ''),
  );
  const more = gaps.length - MAX_GAPS;
  return {
    distribution: OS_RELEASE.map((path) => releases.get(path)).find((each) => each !== undefined),
    packages,
    gaps: more > 0 ? [...gaps.slice(0, MAX_GAPS), `and ${more} more files`] : gaps,
  };
}

function packagesIn(file: FoundFile): readonly Package[] {
  if (file.kind === 'go-note') return goBuildInfo(contentOf(file));
  const reader = readerOf(file.path);
  if (reader === undefined || file.sizeBytes === 0) return [];
  if (reader.kind === 'none') throw new Error(reader.reason);
  const content = contentOf(file);
  return reader.kind === 'bytes' ? reader.read(content) : reader.read(decodeTextFile(content));
}

function contentOf({ content, sizeBytes }: FoundFile): Uint8Array {
  if (content === undefined) throw new Error(`file is too large (${sizeBytes} bytes)`);
  return content;
}

function decodeTextFile(bytes: Uint8Array): string {
  if (bytes.length > MAX_TEXT_BYTES) throw new Error(`file is too large (${bytes.length} bytes)`);
  return decodeText(bytes);
}

/** Adds a package. A package found in several files is listed once. */
function add(found: Map<string, Entry>, one: Package, path: string): void {
  if (one.name.length > MAX_WORD_CHARS || one.version.length > MAX_WORD_CHARS) return;
  const key = [one.type, one.name, one.version, one.arch ?? ''].join('\0');
  const known = found.get(key);
  if (known === undefined) found.set(key, { ...one, paths: [path] });
  else {
    if (known.paths.length < MAX_PATHS && !known.paths.includes(path)) known.paths.push(path);
    // Lock files often omit the license, so take it from the installed package.
    if (known.license === undefined && one.license !== undefined)
      found.set(key, { ...known, license: one.license });
  }
}

/** Compares by code unit so that the order does not depend on the locale. */
function order(a: string, b: string): number {
  return a < b ? -1 : a > b ? 1 : 0;
}
